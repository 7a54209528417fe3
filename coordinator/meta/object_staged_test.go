package meta

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

func stagedWrite(data string) *metapb.Written {
	w := inlineWrite(data)
	w.Staged = true
	return w
}

func (h *harness) putStaged(b *metapb.BucketRef, key, data string) *metapb.Result {
	h.t.Helper()
	return h.do(putCommand(b, key, newObject(data, uint64(len(data))), stagedWrite(data), nil))
}

// moverRow returns the WorkerRow of the mover, which is empty before the first claim.
func (h *harness) moverRow() *metapb.WorkerRow {
	rows := h.read(&metapb.Query{Q: &metapb.Query_Workers{Workers: &metapb.WorkersQuery{}}}).GetWorkers().Workers
	return append(rows, new(metapb.WorkerRow))[0]
}

func claim(node string, beat uint64) *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_ClaimWorker{ClaimWorker: &metapb.ClaimWorker{Name: object.Mover, Node: node, Beat: beat}}}
}

func advance(op *metapb.AdvanceWorker) *metapb.Command {
	op.Name = object.Mover
	return &metapb.Command{Op: &metapb.Command_AdvanceWorker{AdvanceWorker: op}}
}

// moveStagedCommand returns the MoveStaged command that the gateway holding the mover would propose
// now.
func (h *harness) moveStagedCommand() *metapb.Command {
	op := &metapb.MoveStaged{Advance: &metapb.AdvanceWorker{Name: object.Mover, Turn: h.moverRow().Turn}}
	for _, s := range h.read(&metapb.Query{Q: &metapb.Query_Staged{Staged: &metapb.StagedQuery{}}}).GetStaged().Objects {
		op.Items = append(op.Items, &metapb.MoveItem{Version: s.Version, Written: h.newWrite(uint64(len(s.Inline.Data)))})
	}
	return &metapb.Command{Op: &metapb.Command_MoveStaged{MoveStaged: op}}
}

func (h *harness) inlines(versions ...[]byte) []*metapb.InlineBytes {
	return h.read(&metapb.Query{Q: &metapb.Query_Inlines{Inlines: &metapb.InlinesQuery{Versions: versions}}}).GetInlines().Found
}

// mover draws a command of the gateways that compete for the mover.
func (w *commandGenerator) mover(t *rapid.T) *metapb.Command {
	row := w.h.moverRow()
	switch n := rapid.IntRange(0, 9).Draw(t, "mover"); {
	case w.h.m.cluster.Level < levelWorkers:
		return raiseCommand(Level)
	case row.Node == "" || n == 0:
		return claim("g", row.Beat)
	case n == 1:
		return advance(&metapb.AdvanceWorker{Turn: row.Turn, Position: []byte{rapid.Byte().Draw(t, "position")}, Release: rapid.Bool().Draw(t, "release")})
	}
	c := w.h.moveStagedCommand()
	op := c.GetMoveStaged()
	op.Items = op.Items[rapid.IntRange(0, len(op.Items)/2).Draw(t, "left out"):]
	return c
}

// auditStaged checks that the mover's queue and the counters match the staged objects exactly, and
// that every MovedRow is in the deletion queue.
func auditStaged(t require.TestingT, h *harness) {
	var count, size uint64
	for _, table := range []byte{tableObjects, tableVersions} {
		require.NoError(t, scanTable(h.db, []byte{table}, func(k, v []byte) (bool, error) {
			row, s := new(metapb.ObjectRow), new(metapb.StagedRow)
			if err := decodeRow(v, row); err != nil || !row.Staged {
				return true, err
			}
			count, size = count+1, size+row.Size
			_, err := load(h.db, stagedKey(inlineOf(row)), s)
			require.True(t, row.Inline && (bytes.Equal(k, objectKey(s.BucketId, s.Key)) || bytes.Equal(k, versionKey(s.BucketId, s.Key, row.Version))))
			return true, err
		}))
	}
	s := h.stats()
	require.Equal(t, []uint64{count, count, size}, []uint64{uint64(h.countRows(tableStaged)), s.StagedObjects, s.StagedBytes})
	moves := 0
	for _, e := range h.queue() {
		moves += min(len(e.Row.Moved), 1)
	}
	require.Equal(t, moves, h.countRows(tableMoved))
}

// MoveStaged changes only where an object's data is stored, even if the object was deleted,
// renamed, replaced or covered by a delete marker after the mover read it.
func TestMoveStaged(t *testing.T) {
	h := harnessAt(t, Level)
	b := h.bucket("notes")
	h.do(claim("g1", 0))
	versions := map[string][]byte{}
	for i, key := range []string{"deleted", "kept", "renamed", "replaced", "covered"} {
		r := h.putStaged(b, key, "12345")
		require.EqualValues(t, 5*(i+1), r.StagedBytes)
		versions[key] = r.GetPut().Version
	}
	move := h.moveStagedCommand()
	items := move.GetMoveStaged().Items
	h.remove(b, "deleted")
	h.do(renameCommand(renameOp(b, "renamed", "new name")))
	h.putInline(b, "replaced", "new")
	h.do(copyCommand(copyOp(b, "kept", "copy")))
	b = refOf(h.do(setVersioning(b, metapb.Versioning_ENABLED)).GetBucket())
	h.remove(b, "covered")
	h.remove(b, "new name")
	before := h.get(b, "kept")

	require.Equal(t, []uint32{0, 3}, h.do(move).GetMoved().Skipped)
	auditStaged(t, h)
	before.Inline, before.Staged, before.Run = false, false, items[1].Written.Run
	equal(t, before, h.get(b, "kept"))
	require.Equal(t, "new", h.inlineBytesOf(b, "replaced"))
	require.True(t, h.get(b, "copy").Staged, "a copy waits for its own move")
	for i, want := range []uint32{RunNone, RunAlive, RunAlive, RunNone, RunAlive} {
		require.Equal(t, want, h.runState(items[i].Written), i)
	}
	require.Equal(t, []uint32{0, 3}, h.do(move).GetMoved().Skipped, "a repeated move must not have live blobs aborted")

	// Readers that found the old rows can still get the data, until the deletion queue is processed.
	found := h.inlines(versions["deleted"], versions["kept"], versions["renamed"])
	require.Equal(t, "12345", string(found[0].Row.Data))
	equal(t, &metapb.InlineBytes{Moved: items[1].Written.Run}, found[1])
	equal(t, &metapb.InlineBytes{Moved: items[2].Written.Run}, found[2])
	h.do(h.moveStagedCommand())
	h.drain()
	equal(t, new(metapb.InlineBytes), h.inlines(versions["kept"])[0])
	require.Equal(t, []int{1, 0, 0}, []int{h.countRows(tableInline), h.countRows(tableStaged), h.countRows(tableMoved)})
}

// The mover's run needs a write quorum, and the same size and cipher as the inline bytes (I7).
func TestMoveNeedsAQuorumAndTheSameBytes(t *testing.T) {
	h := newHarness(t, 3)
	h.do(claim("g1", 0))
	h.putStaged(h.bucket("notes"), "a", "12345")
	sealed := h.newWrite(5)
	sealed.Run.Cipher = &metapb.Cipher{Salt: make([]byte, sealSaltLen)}
	for w, kind := range map[*metapb.Written]errs.Kind{
		h.newWrite(5, 2, 3): errs.Unavailable, h.newWrite(6): errs.Invalid, inlineWrite("12345"): errs.Invalid, sealed: errs.Invalid, nil: errs.Invalid,
	} {
		c := h.moveStagedCommand()
		c.GetMoveStaged().Items[0].Written = w
		h.refused(kind, c)
	}
	c := h.moveStagedCommand()
	c.GetMoveStaged().Items[0].Written = h.newWrite(5, 3)
	h.do(c)
	require.EqualValues(t, 1, h.stats().Missing)
}

// A part may bring its own run if its source was staged when the gateway read it, and has been
// moved to volumes since.
func TestCopyPartRacesAMove(t *testing.T) {
	h := harnessAt(t, Level)
	b := h.bucket("notes")
	h.do(claim("g1", 0))
	version := h.putStaged(b, "a", "12345").GetPut().Version
	up := h.do(createUpload(b, "big")).GetUpload()
	h.do(h.moveStagedCommand())
	own := h.newWrite(5)
	h.do(&metapb.Command{Op: &metapb.Command_CopyPart{CopyPart: &metapb.CopyPart{
		Upload: &metapb.UploadRef{Bucket: b, Key: "big", UploadId: up.Id}, Number: 1, Source: &metapb.Source{Bucket: b, Key: "a", Expect: version},
		Length: 5, Written: own, Etag: newObject("12345", 5).Etag, Checksums: []*metapb.Checksum{crc64("12345")},
	}}})
	require.EqualValues(t, RunAlive, h.runState(own))
}

func TestWorkerTurns(t *testing.T) {
	h := harnessAt(t, Level)
	first := h.do(claim("g1", 0)).GetWorker()
	h.refused(errs.Conflict, claim("g2", 0))
	row := h.do(advance(&metapb.AdvanceWorker{Turn: first.Turn, Position: []byte{5}})).GetWorker()
	h.refused(errs.Conflict, claim("g2", first.Beat)) // the worker has advanced since that read
	h.refused(errs.Invalid, advance(&metapb.AdvanceWorker{Turn: first.Turn, Position: []byte{4}}))
	late := h.moveStagedCommand()
	second := h.do(claim("g2", row.Beat)).GetWorker()
	require.Greater(t, second.Turn, first.Turn)
	require.Equal(t, []byte{5}, second.Position)
	h.refused(errs.Conflict, late)
	h.refused(errs.Conflict, advance(&metapb.AdvanceWorker{Turn: first.Turn}))

	h.do(advance(&metapb.AdvanceWorker{Turn: second.Turn, Error: "no volume"}))
	require.Empty(t, h.stats().Failing, "nothing is staged")
	h.putStaged(h.bucket("notes"), "a", "12345")
	require.Equal(t, "no volume", h.stats().Failing[0].Error)

	require.NoError(t, Rebase(h.db, bytes.Repeat([]byte{1}, idLen), plausibleSecondsMin))
	h.reopen()
	h.refused(errs.Conflict, advance(&metapb.AdvanceWorker{Turn: second.Turn}))
}

// The GetObjects query returns the same results as a Batch command with the same gets.
func TestGetObjectsIsABatchOfGets(tb *testing.T) {
	h := harnessAt(tb, Level)
	b := h.bucket("notes")
	h.put(b, "null", 5)
	b = refOf(h.do(setVersioning(b, metapb.Versioning_ENABLED)).GetBucket())
	old := h.putStaged(b, "deleted", "old").GetPut().Version
	h.remove(b, "deleted")
	h.putInline(b, "inline", "text")
	rapid.Check(tb, func(t *rapid.T) {
		var ops []*metapb.BatchOp
		for range rapid.IntRange(1, 3).Draw(t, "gets") {
			op := batchGet(rapid.SampledFrom([]string{"null", "deleted", "inline", "none", ""}).Draw(t, "key"))
			op.Version = rapid.SampledFrom([]string{"", "", "null", object.VersionText(old, false), "?"}).Draw(t, "version")
			op.Conditions = rapid.SampledFrom([]*metapb.Conditions{nil, nil, {IfMatchAny: true}, {IfNoneMatchAny: true}}).Draw(t, "conditions")
			ops = append(ops, op)
		}
		c := batchCommand(b, ops...)
		a := h.read(&metapb.Query{Q: &metapb.Query_GetObjects{GetObjects: c.GetBatch()}}).GetGetObjects()
		want := h.try(c)
		want.Index = 0
		if want.Failed {
			require.True(t, proto.Equal(want, a.Refused), "%v and %v", want, a.Refused)
			return
		}
		for i, r := range want.GetBatch().Results {
			require.True(t, proto.Equal(r.Row, a.Objects[i].Row))
			require.Equal(t, r.Row.GetInline(), a.Objects[i].Inline != nil)
		}
	})
}

// readVersions finds the same rows as single lookups, for every set of stored rows and every set of
// items among five versions.
func TestReadVersionsMatchesLookups(t *testing.T) {
	const versions = 5
	h := newHarness(t, 1)
	for sets := range 1 << (2 * versions) {
		b := h.db.NewBatch()
		var items []*metapb.MoveItem
		for i := range versions {
			version := stamp(1<<40, 0, uint16(i))
			if sets>>i&1 == 1 {
				require.NoError(t, b.Set(sharedKey(version), version[:i])) // the first row is empty
			}
			if sets>>(versions+i)&1 == 1 {
				items = append(items, &metapb.MoveItem{Version: version})
			}
		}
		rows, err := (&txn{b: b}).readVersions(items, sharedKey)
		require.NoError(t, err)
		require.Len(t, rows, len(items))
		for i, item := range items {
			value, found, err := b.Get([]byte{}, sharedKey(item.Version))
			require.NoError(t, err)
			if !found {
				value = nil
			}
			require.Equal(t, change{sharedKey(item.Version), value}, rows[i], "sets %010b", sets)
		}
		require.NoError(t, b.Close())
	}
}
