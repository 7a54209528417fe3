package store

import (
	"testing"

	"minikv/internal/errs"
	"minikv/internal/vfs"
	"minikv/volume/record"
	"minikv/volume/segment"
)

// TestUnreadableTombstoneIsRewritten removes a segment in which a tombstone is damaged. The deleted
// blob still has data in another segment, and must stay deleted even if the index file is lost too.
func TestUnreadableTombstoneIsRewritten(t *testing.T) {
	mem := vfs.NewMem()
	o := tinyOptions(mem)
	o.CompactDead = -1
	st, err := Open("/v", o)
	must(t, err)
	put(t, st, 1, 9000) // blobs 1 and 2 go to a large segment
	put(t, st, 2, 9000)
	must(t, st.Delete(ctx, testID(1)))
	first := st.small.active
	for n := 100; st.small.active == first; n++ {
		put(t, st, n, 3000)
		must(t, st.Delete(ctx, testID(n)))
	}
	tombstone := int64(0)
	_, err = first.Scan(segment.HeaderLen, first.end, func(off int64, h record.Header, _ []byte) error {
		if h.Type == record.Tombstone && tombstone == 0 {
			tombstone = off
		}
		return nil
	})
	must(t, err)
	overwrite(t, mem, first.Path(), tombstone, make([]byte, 64))
	must(t, st.Tidy(ctx))
	if exists(mem, first.Path()) || !exists(mem, first.Path()+lostSuffix) {
		t.Fatal(mem.List("/v"))
	}
	must(t, st.Close())
	must(t, mem.Remove("/v/"+indexName))
	st, err = Open("/v", o)
	must(t, err)
	_, err = st.ReadAt(ctx, testID(1), make([]byte, 1), 0)
	wantKind(t, err, errs.BlobMissing)
	check(t, st, 2, 9000)
	must(t, st.Close())
}

// TestRemovingDamagedLargeSegmentRewritesNoTombstones checks that removing a damaged large segment
// rewrites no tombstones, because a large segment cannot have held any.
func TestRemovingDamagedLargeSegmentRewritesNoTombstones(t *testing.T) {
	mem := vfs.NewMem()
	o := tinyOptions(mem)
	o.CompactDead = -1
	st, err := Open("/v", o)
	must(t, err)
	put(t, st, 1, 9000)
	large := st.large.active
	for n := 2; st.large.active == large; n++ {
		put(t, st, n, 9000)
		must(t, st.Delete(ctx, testID(n)))
	}
	for n := 1000; n < 1100; n++ { // the last of these blobs stays live and keeps their segment
		put(t, st, n, 10)
	}
	for n := 1000; n < 1099; n++ {
		must(t, st.Delete(ctx, testID(n)))
	}
	must(t, st.Delete(ctx, testID(1)))
	overwrite(t, mem, large.Path(), segment.HeaderLen, make([]byte, 64))
	written := st.Stats().BytesWritten
	must(t, st.Tidy(ctx))
	if exists(mem, large.Path()) {
		t.Fatal("the segment is kept")
	}
	if more := st.Stats().BytesWritten - written; more > 99*16 {
		t.Fatalf("%d bytes were written", more)
	}
	must(t, st.Close())
}

// TestReadableAgainTombstoneTakesEffect covers a tombstone that was unreadable when Open built the
// index, so that its blob reappeared. The tombstone must take effect when its segment is scanned
// for removal.
func TestReadableAgainTombstoneTakesEffect(t *testing.T) {
	mem := vfs.NewMem()
	o := tinyOptions(mem)
	o.CompactDead = -1
	st, err := Open("/v", o)
	must(t, err)
	put(t, st, 1, 9000)
	put(t, st, 2, 9000)
	must(t, st.Delete(ctx, testID(1)))
	first := st.small.active
	for n := 100; st.small.active == first; n++ {
		put(t, st, n, 3000)
	}
	must(t, st.Close())
	must(t, mem.Remove("/v/"+indexName))
	header := overwrite(t, mem, first.Path(), segment.HeaderLen, make([]byte, 64))
	st, err = Open("/v", o)
	must(t, err)
	overwrite(t, mem, first.Path(), segment.HeaderLen, header)
	for range 2 {
		compactNow(t, st, 0.9)
		if exists(mem, first.Path()) {
			t.Fatal("the segment is kept")
		}
		_, err = st.ReadAt(ctx, testID(1), make([]byte, 1), 0)
		wantKind(t, err, errs.BlobMissing)
		check(t, st, 2, 9000)
		must(t, st.Close())
		must(t, mem.Remove("/v/"+indexName))
		st, err = Open("/v", o)
		must(t, err)
	}
	must(t, st.Close())
}
