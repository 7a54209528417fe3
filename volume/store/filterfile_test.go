package store

import (
	"bytes"
	"testing"

	"minikv/internal/errs"
	"minikv/internal/vfs"
	"minikv/volume/index"
)

// coldStore returns a store with blobs 0 to 999 that was reopened after a clean shutdown, and has
// not loaded its Bloom filter yet. alter may change the files before the reopening.
func coldStore(t *testing.T, alter func(mem *vfs.Mem)) *Store {
	t.Helper()
	mem := vfs.NewMem()
	o := tinyOptions(mem)
	o.OverlayMax = 100_000
	st, err := Open("/v", o)
	must(t, err)
	for n := range 1000 {
		put(t, st, n, 20)
	}
	must(t, st.Close())
	alter(mem)
	st, err = Open("/v", o)
	must(t, err)
	return st
}

func fetchFilter(t *testing.T, st *Store) {
	t.Helper()
	must(t, st.fetchFilter(ctx, st.index.Base(), st.lastCheckpoint.generation))
}

// absentBlobs is the number of lookups of absent blobs in the filter tests. Without a filter, they
// touch nearly all 10 pages of the index, except in 1 of 10,000 runs. With the filter's false
// positive rate of 1 in 47, they touch at most 8 pages, except in 1 of 100,000 runs.
const absentBlobs = 100

// lookUpAbsentBlobs looks up blobs that do not exist, and returns the number of index pages that
// have been touched.
func lookUpAbsentBlobs(t *testing.T, st *Store) int {
	t.Helper()
	for n := range absentBlobs {
		_, err := st.Stat(testID(100_000 + n))
		wantKind(t, err, errs.BlobMissing)
	}
	return st.index.Base().Touched()
}

// TestFilterAvoidsIndexReadsAfterOpen checks that the Bloom filter answers most lookups of absent
// blobs without touching the index, and hides no existing blob.
func TestFilterAvoidsIndexReadsAfterOpen(t *testing.T) {
	st := coldStore(t, func(*vfs.Mem) {})
	if n := lookUpAbsentBlobs(t, st); n < 9 {
		t.Fatalf("without the filter %d pages are touched", n)
	}
	must(t, st.Close())
	st = coldStore(t, func(*vfs.Mem) {})
	fetchFilter(t, st)
	if n := lookUpAbsentBlobs(t, st); n > 8 {
		t.Fatalf("with the filter %d pages are touched", n)
	}
	for n := range 1000 {
		check(t, st, n, 20)
	}
	must(t, st.Close())
}

// TestFilterAvoidsIndexReadsDuringReplay checks that crash recovery uses the Bloom filter to add
// new blobs without touching an index page for each, and still finds the blobs in the index file.
func TestFilterAvoidsIndexReadsDuringReplay(t *testing.T) {
	for what, alter := range map[string]func(mem *vfs.Mem){
		"filter":    func(*vfs.Mem) {},
		"no filter": func(mem *vfs.Mem) { must(t, mem.Remove("/v/"+filterName)) },
	} {
		t.Run(what, func(t *testing.T) {
			st := coldStore(t, func(*vfs.Mem) {})
			must(t, st.Abort(ctx, testID(7)))
			for n := 1000; n < 1000+absentBlobs; n++ {
				put(t, st, n, 20)
			}
			mem := st.o.FS.(*vfs.Mem).CrashClone(vfs.Survival{Percent: 100})
			must(t, st.Close())
			alter(mem)
			o := tinyOptions(mem)
			o.OverlayMax = 100_000
			st, err := Open("/v", o)
			must(t, err)
			if n := st.index.Base().Touched(); (what == "filter") != (n <= 8) {
				t.Fatalf("%d pages are touched", n)
			}
			for n := range 1000 + absentBlobs {
				if n != 7 {
					check(t, st, n, 20)
				}
			}
			_, err = st.Stat(testID(7))
			wantKind(t, err, errs.BlobMissing)
			must(t, st.Close())
		})
	}
}

// TestUnusableFilterIsRebuilt checks that a filter file that is missing, damaged, truncated or from
// another index is ignored, rebuilt and rewritten.
func TestUnusableFilterIsRebuilt(t *testing.T) {
	const name = "/v/" + filterName
	rewrite := func(change func(b []byte) []byte) func(mem *vfs.Mem) {
		return func(mem *vfs.Mem) {
			b, err := vfs.ReadFile(mem, name, 1<<20)
			must(t, err)
			must(t, vfs.AtomicWriteFile(mem, name, change(b), 0o600))
		}
	}
	for what, alter := range map[string]func(mem *vfs.Mem){
		"missing": func(mem *vfs.Mem) { must(t, mem.Remove(name)) },
		"empty":   rewrite(func([]byte) []byte { return nil }),
		"cut off": rewrite(func(b []byte) []byte { return b[:len(b)-9] }),
		"damaged": rewrite(func(b []byte) []byte { b[len(b)-100] ^= 4; return b }),
		"zeros":   rewrite(func(b []byte) []byte { clear(b[filterHeadLen:]); return b }),
		"of another index": rewrite(func(b []byte) []byte {
			st := Store{id: identity{Incarnation: [16]byte(b[16:32])}}
			return append(st.filterHead(77), b[filterHeadLen:]...)
		}),
	} {
		t.Run(what, func(t *testing.T) {
			st := coldStore(t, alter)
			fetchFilter(t, st)
			for n := range 1000 {
				check(t, st, n, 20)
			}
			lookUpAbsentBlobs(t, st)
			want, err := st.index.Base().MakeFilter(func() bool { return true })
			must(t, err)
			bits, err := want.MarshalBinary()
			must(t, err)
			got, err := vfs.ReadFile(st.o.FS, name, 1<<20)
			must(t, err)
			if !bytes.Equal(got, append(st.filterHead(st.lastCheckpoint.generation), bits...)) {
				t.Fatal("the filter was not written again")
			}
			must(t, st.Close())
		})
	}
}

// TestLookupUnfilteredIgnoresFilter checks that lookupUnfiltered, on which removals rely, finds all
// blobs even if the Bloom filter wrongly rules them out.
func TestLookupUnfilteredIgnoresFilter(t *testing.T) {
	st := coldStore(t, func(*vfs.Mem) {})
	st.index.Base().SetFilter(index.NewTableFilter(1000, 1))
	if _, ok, err := st.lookup(testID(0)); ok || err != nil {
		t.Fatal("the filter was not asked")
	}
	for n := range 1000 {
		e, ok, err := st.lookupUnfiltered(testID(n))
		if err != nil || !ok || e.ID != testID(n) {
			t.Fatalf("blob %d: %v, %v", n, ok, err)
		}
	}
	must(t, st.Close())
}
