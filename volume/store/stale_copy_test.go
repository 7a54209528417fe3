package store

import (
	"slices"
	"testing"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
)

// TestDeletedBlobsStayGoneWithADamagedSegment keeps a damaged segment alive through its unreadable
// blobs. Its other blobs are copied and then deleted, and the segment with the copies is removed.
// Their old records then have no index entry, and must be treated as dead instead of being
// recovered.
func TestDeletedBlobsStayGoneWithADamagedSegment(t *testing.T) {
	mem := vfs.NewMem()
	st, name, _, _ := damagedStore(t, mem, true)
	_, err := st.ScrubNow(ctx, nil)
	must(t, err)
	compactNow(t, st, 0.9)
	e, _, err := st.index.Get(testID(0))
	must(t, err)
	copies := e.Segment
	for n := 1000; st.small.active.Number == uint64(copies); n++ {
		put(t, st, n, 3000)
	}
	living := mustList(t)(st.List(object.BlobID{}, 1000))
	living = slices.DeleteFunc(living, func(b object.BlobInfo) bool { return b.ID == testID(3) || b.ID == testID(4) })
	for _, b := range living {
		must(t, st.Delete(ctx, b.ID))
	}
	must(t, st.Tidy(ctx))
	if (*st.segments.Load())[copies] != nil || !exists(mem, "/v/"+name) {
		t.Fatal("the segment of the copies is there yet, or the damaged one is not")
	}
	must(t, st.Delete(ctx, testID(3), testID(4)))
	must(t, st.Tidy(ctx))
	for n := range 10 {
		_, err := st.ReadAt(ctx, testID(n), make([]byte, 1), 0)
		wantKind(t, err, errs.BlobMissing)
	}
	if exists(mem, "/v/"+name) {
		t.Fatal("the damaged segment is kept")
	}
	must(t, st.Close())
}
