package segment

import (
	"bytes"
	"os"
	"testing"

	"minikv/internal/errs"
	"minikv/internal/vfs"
	"minikv/volume/record"
)

// TestView reads small blobs from a memory-mapped segment. Later appends must be visible, damage
// must be detected, and reading a truncated file must return an error instead of crashing.
func TestView(t *testing.T) {
	const capacity = 64 << 10
	f, err := Create(vfs.OS(), t.TempDir(), Header{Number: 7, Seed: 99, Capacity: capacity, Kind: Small}, 0, nil)
	must(t, err)
	defer f.Release()
	var at []int64
	data := bytes.Repeat([]byte("some"), 1500)
	add := func() {
		b := encodeRecord(f, f.Pos(), record.Header{Type: record.Blob, ID: id(len(at)), Sequence: uint64(len(at) + 1)}, data)
		at = append(at, f.Pos())
		must(t, f.Append(b))
	}
	read := func(n int) error {
		dst := make([]byte, len(data))
		_, err := f.ReadAt(id(n), at[n], len(data), dst, 0)
		if err == nil && !bytes.Equal(dst, data) {
			t.Fatalf("other bytes of blob %d", n)
		}
		return err
	}
	cached := func(n int) bool {
		v := f.view.Load()
		return v != nil && v.read(make([]byte, f.Layout().Size(len(data))), at[n])
	}
	add()
	must(t, read(0))
	if f.view.Load() == nil {
		if m, _, err := vfs.MapShared(f.r, capacity); m != nil || err != nil {
			t.Fatalf("the segment can be mapped and is not: %v", err)
		}
		t.Skip("files are not mapped here")
	}
	for n := 1; n < 4; n++ {
		add()
		must(t, read(n))
		must(t, read(n))
		must(t, read(0))
		if !cached(n) || !cached(0) {
			t.Fatalf("blob %d, or the first, is read by a call again", n)
		}
	}
	for _, off := range []int64{capacity - 4096, 64 * capacity} { // offsets out of range, as a damaged index might hold
		if _, err := f.ReadAt(id(0), off, len(data), make([]byte, 1), 0); !errs.Is(err, errs.Corrupt) {
			t.Fatalf("a record at %d: %v", off, err)
		}
	}
	f.Cool()
	if cached(1) {
		t.Fatal("a page that may have been dropped is touched")
	}
	must(t, read(1))

	_, err = f.w.WriteAt([]byte{^data[100]}, at[1]+int64(f.Layout().DataOff(len(data)))+100)
	must(t, err)
	if err := read(1); !errs.Is(err, errs.Corrupt) || !cached(1) {
		t.Fatalf("a damaged blob in the page cache: %v", err)
	}
	must(t, read(3))
	must(t, os.Truncate(f.Path(), HeaderLen))
	if cached(3) {
		t.Fatal("bytes behind the end of the file")
	}
	if err := read(3); !errs.Is(err, errs.Corrupt) {
		t.Fatalf("a blob behind the end of the file: %v", err)
	}
}
