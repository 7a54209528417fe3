package meta

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

func (h *harness) overLimit(c *metapb.Command) {
	h.t.Helper()
	h.refused(errs.LimitExceeded, c)
}

func atBothLevels(t *testing.T, f func(t *testing.T, h *harness)) {
	for _, level := range []uint32{levelSealed, levelLimits} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) { f(t, harnessAt(t, level)) })
	}
}

// putHeavy stores an object with the maximum number and size of tags.
func (h *harness) putHeavy(b *metapb.BucketRef, key string) {
	o := newObject(key, 1)
	for i := range object.TagsMax {
		o.Tags = append(o.Tags, &metapb.Pair{
			Name: strings.Repeat(string(rune('一'+i)), object.TagKeyMax), Value: strings.Repeat("一", object.TagValueMax),
		})
	}
	h.do(putCommand(b, key, o, h.newWrite(1), nil))
}

func repeatOps(n int, ops ...*metapb.BatchOp) (all []*metapb.BatchOp) {
	for range n {
		all = append(all, ops...)
	}
	return all
}

// The size of a batch's result and of the rows that it rewrites is limited (M6).
func TestBatchesAreBounded(t *testing.T) {
	h := harnessAt(t, levelLimits)
	b := h.bucket("b")
	h.putHeavy(b, "k")
	h.put(b, "light", 1)
	h.overLimit(batchCommand(b, repeatOps(5000, batchGet("k"))...))
	h.overLimit(batchCommand(b, repeatOps(2500, batchMove("k", "l"), batchMove("l", "k"))...))
	h.do(batchCommand(b, repeatOps(5000, batchGet("light"))...))
	h.do(batchCommand(b, repeatOps(2500, batchMove("light", "l"), batchMove("l", "light"))...))
	r := h.do(batchCommand(b, repeatOps(200, batchGet("k"))...))
	require.Len(t, r.GetBatch().Results[0].Row.Tags, object.TagsMax, "policies decide by them")
}

func TestResultRowsOfBatchesAreBounded(t *testing.T) {
	h := harnessAt(t, levelLimits)
	b := h.bucket("b")
	h.putHeavy(b, "k")
	o := newObject("headers", 0)
	o.Attributes = &metapb.Attributes{ContentType: "text/plain", CacheControl: strings.Repeat("x", 8000)}
	h.do(putCommand(b, "headers", o, nil, nil))
	g := h.gateway(1)
	for key, fails := range map[string]bool{"k": true, "headers": false} {
		r := h.try(g.next(batchCommand(b, repeatOps(5000, batchGet(key))...)))
		require.Equal(t, fails, r.Failed, r.Message)
		row, _, err := h.db.Get(nil, resultKey(g.id, g.sequence))
		require.NoError(t, err)
		require.Less(t, len(row), 1<<20)
	}
}

// copyTail returns a command that copies the object "src", from offset to its end, into a part.
func (u *upload) copyTail(number uint32, src *metapb.PutResult, offset uint64) *metapb.Command {
	u.listPart(number, "x")
	return &metapb.Command{Op: &metapb.Command_CopyPart{CopyPart: &metapb.CopyPart{
		Upload: u.ref, Number: number, Source: &metapb.Source{Bucket: u.ref.Bucket, Key: "src", Expect: src.Version},
		Offset: offset, Length: src.Size - offset, Etag: newObject("x", 0).Etag,
	}}}
}

// putFragmented creates the object "src", which ends in 4,096 slices of one byte each. It uses only
// requests that a client can make.
func (h *harness) putFragmented(b *metapb.BucketRef) *metapb.PutResult {
	u := h.upload(b, "src", 0, 0)
	u.part(1, "one", object.PartBytesMin)
	u.part(2, "two", 1)
	src := h.do(completeCommand(u.complete())).GetPut()
	for range 12 {
		u = h.upload(b, "src", 0, 0)
		h.do(u.copyTail(1, src, 0))
		h.do(u.copyTail(2, src, object.PartBytesMin))
		src = h.do(completeCommand(u.complete())).GetPut()
	}
	return src
}

// The slices of a copied part are limited, and the limit falls as the part number rises (M6).
func TestPartCopiesAreBounded(t *testing.T) {
	h := harnessAt(t, levelLimits)
	b := h.bucket("b")
	src, u := h.putFragmented(b), h.upload(b, "dst", 0, 0)
	h.do(u.copyTail(2, src, object.PartBytesMin))
	h.overLimit(u.copyTail(3, src, object.PartBytesMin))
	h.do(u.copyTail(object.PartsMax, src, src.Size-3))
	h.overLimit(u.copyTail(object.PartsMax, src, src.Size-4))
	limited, sum := &harnessAt(t, levelLimits).m.txn, 0
	for n := range uint32(object.PartsMax) {
		sum += limited.partSlicesMax(n + 1)
	}
	require.LessOrEqual(t, sum, uploadSlicesMax, "parts that were accepted can be completed")
}

// The work of CompleteUpload is limited even for parts that were copied before the store had limits
// (M6).
func TestCompleteIsBounded(t *testing.T) {
	h := harnessAt(t, levelSealed)
	b := h.bucket("b")
	src, u := h.putFragmented(b), h.upload(b, "dst", 0, 0)
	for n := range uint32(40) {
		h.do(u.copyTail(n+1, src, object.PartBytesMin))
	}
	h.do(raiseCommand(levelLimits))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	r := h.try(completeCommand(u.complete()))
	runtime.ReadMemStats(&after)
	require.Equal(t, errs.LimitExceeded, errs.Kind(r.Kind))
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(32<<20))
	u.parts = u.parts[:1]
	h.overLimit(completeCommand(u.complete())) // the parts that are left out count too
	h.do(u.abort())
}

// Apply must accept what the coordinators of a release without limits accept.
func TestApplyLimitsNoUploadBelowLevel10(t *testing.T) {
	h := harnessAt(t, levelSealed)
	b := h.bucket("b")
	src, u := h.putFragmented(b), h.upload(b, "dst", 0, 0)
	for n := range uint32(40) {
		h.do(u.copyTail(n+1, src, object.PartBytesMin))
	}
	u.parts = u.parts[:1]
	h.do(completeCommand(u.complete()))
}

// One TickEpoch ends a limited number of idle sessions, and later ticks end the rest (M6). Below
// levelLimits, it ends them all.
func TestOneTickEndsABoundedNumberOfSessions(t *testing.T) {
	atBothLevels(t, func(t *testing.T, h *harness) {
		const full = sessionRowsMax / OutstandingMax
		batch := h.db.NewBatch()
		for i := range full + 2 {
			g := h.gateway(byte(i + 1))
			for q := range uint64(OutstandingMax) {
				require.NoError(t, batch.Set(resultKey(g.id, q+1), nil))
			}
		}
		require.NoError(t, batch.Commit())
		h.tickEpochs(sessionIdleEpochs + 1)
		require.EqualValues(t, map[uint32]int{levelSealed: 0, levelLimits: 2}[h.m.cluster.Level], h.stats().Sessions)
		h.tickEpochs(1)
		require.Zero(t, h.countRows(tableSessions)+h.countRows(tableResults))
	})
}

// From levelLimits on, deleting an object also removes its DueRow.
func TestDueRowsAreRemovedWithTheirObjects(t *testing.T) {
	atBothLevels(t, func(t *testing.T, h *harness) {
		b, versioned := h.bucket("b"), h.bucket("versioned")
		versioned.Revision = h.do(setVersioning(versioned, metapb.Versioning_ENABLED)).GetBucket().Revision
		put := func(b *metapb.BucketRef, key string) string {
			o := newObject(key, 0)
			o.TtlMs = dayMs
			return object.VersionText(h.do(putCommand(b, key, o, nil, nil)).GetPut().Version, false)
		}
		put(b, "k")
		put(b, "k")
		h.do(batchCommand(b, batchMove("k", "moved")))
		h.remove(b, "moved")
		for _, version := range []string{put(versioned, "k"), put(versioned, "k")} {
			h.do(deleteCommand(versioned, &metapb.DeleteKey{Key: "k", Version: version}))
		}
		put(b, "stays")
		require.Equal(t, map[uint32]int{levelSealed: 6, levelLimits: 1}[h.m.cluster.Level], h.countRows(tableDue))
	})
}
