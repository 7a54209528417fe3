package store

import (
	"testing"

	"minikv/internal/errs"
)

// TestDeletesSurviveWhileSegmentIsUnavailable removes the segment with a blob's tombstone while the
// blob's own segment cannot be opened. When that segment is readable again, the blob must still be
// deleted, and so must a blob that was deleted in the meantime.
func TestDeletesSurviveWhileSegmentIsUnavailable(t *testing.T) {
	a := storeWithUnavailableSegment(t)
	mem, st, tombstonePath, n := a.mem, a.st, a.tombstonePath, a.blobs
	must(t, st.Delete(ctx, testID(n-1))) // the only live blob in the tombstone's segment
	must(t, st.Delete(ctx, testID(5)))
	must(t, st.Tidy(ctx))
	if exists(mem, tombstonePath) {
		t.Fatal("the tombstone's segment is there yet")
	}
	must(t, st.Close())
	st, err := Open("/v", tinyOptions(mem))
	must(t, err)
	for i := range n - 1 {
		if i != 3 && i != 5 {
			check(t, st, i, 3000)
			continue
		}
		_, err = st.ReadAt(ctx, testID(i), make([]byte, 1), 0)
		wantKind(t, err, errs.BlobMissing)
	}
	must(t, st.Close())
}
