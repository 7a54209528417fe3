package store

import (
	"testing"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
)

// storeWithSealedSegment returns a store and its sealed segment, whose only live blobs are 0 to 9.
func storeWithSealedSegment(t *testing.T, mem *vfs.Mem) (st *Store, s *seg) {
	t.Helper()
	o := tinyOptions(mem)
	o.CompactDead = -1
	st, err := Open("/v", o)
	must(t, err)
	for n := range 10 {
		put(t, st, n, 3000)
	}
	s = st.small.active
	for n := 100; st.small.active == s; n++ {
		put(t, st, n, 3000)
		must(t, st.Delete(ctx, testID(n)))
	}
	return st, s
}

// forceIndexRebuild reports the store's index as damaged and rebuilds it.
func forceIndexRebuild(t *testing.T, st *Store) {
	t.Helper()
	must(t, st.Checkpoint())
	st.indexError(errs.E("", errs.Corrupt, "a page is rotten"))
	must(t, st.rebuildIndex(ctx))
	if st.damagedIndex() {
		t.Fatal("the index was not built again")
	}
}

// TestLiveBlobWithDamagedHeaderKeepsItsSegment checks that a segment with a live but unreadable
// blob is not removed, even if its live counts have wrongly dropped to zero after an index rebuild.
func TestLiveBlobWithDamagedHeaderKeepsItsSegment(t *testing.T) {
	mem := vfs.NewMem()
	st, s := storeWithSealedSegment(t, mem)
	evicted := make([]object.BlobID, 9)
	for n := range evicted {
		evicted[n] = testID(n)
	}
	_, err := st.Evict(ctx, evicted...)
	must(t, err)
	forceIndexRebuild(t, st)
	_, err = st.Evict(ctx, evicted...)
	must(t, err)
	e, _, err := st.index.Get(testID(9))
	must(t, err)
	header := overwrite(t, mem, s.Path(), e.Off(), make([]byte, 64)) // damage the record header temporarily
	must(t, st.Tidy(ctx))
	if !exists(mem, s.Path()) {
		t.Fatal("the segment went with a living blob")
	}
	overwrite(t, mem, s.Path(), e.Off(), header)
	check(t, st, 9, 3000)
	compactNow(t, st, 0.9)
	check(t, st, 9, 3000)
	if exists(mem, s.Path()) {
		t.Fatal("the segment is kept")
	}
	must(t, st.Close())
}

// TestBlobMissingFromRebuiltIndexIsRecovered covers a blob whose record header was unreadable
// during an index rebuild. Compaction must recover the blob once the header is readable again.
func TestBlobMissingFromRebuiltIndexIsRecovered(t *testing.T) {
	mem := vfs.NewMem()
	st, s := storeWithSealedSegment(t, mem)
	e, _, err := st.index.Get(testID(3))
	must(t, err)
	header := overwrite(t, mem, s.Path(), e.Off(), make([]byte, 64))
	forceIndexRebuild(t, st)
	overwrite(t, mem, s.Path(), e.Off(), header)
	compactNow(t, st, 0.9)
	for n := range 10 {
		check(t, st, n, 3000)
	}
	if exists(mem, s.Path()) {
		t.Fatal("the segment is kept")
	}
	must(t, st.Close())
}
