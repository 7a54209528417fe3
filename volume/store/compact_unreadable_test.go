package store

import (
	"testing"

	"minikv/internal/vfs"
)

// TestCompactNowSkipsSegmentWithOnlyUnreadableBlob: the deadest segment has nothing but a blob that
// cannot be read, and is left as it is. The others are compacted all the same.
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

// TestCompactNowRetriesTemporarilyUnreadableBlob: its header can be read again when the others are
// copied. The segment goes all the same.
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
