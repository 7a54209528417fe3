package store

import (
	"testing"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
)

// storeWithSealedSegment is a store of blobs 0 to 9 in a sealed segment, and one more.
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

// forceIndexRebuild has the index built again.
func forceIndexRebuild(t *testing.T, st *Store) {
	t.Helper()
	must(t, st.Checkpoint())
	st.indexError(errs.E("", errs.Corrupt, "a page is rotten"))
	must(t, st.rebuildIndex(ctx))
	if st.damagedIndex() {
		t.Fatal("the index was not built again")
	}
}

// TestLiveBlobWithDamagedHeaderKeepsItsSegment: also when the accounts of an index that was built
// again say that nothing is alive there.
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
	header := overwrite(t, mem, s.Path(), e.Off(), make([]byte, 64)) // for a moment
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

// TestBlobMissingFromRebuiltIndexIsRecovered: its header could not be read when the index was built
// again, and can be now.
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
