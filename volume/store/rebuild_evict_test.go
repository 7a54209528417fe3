package store

import (
	"os"
	"path/filepath"
	"testing"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/volume/index"
)

// TestRebuiltIndexRestoresEvictedBlobs checks that evicted blobs reappear after an index rebuild,
// because only the index records evictions. When they are evicted again, their segments must be
// removed.
func TestRebuiltIndexRestoresEvictedBlobs(t *testing.T) {
	dir, o := t.TempDir(), tinyOptions(vfs.OS())
	o.OverlayMax, o.CompactDead = 100_000, -1
	st, err := Open(dir, o)
	must(t, err)
	ids := make([]object.BlobID, 1000)
	for n := range ids {
		ids[n] = testID(n)
		put(t, st, n, 400)
	}
	_, err = st.Evict(ctx, ids[:500]...)
	must(t, err)
	must(t, st.Close())
	st, err = Open(dir, o)
	must(t, err)
	f, err := os.OpenFile(filepath.Join(dir, indexName), os.O_RDWR, 0)
	must(t, err)
	_, err = f.WriteAt([]byte("rotten"), st.lastCheckpoint.headLen()+3*index.PageLen+100)
	must(t, err)
	must(t, f.Close())
	for _, id := range ids {
		_, err := st.Stat(id)
		if errs.Is(err, errs.Unavailable) {
			break
		}
	}
	if !st.damagedIndex() {
		t.Fatal("the damage was not met")
	}
	must(t, st.Tidy(ctx))
	if st.damagedIndex() {
		t.Fatal("the index was not built again")
	}
	n, err := st.Evict(ctx, ids...)
	must(t, err)
	if n != len(ids) {
		t.Fatalf("%d blobs were here", n)
	}
	put(t, st, 5000, 10)
	must(t, st.Tidy(ctx))
	for _, s := range *st.segments.Load() {
		if s.end > 0 {
			t.Fatalf("segment %d of evicted blobs is there, with %d", s.Number, s.blobs.Load())
		}
	}
	must(t, st.Close())
}
