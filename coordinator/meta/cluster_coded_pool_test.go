package meta

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

const testCode = object.Code(2<<4 | 2)

// codedHarness returns a store with the replicated pool on volume 1, and a 2+2 pool on volumes 2 to
// 5. Volumes 2, 3 and 6 are in zone a, volumes 4, 5 and 7 in zone b, and volumes 8 and 9 in zone c.
// Volume 9 has the old format, which accepts no slots.
func codedHarness(t *testing.T) *harness {
	h := newHarness(t, 1)
	for i, zone := range "aabbabcc" {
		c := register(byte(100+i), fmt.Sprint("n", i), "host:1")
		c.GetRegisterVolume().Zone = string(zone)
		if i < 7 {
			c.GetRegisterVolume().Format = object.VolumeFormatPieces
		}
		h.do(c)
	}
	h.do(createPool(testCode, 2, 3, 4, 5))
	return h
}

func createPool(code object.Code, members ...uint32) *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_CreatePool{CreatePool: &metapb.CreatePool{
		Pool: uint32(code), Members: slices.Repeat(members, object.Groups), MakeDefault: true,
	}}}
}

func dropPool(code object.Code) *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_DropPool{DropPool: &metapb.DropPool{Pool: uint32(code)}}}
}

const stripedSize = testBlobSize + 5

// stripedWrite returns a run of one stripe and a replicated last blob, and the ID of the stripe's
// first piece. Its first ShardWrite is that of the replicated blob.
func (h *harness) stripedWrite() (w *metapb.Written, first object.BlobID) {
	w, l := h.newWrite(stripedSize), h.layout()
	base := object.RunBase(w.Run.Base)
	w.Run.Ranges, w.Shards = []*metapb.CounterRange{{Count: 1, Pool: uint32(testCode)}, {First: 1, Count: 1}}, nil
	ids := []object.BlobID{base.Blob(1)}
	for _, slot := range []int{2, 0, 3, 1} {
		ids = append(ids, base.Piece(testCode, 0, slot))
	}
	for _, id := range ids {
		row := layout.Of(l, id)
		w.Shards = append(w.Shards, &metapb.ShardWrite{Shard: row.Shard, Epoch: row.Epoch, Confirmations: []*metapb.Confirmation{
			{Volumes: slices.Concat(row.Members, row.Joining), Counters: []uint32{id.Counter()}},
		}})
	}
	return w, base.Piece(testCode, 0, 0)
}

func putStriped(b *metapb.BucketRef, key string, w *metapb.Written) *metapb.Command {
	return putCommand(b, key, newObject(key, stripedSize), w, nil)
}

func reportOf(id object.BlobID, volume, reason uint32) *metapb.Command {
	rows := []*metapb.MissingRow{{Blob: id[:], Volume: volume, Reason: reason}}
	return &metapb.Command{Op: &metapb.Command_ReportMissing{ReportMissing: &metapb.ReportMissing{Rows: rows}}}
}

func TestCreatePoolRefusesBadSlots(t *testing.T) {
	h := codedHarness(t)
	const narrow = object.Code(2<<4 | 1)
	h.refused(errs.Invalid, createPool(narrow, 2, 3, 3))
	h.refused(errs.Invalid, createPool(narrow, 2, 3))
	h.refused(errs.Invalid, createPool(1<<4|1, 2, 3))
	h.refused(errs.Conflict, createPool(narrow, 2, 3, 9))
	h.refused(errs.Conflict, createPool(narrow, 2, 3, 99))
	h.refused(errs.Conflict, createPool(0, 2))
	h.refused(errs.Invalid, &metapb.Command{Op: &metapb.Command_SetReplication{SetReplication: &metapb.SetReplication{
		Pool: uint32(testCode), From: 1, Replication: 2,
	}}})
	l := h.layout()
	require.Len(t, l.Slots, 4*object.Groups)
	require.EqualValues(t, testCode, l.Cluster.DefaultPool)
	require.EqualValues(t, levelPools, l.Cluster.Level)
}

// A stripe is published only if all of its pieces are confirmed (I23).
func TestStripeNeedsAllPieces(t *testing.T) {
	h := codedHarness(t)
	b := h.bucket("bucket")
	for i := 1; i <= 4; i++ {
		w, _ := h.stripedWrite()
		w.Shards[i].Confirmations[0].Volumes = []uint32{6}
		h.refused(errs.Unavailable, putStriped(b, "k", w))
		w.Shards = slices.Delete(w.Shards, i, i+1)
		h.refused(errs.Unavailable, putStriped(b, "k", w))
	}
	w, _ := h.stripedWrite()
	w.Run.Ranges[0].Pool = 0
	h.refused(errs.Invalid, putStriped(b, "k", w))

	w, first := h.stripedWrite()
	moving := h.do(join(layout.Of(h.layout(), first), []uint32{6}, []uint32{2})).GetShard()
	h.refused(errs.StaleShardEpoch, putStriped(b, "k", w))
	w.Shards[2].Epoch = moving.Epoch
	h.refused(errs.Unavailable, putStriped(b, "k", w))
	w.Shards[2].Confirmations[0].Volumes = []uint32{2, 6}
	h.reopen()
	h.do(putStriped(b, "k", w))
	require.Empty(t, h.missing())
	equal(t, &metapb.PoolStats{Pool: uint32(testCode), Stripes: 1, Bytes: testBlobSize}, StatsOfPool(h.stats(), uint32(testCode)))
}

func TestSlotMovesKeepPiecesApart(t *testing.T) {
	h := codedHarness(t)
	slot := h.layout().Slots[0]
	// Volume 3 has another slot of the group, volume 7 would be the third in its zone, and volume 9
	// has the old format.
	for _, to := range []uint32{3, 7, 9} {
		h.refused(errs.Conflict, join(slot, []uint32{to}, []uint32{2}))
	}
	h.refused(errs.Invalid, join(slot, []uint32{6}, nil))
	h.refused(errs.Invalid, join(slot, nil, []uint32{2}))
	slot = h.do(join(slot, []uint32{8}, []uint32{2})).GetShard()
	h.refused(errs.Conflict, join(h.layout().Slots[1], []uint32{8}, []uint32{3}))
	slot = h.do(cancelJoin(slot)).GetShard()

	h.refused(errs.Conflict, setState(2, VolumeIn, VolumeRemoved, false))
	h.do(setState(2, VolumeIn, VolumeRemoved, true))
	h.do(join(slot, []uint32{7}, []uint32{2}))
	h.do(setState(3, VolumeIn, VolumeOut, false))
	h.refused(errs.Conflict, setState(4, VolumeIn, VolumeRemoved, true))
}

// A slot with missing pieces can flip, but its old volume is not released until the missing rows
// are gone. They are removed with their run.
func TestLostPiecesBlockReleaseButNotFlip(t *testing.T) {
	h := codedHarness(t)
	b := h.bucket("bucket")
	w, first := h.stripedWrite()
	h.do(putStriped(b, "k", w))
	h.do(reportOf(first.Run().Blob(0), 1, MissingLost)) // the ID under which an older gateway looks for the blob
	h.do(reportOf(first.Sibling(9), 2, MissingLost))
	require.Empty(t, h.missing())

	slot := h.do(join(layout.Of(h.layout(), first), []uint32{6}, []uint32{2})).GetShard()
	h.do(reportOf(first, 6, MissingUnconfirmed))
	slot = h.do(flip(slot)).GetShard()
	for range 3 {
		advanceEpoch(h, 1)
	}
	h.refused(errs.Unavailable, release(slot, 2))
	h.remove(b, "k")
	h.drain()
	require.Zero(t, h.countRows(tableMissing)+h.countRows(tableMissingCounts))
	h.do(release(slot, 2))
}

// A pool can be dropped only without stripes. Its slots never reuse an epoch, even across a restore
// from a backup.
func TestDropPool(t *testing.T) {
	h := codedHarness(t)
	b := h.bucket("bucket")
	w, _ := h.stripedWrite()
	late, _ := h.stripedWrite()
	h.do(putStriped(b, "k", w))
	h.remove(b, "k")
	h.refused(errs.Conflict, dropPool(testCode))
	h.drain()
	was := h.do(join(h.layout().Slots[0], []uint32{6}, []uint32{2})).GetShard()
	h.do(dropPool(testCode))
	require.Empty(t, h.layout().Slots)
	require.Zero(t, h.layout().Cluster.DefaultPool)
	h.refused(errs.StaleShardEpoch, putStriped(b, "k", late))
	h.refused(errs.Invalid, flip(was))
	h.refused(errs.Invalid, dropPool(testCode))

	h.reopen()
	h.do(createPool(testCode, 2, 3, 4, 5))
	again := h.layout().Slots[0]
	require.Greater(t, again.Epoch, was.Epoch)
	require.Greater(t, h.restore(time.Unix(plausibleSecondsMin, 0)).layout().Slots[0].Epoch, again.Epoch+1<<16)
}

func TestAuditNamesLostUploads(t *testing.T) {
	h := codedHarness(t)
	b := h.bucket("bucket")
	h.startUpload(b, "other").part(1, "intact", 10)
	w := h.startUpload(b, "open one").part(1, "lost", 10)
	a := h.read(&metapb.Query{Q: &metapb.Query_Audit{Audit: &metapb.AuditQuery{LostRuns: [][]byte{w.Run.Base}}}})
	require.Equal(t, []string{`open upload of "open one" of bucket bucket`}, a.GetAudit().Lost)
}

func TestAuditNamesLostObjects(t *testing.T) {
	h := codedHarness(t)
	b := h.bucket("bucket")
	w, _ := h.stripedWrite()
	h.do(putStriped(b, "lost one", w))
	h.put(b, "other", 10)
	a := h.read(&metapb.Query{Q: &metapb.Query_Audit{Audit: &metapb.AuditQuery{LostRuns: [][]byte{w.Run.Base}}}})
	require.Equal(t, []string{`object "lost one" of bucket bucket`}, a.GetAudit().Lost)
}

func TestAuditNamesTheLostVersion(t *testing.T) {
	h := codedHarness(t)
	b := h.bucket("bucket")
	b = refOf(h.do(setVersioning(b, metapb.Versioning_ENABLED)).GetBucket())
	w, _ := h.stripedWrite()
	h.do(putStriped(b, "key", w))
	id := object.VersionText(h.get(b, "key").Version, false)
	h.put(b, "key", 10)
	a := h.read(&metapb.Query{Q: &metapb.Query_Audit{Audit: &metapb.AuditQuery{LostRuns: [][]byte{w.Run.Base}}}})
	require.Equal(t, []string{`version of "key" of bucket bucket, version id ` + id}, a.GetAudit().Lost)
}
