package store

import (
	"testing"

	"minikv/internal/vfs"
)

// TestCompactNowSkipsSegmentWithOnlyUnreadableBlob checks that CompactNow continues with other
// segments if the best candidate holds only an unreadable blob.
func TestCompactNowSkipsSegmentWithOnlyUnreadableBlob(t *testing.T) {
	mem := vfs.NewMem()
	st, bad := storeWithSealedSegment(t, mem)
	other := st.small.active
	for n := 200; st.small.active == other; n++ {
		put(t, st, n, 3000)
		if n%2 == 0 {
			must(t, st.Delete(ctx, testID(n)))
		}
	}
	for n := range 9 {
		must(t, st.Delete(ctx, testID(n)))
	}
	e, _, err := st.index.Get(testID(9))
	must(t, err)
	overwrite(t, mem, bad.Path(), e.Off(), make([]byte, 64))
	_, err = st.CompactNow(ctx, 0.3, nil)
	must(t, err)
	if !exists(mem, bad.Path()) || exists(mem, other.Path()) {
		t.Fatal(mem.List("/v"))
	}
	if len(st.Repairs()) != 1 {
		t.Fatalf("%+v", st.Repairs())
	}
	must(t, st.Close())
}

// TestCompactNowRetriesTemporarilyUnreadableBlob covers a record header that becomes readable again
// while the segment's other blobs are copied. CompactNow must still copy that blob and remove the
// segment.
func TestCompactNowRetriesTemporarilyUnreadableBlob(t *testing.T) {
	mem := vfs.NewMem()
	st, s := storeWithSealedSegment(t, mem)
	e, _, err := st.index.Get(testID(9))
	must(t, err)
	header := overwrite(t, mem, s.Path(), e.Off(), make([]byte, 64))
	_, err = st.CompactNow(ctx, 0.3, func(CompactProgress) { overwrite(t, mem, s.Path(), e.Off(), header) })
	must(t, err)
	if exists(mem, s.Path()) {
		t.Fatal("the segment is kept")
	}
	for n := range 10 {
		check(t, st, n, 3000)
	}
	must(t, st.Close())
}
