package meta

import (
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

var modelKeys = []string{"a", "b", "c", "dir/a", "dir/b"}

// seenObject is the version and the content of an object as a client sees them.
type seenObject struct{ version, content string }

// bucketCopy records the objects that a bucket had at a moment.
type bucketCopy struct {
	bucket, moment string
	id, at         []byte
	objects        map[string]seenObject
}

// copyOf reads the objects of a bucket or alias key by key, and checks that its listings agree with
// them.
func (h *harness) copyOf(t require.TestingT, name string) (id []byte, objects map[string]seenObject, err error) {
	objects, entries := map[string]seenObject{}, []string{}
	for _, key := range modelKeys {
		a, err := h.m.Read(&metapb.Query{Asker: &metapb.Asker{Level: Level}, Q: &metapb.Query_GetObject{
			GetObject: &metapb.GetObjectQuery{Bucket: name, Key: key, WantInline: true},
		}})
		if err != nil {
			require.Equal(t, errs.NoSuchBucket, errs.KindOf(err), "%v", err)
			return nil, nil, err
		}
		o := a.GetGetObject().Row
		if why := a.GetGetObject().Bucket.NotKept; why != "" {
			require.Nil(t, o)
			require.Empty(t, h.listAll(name, ""))
			return nil, nil, errors.New(why)
		}
		id = a.GetGetObject().Bucket.Id
		if o == nil || o.DeleteMarker {
			continue
		}
		require.Equal(t, o.Inline, len(a.GetGetObject().Inline.GetData()) > 0, "inline bytes of %s in %s", key, name)
		objects[key] = seenObject{fmt.Sprintf("%x %d", o.Version, o.ModifiedMs), fmt.Sprintf("%x %d %v", o.Etag, o.Size, o.Tags)}
		entries = append(entries, strings.SplitAfter(key, "/")[0])
	}
	require.Equal(t, slices.Sorted(maps.Keys(objects)), h.listAll(name, ""), name)
	require.Equal(t, slices.Compact(entries), append([]string{}, h.listAll(name, "/")...), name)
	return id, objects, nil
}

func (h *harness) listAll(name, delimiter string) (keys []string) {
	for q := (&metapb.ListObjectsQuery{Bucket: name, Delimiter: delimiter, Limit: 2}); ; {
		page := h.list(q)
		for _, e := range page.Entries {
			keys, q.After = append(keys, e.Key), e.Key
		}
		q.Start = page.Resume
		if !page.Truncated {
			return keys
		}
	}
}

// historyModel copies the buckets after every command, and records who last changed each key.
type historyModel struct {
	*commandGenerator
	t         *rapid.T
	copies    []bucketCopy
	now       map[string]bucketCopy
	snapshots map[string]bucketCopy // by alias
	changed   map[string]modelChange
	entries   []*metapb.Entry
	answers   [][]*metapb.Result
}

type modelChange struct {
	at []byte
	by string
}

func (m *historyModel) do(c *metapb.Command) *metapb.Result {
	h := m.h
	c = proto.CloneOf(h.stamped(c))
	hash, r := h.hash(), h.apply(c)[0]
	m.entries, m.answers = append(m.entries, &metapb.Entry{Level: Level, Commands: []*metapb.Command{c}}), append(m.answers, []*metapb.Result{r})
	if r.Failed {
		require.Equal(m.t, hash, h.hash(), "a refusal left a trace")
		return r
	}
	if b := r.GetBucket(); b != nil {
		m.rebind(b)
	}
	if up := r.GetUpload(); up != nil {
		m.uploads = append(m.uploads, &upload{h: h, ref: &metapb.UploadRef{Bucket: c.GetCreateUpload().Bucket, Key: up.Key, UploadId: up.Id}})
	}
	for _, b := range m.buckets {
		now, was := bucketCopy{bucket: b.Name, at: stamp(h.index+1, 0, 0)}, m.now[b.Name]
		now.id, now.objects, _ = h.copyOf(m.t, b.Name)
		for _, key := range modelKeys {
			if now.objects[key] != was.objects[key] {
				m.changed[string(now.id)+key] = modelChange{stamp(h.index, 0, 0), c.By}
			}
		}
		now.moment = hex.EncodeToString(now.at)
		m.now[b.Name] = now
		if now.id != nil {
			m.copies = append(m.copies, now)
		}
	}
	audit(m.t, h)
	auditUsage(m.t, h)
	auditStaged(m.t, h)
	auditHistory(m.t, h)
	return r
}

func (m *historyModel) write() {
	t := m.t
	b, key := rapid.SampledFrom(m.buckets).Draw(t, "bucket"), rapid.SampledFrom(modelKeys).Draw(t, "key")
	var c *metapb.Command
	switch n := rapid.IntRange(0, 13).Draw(t, "write"); n {
	case 0, 1:
		c = putCommand(b, key, newObject(fmt.Sprint(m.h.index), 3), stagedWrite("abc"), nil)
	case 2:
		c = putCommand(b, key, newObject(fmt.Sprint(m.h.index), 9), m.h.newWrite(9), nil)
	case 3:
		c = deleteCommand(b, &metapb.DeleteKey{Key: key})
	case 4:
		c = &metapb.Command{Op: &metapb.Command_PutTags{PutTags: &metapb.PutTags{Bucket: b, Key: key, Tags: []*metapb.Pair{{Name: "n", Value: fmt.Sprint(m.h.index)}}}}}
	case 5, 6:
		op := copyOp(rapid.SampledFrom(m.buckets).Draw(t, "from"), rapid.SampledFrom(modelKeys).Draw(t, "source"), key)
		op.Bucket = b
		c = copyCommand(op)
	case 7, 8:
		c = m.multipart(b, key)
	default:
		c = m.command(t)
	}
	c.By = rapid.SampledFrom([]string{"ann", "bob"}).Draw(t, "by")
	m.do(c)
}

// multipart starts an upload and returns the command that completes it. The upload has one new part
// and, if possible, a second part that is copied from an existing object.
func (m *historyModel) multipart(b *metapb.BucketRef, key string) *metapb.Command {
	if m.do(createUpload(b, key)).Failed {
		return deleteCommand(b, &metapb.DeleteKey{Key: key})
	}
	u, from := m.uploads[len(m.uploads)-1], rapid.SampledFrom(m.buckets).Draw(m.t, "from")
	m.do(u.partCommand(1, key, m.h.newWrite(object.PartBytesMin)))
	op := u.complete()
	op.Parts = []*metapb.CompletePart{{Number: 1, Etag: fmt.Sprintf("%x", newObject(key, 0).Etag)}}
	for source := range slices.Values(slices.Sorted(maps.Keys(m.now[from.Name].objects))) {
		if src := m.h.get(from, source); !src.Inline && !m.do(copyPartOf(u, 2, from, source, src)).Failed {
			op.Parts = append(op.Parts, &metapb.CompletePart{Number: 2, Etag: fmt.Sprintf("%x", src.Etag)})
			break
		}
	}
	return completeCommand(op)
}

// view checks that an alias shows the same objects as the copy that was taken at its moment (I20),
// and reports whether the moment is readable. Only moments below the floor may be unreadable.
func (m *historyModel) view(then bucketCopy) (shown bool) {
	id, objects, err := m.h.copyOf(m.t, object.Alias(then.bucket, then.moment))
	if err == nil {
		require.Equal(m.t, then.id, id)
		require.Equal(m.t, then.objects, objects, "%s as of %s", then.bucket, then.moment)
		return true
	}
	for _, b := range m.h.histories(m.h.time) {
		if string(b.Bucket.Id) == string(then.id) && b.KeepS > 0 && len(then.moment) == 2*versionLen {
			require.True(m.t, stampBefore(then.at, b.Floor.Stamp), "%s as of %s: %v", then.bucket, then.moment, err)
		}
	}
	return false
}

// restore runs a restore job to the moment of then, possibly with concurrent writes, and checks
// that it changes only the keys that it should (I21).
func (m *historyModel) restore(then bucketCopy) {
	t, h := m.t, m.h
	spec := &metapb.RestoreSpec{To: then.at, AccessKey: rapid.SampledFrom([]string{"", "", "ann"}).Draw(t, "key"), Undelete: rapid.IntRange(0, 3).Draw(t, "undelete") == 0}
	shown, racing := m.view(then), rapid.Bool().Draw(t, "racing")
	job := m.do(startRestore(then.bucket, then.id, spec)).GetRestore()
	if job == nil {
		return
	}
	m.rebind(h.read(&metapb.Query{Q: &metapb.Query_GetBucket{GetBucket: &metapb.GetBucketQuery{Name: then.bucket}}}).GetBucket())
	for steps := 0; job.EndedMs == 0; steps++ {
		require.Less(t, steps, 200, "the job does not end")
		plan := h.planOf(job.Id)
		if racing && plan.Impossible == "" {
			m.write()
		}
		was, changed := m.now[then.bucket], maps.Clone(m.changed)
		r := &metapb.Result{Failed: true}
		if plan.Impossible == "" {
			r = m.do(&metapb.Command{By: "job", Op: &metapb.Command_PutBack{PutBack: plan.Step}})
		}
		if r.Failed {
			require.True(t, racing || errs.Kind(r.Kind) == errs.QuotaExceeded, "%s%s", plan.Impossible, r.Message)
			m.do(&metapb.Command{Op: &metapb.Command_InterruptRestore{InterruptRestore: &metapb.InterruptRestore{Job: job.Id, End: true}}})
			return
		}
		for _, key := range modelKeys {
			if old := was.objects[key]; old.content != m.now[then.bucket].objects[key].content {
				last := changed[string(then.id)+key]
				require.True(t, !stampBefore(last.at, then.at) && stampBefore(last.at, job.Id) && object.IsActor(last.by, spec.AccessKey, "") ||
					spec.Undelete && old == seenObject{}, "%s was changed last at %x by %s", key, last.at, last.by)
				require.False(t, spec.Undelete && old != seenObject{}, "an undelete replaced %s", key)
			}
		}
		job = r.GetRestore()
	}
	for _, key := range modelKeys {
		switch want, got := then.objects[key].content, m.now[then.bucket].objects[key].content; {
		case racing || !shown || spec.AccessKey != "":
		case h.m.cluster.Level < levelSettings && slices.Contains(job.Conflicts, key): // a conflict that protects the key's null version
			require.Equal(t, metapb.Versioning_SUSPENDED, h.bucketRow(then.bucket).Versioning)
		case spec.Undelete:
			require.True(t, want == "" || got != "", "%s is still deleted", key)
		default:
			require.Equal(t, want, got, key)
		}
	}
}

// Under random writes, trims, snapshots, restores and a raise of the format level, every readable
// moment shows the objects that the bucket had then. After every command, the reference counts and
// usage totals agree with a full recount.
func TestHistoryModel(t *testing.T) {
	checks := flag.Lookup("rapid.checks").Value
	defer func(was string) { require.NoError(t, checks.Set(was)) }(checks.String())
	require.NoError(t, checks.Set("20"))
	checkHistoryModel(t)
}

func checkHistoryModel(tb *testing.T) {
	defer func(keys, rows int) { walkKeysMax, putBackRowsMax = keys, rows }(walkKeysMax, putBackRowsMax)
	walkKeysMax, putBackRowsMax = 3, 2
	defer func() { countSlicesMax = countSlicesClient }()
	views := 0
	rapid.Check(tb, func(t *rapid.T) {
		h := newHarness(rapidTB{tb, t}, 1)
		m := &historyModel{
			commandGenerator: &commandGenerator{h: h}, t: t, now: map[string]bucketCopy{}, snapshots: map[string]bucketCopy{}, changed: map[string]modelChange{},
			entries: []*metapb.Entry{{Level: Level, Commands: []*metapb.Command{h.createClusterCommand()}}}, answers: [][]*metapb.Result{nil},
		}
		countSlicesMax = rapid.SampledFrom([]int{0, 1, countSlicesClient}).Draw(t, "slices")
		m.do(raiseCommand(rapid.SampledFrom([]uint32{levelPools, Level, Level}).Draw(t, "level")))
		m.do(setSoftDelete("", 3600))
		for i := range 2 {
			m.buckets = append(m.buckets, &metapb.BucketRef{Name: fmt.Sprint("bucket", i)})
			m.do(createBucket(m.buckets[i].Name, "alice"))
			m.do(createUpload(m.buckets[i], "dir/a"))
		}
		m.do(setVersioning(m.buckets[1], metapb.Versioning_ENABLED))
		for range rapid.IntRange(10, 40).Draw(t, "steps") {
			then := rapid.SampledFrom(m.copies).Draw(t, "then")
			switch rapid.IntRange(0, 27).Draw(t, "step") {
			case 12, 13:
				m.restore(then)
			case 14, 15:
				m.do(trimCommand(then.id, h.time-rapid.Int64Range(-2000, 5000).Draw(t, "age"), rapid.Uint32Range(0, 3).Draw(t, "limit")))
			case 16, 17: // a new second begins
				h.time = (max(h.time, h.m.cluster.SureMs)/1000 + 1) * 1000
				for _, b := range m.buckets {
					if now := m.now[b.Name]; now.id != nil {
						now.moment = object.MomentText(h.time)
						m.copies = append(m.copies, now)
					}
				}
			case 18, 19:
				op := &metapb.SetSnapshot{Bucket: then.bucket, Name: rapid.SampledFrom([]string{"x", "y"}).Draw(t, "name"), Moment: then.moment}
				alias := object.Alias(op.Bucket, op.Name)
				_, op.Remove = m.snapshots[alias]
				if rapid.Bool().Draw(t, "now") {
					then, op.Moment = m.now[then.bucket], ""
				}
				then.moment = op.Name
				if !m.do(snapshotCommand(op)).Failed {
					m.snapshots[alias] = then
					if op.Remove {
						delete(m.snapshots, alias)
					}
				}
			case 20:
				// A moment that is given as a time cannot separate the start of a history from a write in the
				// same millisecond.
				h.time++
				m.do(setSoftDelete(rapid.SampledFrom([]string{"", then.bucket}).Draw(t, "of"), rapid.SampledFrom([]uint32{60, 60, 0}).Draw(t, "period")))
			case 21:
				m.do(&metapb.Command{Op: &metapb.Command_PurgeHistory{PurgeHistory: &metapb.PurgeHistory{BucketId: then.id, Bucket: then.bucket}}})
			case 22: // delete all versions, and then the bucket
				b := rapid.SampledFrom(m.buckets).Draw(t, "wiped")
				var keys []*metapb.DeleteKey
				for _, e := range h.versions(&metapb.ListVersionsQuery{Bucket: b.Name, Limit: 1000}).GetEntries() {
					keys = append(keys, &metapb.DeleteKey{Key: e.Key, Version: object.VersionText(e.Row.Version, e.Row.NullVersion)})
				}
				m.do(deleteCommand(b, keys...))
				m.do(&metapb.Command{Op: &metapb.Command_DeleteBucket{DeleteBucket: &metapb.DeleteBucket{Bucket: b}}})
			case 24:
				m.do(raiseCommand(Level))
			case 25, 26:
				m.do(trimCommand(nil, 0, rapid.Uint32Range(0, 2).Draw(t, "limit")))
			case 27: // release parts of unreferenced bodies
				for _, e := range h.queue() {
					if len(e.Row.BodyId) > 0 {
						m.do(&metapb.Command{Op: &metapb.Command_ReleaseParts{ReleaseParts: &metapb.ReleaseParts{QueueKey: e.Key, Limit: 1}}})
					}
				}
			default:
				m.write()
			}
			m.view(then)
			for _, s := range m.snapshots {
				require.True(t, m.view(s), "snapshot %s", s.moment)
			}
		}
		m.do(raiseCommand(Level))
		for m.do(trimCommand(nil, 0, 0)).GetTrimmed().More {
		}
		require.Zero(t, h.stats().Uncounted)
		for _, then := range m.copies {
			if m.view(then) {
				views++
			}
		}
		other := emptyHarness(rapidTB{tb, t})
		other.replay(t, m.entries, m.answers)
		require.Equal(t, h.hash(), other.hash(), "replicas differ")
	})
	require.NotZero(tb, views)
}
