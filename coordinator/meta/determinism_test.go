package meta

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// commandGenerator draws random commands, valid or not, such as a busy cluster would see.
type commandGenerator struct {
	h        *harness
	buckets  []*metapb.BucketRef
	uploads  []*upload
	gateways []*gateway
	past     []*metapb.Command
	// importsOneVersion is for the change feed, which has only a key's newest imported version.
	importsOneVersion bool
}

func (w *commandGenerator) command(t *rapid.T) *metapb.Command {
	h := w.h
	b := rapid.SampledFrom(w.buckets).Draw(t, "bucket")
	key := rapid.SampledFrom([]string{"a", "b", "dir/a", "dir/b"}).Draw(t, "key")
	size := rapid.SampledFrom([]uint64{0, 3, testBlobSize + 1}).Draw(t, "size")
	u := rapid.SampledFrom(w.uploads).Draw(t, "upload")
	cond := rapid.SampledFrom([]*metapb.Conditions{nil, nil, {IfNoneMatchAny: true}, {IfMatchAny: true}}).Draw(t, "conditions")
	cond = proto.Clone(cond).(*metapb.Conditions)
	written := h.newWrite(size)
	if size == 3 && rapid.Bool().Draw(t, "inline") {
		written = inlineWrite(key + "123"[len(key)%3:])
		size = uint64(len(written.Inline.Data))
	}
	if size == 3 && h.m.cluster.Level >= levelWorkers {
		written = stagedWrite("abc")
	}
	lock := rapid.SampledFrom([]*metapb.Lock{nil, nil, {Hold: 1}, {Hold: 2}, {Mode: 1, UntilMs: testTime + hourMs}, {Mode: 2, UntilMs: testTime + dayMs}}).Draw(t, "lock")
	lock = proto.Clone(lock).(*metapb.Lock)
	if c := w.pair(t, b, key, size, written); c != nil {
		return c
	}
	if c := w.importStep(t, b, key, size, written); c != nil {
		return c
	}
	if h.m.cluster.Level >= levelPacked && rapid.IntRange(0, 7).Draw(t, "packed") == 7 {
		return w.packedBatch(t, b)
	}
	switch rapid.IntRange(0, 36).Draw(t, "op") {
	case 31, 32:
		return putCommand(b, key, newObject(key, size), written, nil)
	case 33, 34, 35, 36:
		return w.mover(t)
	case 0, 1:
		o := newObject(key, size)
		o.Lock, o.TtlMs = lock, rapid.SampledFrom([]int64{0, 0, 1, hourMs}).Draw(t, "ttl")
		return putCommand(b, key, o, written, cond)
	case 2:
		return deleteCommand(b, &metapb.DeleteKey{Key: key, Conditions: cond, Strict: size > 0}, &metapb.DeleteKey{Key: "a"})
	case 3:
		return copyCommand(copyOp(b, key, rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "to")))
	case 4:
		put := h.batchPut(key, size, cond)
		put.GetPut().Written = written
		return batchCommand(b, put, batchGet("a"), batchDelete("b"))
	case 5:
		return u.partCommand(rapid.Uint32Range(1, 3).Draw(t, "number"), key, written)
	case 6:
		op := u.complete()
		for n := uint32(1); n <= 3; n++ {
			sum := fmt.Sprintf("%x", newObject(key, 0).Etag)
			if rapid.Bool().Draw(t, "named") {
				op.Parts = append(op.Parts, &metapb.CompletePart{Number: n, Etag: sum})
			}
		}
		return completeCommand(op)
	case 7:
		return u.abort()
	case 8:
		c := tick(rapid.Uint64Range(1, 4).Draw(t, "epoch"))
		h.time += rapid.SampledFrom([]int64{0, hourMs, 10 * hourMs, 10 * dayMs}).Draw(t, "later")
		c.GetTickEpoch().LastedMs = hourMs
		switch rapid.IntRange(0, 5).Draw(t, "clock") {
		case 0:
			return acceptCommand(h.time)
		case 1, 2:
			c.GetTickEpoch().ClockTrusted = h.m.cluster.Level >= levelLimits
		}
		return c
	case 9:
		src := &metapb.ObjectRow{Version: make([]byte, versionLen)}
		q := &metapb.GetObjectQuery{Bucket: b.Name, Key: key}
		if a, err := h.m.Read(&metapb.Query{Q: &metapb.Query_GetObject{GetObject: q}, Asker: &metapb.Asker{Level: Level}}); err == nil && a.GetGetObject().Row != nil {
			src = a.GetGetObject().Row
		}
		var own *metapb.Written
		if src.Inline {
			own = h.newWrite(src.Size - src.Size/2)
		}
		return &metapb.Command{Op: &metapb.Command_CopyPart{CopyPart: &metapb.CopyPart{
			Upload: u.ref, Number: 2, Source: &metapb.Source{Bucket: b, Key: key, Expect: src.Version}, Offset: src.Size / 2,
			Length: src.Size - src.Size/2, Written: own, Etag: newObject(key, 0).Etag, Checksums: []*metapb.Checksum{crc64(key)},
		}}}
	case 10:
		return &metapb.Command{Op: &metapb.Command_DeleteBucket{DeleteBucket: &metapb.DeleteBucket{Bucket: b}}}
	case 11:
		return createBucket(b.Name, "alice", rapid.SampledFrom([][]*metapb.Document{nil, {{Name: "tags", Document: []byte("1")}}}).Draw(t, "documents")...)
	case 12, 13:
		return setConfig(b, rapid.SampledFrom([]string{"tags", "policy"}).Draw(t, "name"), rapid.SampledFrom([]string{"", "1", "22"}).Draw(t, "document"))
	case 14:
		return batchCommand(b, batchMove("a", key), batchDelete("b"), batchMove("dir/a", "a"))
	case 15:
		op := renameOp(b, key, rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "to"))
		op.Conditions, op.Token = cond, rapid.SampledFrom([]string{"", "1", "2"}).Draw(t, "token")
		return renameCommand(op)
	case 16, 17:
		return &metapb.Command{Op: &metapb.Command_CountUsage{CountUsage: &metapb.CountUsage{Bucket: b.Name, Id: b.Id, Limit: 2}}}
	case 18:
		return setVersioning(b, rapid.SampledFrom([]metapb.Versioning{metapb.Versioning_ENABLED, metapb.Versioning_SUSPENDED}).Draw(t, "to"))
	case 19, 20:
		ids := []string{"null"}
		for _, e := range h.versions(&metapb.ListVersionsQuery{Bucket: b.Name, Prefix: key, Limit: 100}).GetEntries() {
			ids = append(ids, object.VersionID(e.Row))
		}
		return deleteCommand(b, &metapb.DeleteKey{Key: key, Version: rapid.SampledFrom(ids).Draw(t, "version"), Bypass: size > 0}, &metapb.DeleteKey{Key: key, Version: "null"},
			&metapb.DeleteKey{Key: key}, &metapb.DeleteKey{Key: key, Version: rapid.SampledFrom(ids).Draw(t, "another")})
	case 21:
		return setBucketLock(b, rapid.SampledFrom([]*metapb.LockDefault{nil, {Mode: 1, Days: 1}, {Mode: 2, Years: 1}}).Draw(t, "default"))
	case 22, 23:
		return setLock(b, key, "", lock, size > 0)
	case 24:
		q := &metapb.SetQuota{Bucket: b, Bytes: rapid.SampledFrom([]uint64{0, 0, 0, testBlobSize + 2}).Draw(t, "quota")}
		if size > 0 {
			q.Bucket, q.Account = nil, "alice"
		}
		return &metapb.Command{Op: &metapb.Command_SetQuota{SetQuota: q}}
	case 25:
		return expireDueCommand(h.time+rapid.Int64Range(0, hourMs).Draw(t, "due"), rapid.Uint32Range(0, 2).Draw(t, "limit"))
	case 26, 27:
		return w.expire(t, b)
	case 28, 29:
		return w.identity(t)
	default:
		if q := h.queue(); len(q) > 0 {
			e := q[len(q)-1]
			if e.Row.Run != nil || e.Row.Inline != nil || e.Row.Moved != nil {
				return &metapb.Command{Op: &metapb.Command_CollectRuns{CollectRuns: &metapb.CollectRuns{QueueKeys: [][]byte{e.Key}}}}
			}
			return &metapb.Command{Op: &metapb.Command_ReleaseParts{ReleaseParts: &metapb.ReleaseParts{QueueKey: e.Key, Limit: 1}}}
		}
		return createUpload(b, key)
	}
}

// expire draws an Expire command that lists existing versions of a bucket, each with a random
// action that may not fit it.
func (w *commandGenerator) expire(t *rapid.T, b *metapb.BucketRef) *metapb.Command {
	var items []*metapb.ExpireItem
	for _, e := range w.h.versions(&metapb.ListVersionsQuery{Bucket: b.Name, Limit: 100}).GetEntries() {
		items = append(items, &metapb.ExpireItem{
			What: rapid.Uint32Range(ExpireObject, ExpireUpload).Draw(t, "what"), Key: e.Key, Id: e.Row.Version, Seen: ExpirySeen(e.Row),
			Keep: rapid.Uint32Range(0, 2).Draw(t, "keep"),
		})
	}
	return expireCommand(b, items...)
}

// identity draws a command that changes the users, groups or access keys of one of two accounts.
func (w *commandGenerator) identity(t *rapid.T) *metapb.Command {
	account := rapid.SampledFrom([]string{"alice", "bob"}).Draw(t, "account")
	one := func(what string, of ...string) string { return rapid.SampledFrom(of).Draw(t, what) }
	any := w.h.read(&metapb.Query{Q: &metapb.Query_Identities{Identities: &metapb.IdentitiesQuery{Account: account}}}).GetIdentities().Any
	op := &metapb.ChangeIdentity{Account: account, Any: any}
	switch rapid.IntRange(0, 3).Draw(t, "change") {
	case 0:
		op.Put = []*metapb.IdentityRow{
			{Id: one("id", "U", "V"), Kind: object.KindUser, Account: account, Name: one("name", "u", "U", "v")},
			{Id: one("group", "G", "H"), Kind: object.KindGroup, Account: account, Name: one("name", "g", "h"), Members: []string{one("member", "U", "V")}},
		}
	case 1:
		op.Put = []*metapb.IdentityRow{{Id: account, Kind: object.KindAccount, Account: account, Name: one("name", "a", "b")}}
		op.PutKeys = []*metapb.AccessKeyRow{{AccessKey: one("key", "1", "2"), Account: account, Owner: one("owner", "U", account), Secret: []byte(one("secret", "x", "y"))}}
	case 2:
		op.Delete, op.DeleteKeys = []string{one("id", "U", "G", account), one("id", "V", "H")}, []string{one("key", "1", "2")}
	default:
		return &metapb.Command{Op: &metapb.Command_Reseal{Reseal: &metapb.Reseal{Keys: []*metapb.Resealed{
			{AccessKey: one("key", "1", "2"), Was: []byte("x"), Secret: []byte("z")},
		}}}}
	}
	return &metapb.Command{Op: &metapb.Command_ChangeIdentity{ChangeIdentity: op}}
}

// send draws the next command to apply. It is either a retry of an earlier command, or a new one
// with or without a session.
func (w *commandGenerator) send(t *rapid.T) *metapb.Command {
	if len(w.past) > 0 && rapid.IntRange(0, 9).Draw(t, "again") == 0 {
		return rapid.SampledFrom(w.past).Draw(t, "past")
	}
	c := w.command(t)
	if rapid.IntRange(0, 9).Draw(t, "by a caller") == 0 {
		c.Caller = &metapb.CallerRef{Id: "U", Account: "alice", Seen: w.h.index - rapid.Uint64Range(0, min(w.h.index, 5)).Draw(t, "seen")}
	}
	c = proto.Clone(w.h.stamped(c)).(*metapb.Command)
	if g := rapid.SampledFrom(append(w.gateways, nil)).Draw(t, "session"); g != nil {
		g.next(c)
		g.lowest = max(g.lowest, g.sequence-min(g.sequence, rapid.Uint64Range(0, 5).Draw(t, "outstanding")))
	}
	w.past = append(w.past, c)
	return c
}

// Coordinators that apply the same entries have the same rows and results, however they group the
// entries into batches and whenever they restart. After every entry, the reference counts, the
// deletion queue and the counters agree with a full recount.
func TestReplicasAgree(tb *testing.T) {
	rapid.Check(tb, func(t *rapid.T) {
		h, other := newHarness(rapidTB{tb, t}, 1), emptyHarness(rapidTB{tb, t})
		w := &commandGenerator{h: h}
		var entries []*metapb.Entry
		var answers [][]*metapb.Result
		send := func(cmds ...*metapb.Command) []*metapb.Result {
			before := h.hash()
			rs := h.apply(cmds...)
			if len(cmds) == 1 && len(cmds[0].Session) == 0 && rs[0].Failed {
				require.Equal(t, before, h.hash(), "a refusal left a trace")
			}
			e := proto.Clone(&metapb.Entry{Level: Level, Commands: cmds}).(*metapb.Entry) // rebind modifies the BucketRefs later
			entries, answers = append(entries, e), append(answers, rs)
			return rs
		}
		entries = append(entries, &metapb.Entry{Level: Level, Commands: []*metapb.Command{h.createClusterCommand()}})
		answers = append(answers, nil)
		// The store begins at a random format level, and later commands may raise it.
		send(h.stamped(raiseCommand(rapid.SampledFrom([]uint32{1, levelSealed, levelLimits, Level, Level}).Draw(t, "level"))))
		for i := range 2 {
			w.buckets = append(w.buckets, refOf(send(h.stamped(createBucket(fmt.Sprint("b", i), "alice")))[0].GetBucket()))
			for _, c := range rapid.SampledFrom([][]*metapb.Command{
				nil, {setVersioning(w.buckets[i], metapb.Versioning_SUSPENDED)}, {setVersioning(w.buckets[i], metapb.Versioning_ENABLED), setBucketLock(w.buckets[i], nil)},
			}).Draw(t, "kind") {
				w.rebind(send(h.stamped(c))[0].GetBucket())
			}
			up := send(h.stamped(createUpload(w.buckets[i], "dir/a")))[0].GetUpload()
			w.uploads = append(w.uploads, &upload{h: h, ref: &metapb.UploadRef{Bucket: w.buckets[i], Key: "dir/a", UploadId: up.Id}})
			g := &gateway{h: h, id: append(make([]byte, idLen-1), byte(i)), lowest: 1}
			send(h.stamped(&metapb.Command{Op: &metapb.Command_OpenSession{OpenSession: &metapb.OpenSession{Id: g.id}}}))
			w.gateways = append(w.gateways, g)
		}
		kept := map[string]int64{}
		for range rapid.IntRange(1, 40).Draw(t, "entries") {
			var cmds []*metapb.Command
			for range rapid.IntRange(1, 4).Draw(t, "commands") {
				cmds = append(cmds, w.send(t))
			}
			for i, r := range send(cmds...) {
				if b := r.GetBucket(); b != nil && !r.Failed {
					w.rebind(b)
				}
				if up := r.GetUpload(); up != nil && !r.Failed {
					ref := cmds[i].GetCreateUpload().Bucket
					w.uploads = append(w.uploads, &upload{h: h, ref: &metapb.UploadRef{Bucket: ref, Key: up.Key, UploadId: up.Id}})
				}
			}
			audit(t, h)
			auditUsage(t, h)
			auditStaged(t, h)
			kept = auditLocks(t, h, kept)
		}
		other.replay(t, entries, answers)
		if h.hash() != other.hash() {
			t.Fatal("replicas differ")
		}
	})
}

// rebind updates the generator's references to a bucket with the bucket's current ID and revision.
func (w *commandGenerator) rebind(b *metapb.BucketRow) {
	for _, ref := range w.buckets {
		if ref.Name == b.Name {
			ref.Id, ref.Revision = b.Id, b.Revision
		}
	}
}

// createClusterCommand returns the CreateCluster command that newHarness applies for one replica.
func (h *harness) createClusterCommand() *metapb.Command {
	return &metapb.Command{
		Level: 1, TimeMs: testTime, Seed: append(make([]byte, 15), 1), Op: &metapb.Command_CreateCluster{CreateCluster: testCluster(1)},
	}
}

// replay applies entries in batches of random size, with random restarts, and checks that the
// results equal answers.
func (h *harness) replay(t *rapid.T, entries []*metapb.Entry, answers [][]*metapb.Result) {
	for i := 0; i < len(entries); {
		b := h.db.NewBatch()
		for n := rapid.IntRange(1, 5).Draw(t, "group"); n > 0 && i < len(entries); n-- {
			rs, err := h.m.Apply(b, uint64(i+1), entries[i])
			require.NoError(t, err)
			for j, r := range answers[i] {
				require.True(t, proto.Equal(r, rs[j]), "entry %d command %d: %v and %v", i, j, r, rs[j])
			}
			i++
		}
		require.NoError(t, b.SetApplied(uint64(i), 1))
		require.NoError(t, b.Commit())
		if rapid.Bool().Draw(t, "restart") {
			h.reopen()
		}
	}
}

// audit recounts all references, inline rows and counters, and compares them with the stored
// values.
func audit(t *rapid.T, h *harness) {
	runs, bodies := make(map[string]uint64), make(map[string]uint64)
	inline := make(map[string]uint64) // sizes, by version
	var objects, bytes, inlineObjects, inlineBytes uint64
	each := func(table byte, f func(k, v []byte)) {
		require.NoError(t, scanTable(h.db, []byte{table}, func(k, v []byte) (bool, error) {
			f(k, v)
			return true, nil
		}))
	}
	reference := func(row *metapb.ObjectRow) {
		if row.Run != nil {
			runs[string(row.Run.Base)]++
		}
		if len(row.BodyId) > 0 {
			bodies[string(row.BodyId)]++
		}
		if row.Inline {
			inline[string(inlineOf(row))] = row.Size
		}
	}
	version := func(_, v []byte) {
		row := new(metapb.ObjectRow)
		require.NoError(t, decodeRow(v, row))
		if row.DeleteMarker {
			return
		}
		objects, bytes = objects+1, bytes+row.Size
		reference(row)
		if row.Inline {
			inlineObjects, inlineBytes = inlineObjects+1, inlineBytes+row.Size
		}
	}
	each(tablePast, func(_, v []byte) {
		row := new(metapb.PastRow)
		require.NoError(t, decodeRow(v, row))
		reference(row.Was)
	})
	each(tableObjects, version)
	each(tableVersions, version)
	each(tableParts, func(_, v []byte) {
		row := new(metapb.PartRow)
		require.NoError(t, decodeRow(v, row))
		for _, s := range row.Slices {
			runs[string(s.Run.Base)]++
		}
	})
	queuedRuns := make(map[string]bool)
	each(tableQueue, func(_, v []byte) {
		row := new(metapb.QueueRow)
		require.NoError(t, decodeRow(v, row))
		if row.Run != nil {
			queuedRuns[string(row.Run.Base)] = true
		}
		if row.Inline != nil {
			require.NotContains(t, inline, string(row.Inline), "the bytes of a living version are queued")
			inline[string(row.Inline)] = 0
		}
	})
	each(tableInline, func(k, v []byte) {
		row := new(metapb.InlineRow)
		require.NoError(t, decodeRow(v, row))
		size, known := inline[string(k[1:])]
		require.True(t, known, "bytes of a version that is neither alive nor queued")
		require.True(t, size == 0 || size == uint64(len(row.Data)))
		require.Equal(t, crc32c.Checksum(row.Data), row.Crc)
		delete(inline, string(k[1:]))
	})
	require.Empty(t, inline, "versions without their bytes")
	found := 0
	each(tableRuns, func(k, v []byte) {
		row := new(metapb.RunRow)
		require.NoError(t, decodeRow(v, row))
		require.Equal(t, runs[string(k[1:])], row.References, "M3, M4")
		require.Equal(t, row.References == 0, queuedRuns[string(k[1:])], "M3")
		if row.References > 0 {
			found++
		}
	})
	require.Equal(t, len(runs), found, "M4")
	each(tableBodies, func(k, v []byte) {
		row := new(metapb.BodyRow)
		require.NoError(t, decodeRow(v, row))
		require.Equal(t, bodies[string(k[1:])], row.References, "M4")
		delete(bodies, string(k[1:]))
	})
	require.Empty(t, bodies, "M4")
	auditDocuments(t, h)
	auditImports(t, h)
	s := h.stats()
	require.Equal(t, []uint64{inlineObjects, inlineBytes}, []uint64{s.InlineObjects, s.InlineBytes})
	require.Equal(t, []uint64{objects, bytes, uint64(h.countRows(tableQueue)), uint64(h.countRows(tableUploads)), uint64(h.countRows(tableBuckets)), uint64(h.countRows(tableSessions))},
		[]uint64{s.Objects, s.Bytes, s.Queued, s.Uploads, s.Buckets, s.Sessions})
}

// An entry with an unknown level or field changes nothing, and stops Apply permanently (M7).
func TestUnknownLevelOrFieldStopsApply(t *testing.T) {
	for name, edit := range map[string]func(*metapb.Entry){
		"entry level":   func(e *metapb.Entry) { e.Level = Level + 1 },
		"no level":      func(e *metapb.Entry) { e.Level = 0 },
		"command level": func(e *metapb.Entry) { e.Commands[1].Level = Level + 1 },
		"entry field":   func(e *metapb.Entry) { e.ProtoReflect().SetUnknown([]byte{0xF8, 0x7F, 1}) },
		"command field": func(e *metapb.Entry) { e.Commands[1].ProtoReflect().SetUnknown([]byte{0xF8, 0x7F, 1}) },
		"deep field": func(e *metapb.Entry) {
			e.Commands[1].GetPutObject().Written.Run.Ranges[0].ProtoReflect().SetUnknown([]byte{0xF8, 0x7F, 1})
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t, 1)
			b := h.bucket("photos")
			before := h.hash()
			e := &metapb.Entry{Level: Level, Commands: []*metapb.Command{
				h.stamped(createBucket("x", "alice")), h.stamped(putCommand(b, "k", newObject("x", 5), h.newWrite(5), nil)),
			}}
			edit(e)
			raw, err := EncodeEntry(nil, e)
			require.NoError(t, err)
			e, err = DecodeEntry(raw)
			require.NoError(t, err)
			batch := h.db.NewBatch()
			_, err = h.m.Apply(batch, h.index+1, e)
			require.Equal(t, errs.Unsupported, errs.KindOf(err))
			require.NoError(t, batch.Close())
			require.Equal(t, before, h.hash())
			_, err = h.m.Apply(h.db.NewBatch(), h.index+1, &metapb.Entry{Level: Level})
			require.Error(t, err, "it must not go on")
		})
	}
}

func TestEmptyCommandIsRefused(t *testing.T) {
	h := newHarness(t, 1)
	h.refused(errs.Invalid, &metapb.Command{})
}
