package segment

import (
	"bytes"
	"flag"
	"os"
	"testing"

	"minikv/internal/errs"
	"minikv/internal/vfs"
	"minikv/volume/record"
)

// flipInterval is the distance in bits between two flipped bits. The default is a prime, so that
// every bit position in a byte is covered. An interval of 1 takes minutes.
var flipInterval = flag.Int64("flips.every", 331, "TestWholeSegment flips one of so many bits, and cuts at one of a quarter of so many bytes")

// fullSegment returns an almost full segment of 64 KiB that ends with a mark record.
func fullSegment(t *testing.T) *image {
	m := newImageOf(t, Small, 64<<10)
	m.group(true, 10, 700).group(true, 300).group(true, 1, 0, 2000)
	m.group(true, 20_000).group(true, 9000, 9000, 64).group(true, 15_000, 4096).mark()
	if room := m.f.Room(); room > 512 {
		m.group(true, int(room)-512).mark()
	}
	return m
}

// TestWholeSegment flips bits throughout a full segment of 64 KiB, including its header, and
// truncates it at many offsets. A damaged header must make Open fail, affected records must be
// reported as damaged, and all other records must stay readable.
func TestWholeSegment(t *testing.T) {
	m := fullSegment(t)
	end := m.end(len(m.at) - 1)
	if end < 63<<10 {
		t.Fatalf("%d bytes are not a full segment", end)
	}
	t.Run("flips", func(t *testing.T) {
		w, err := m.fs.OpenReadWrite(m.f.Path(), "")
		must(t, err)
		f := m.open()
		for bit := int64(0); bit < 8*end; bit += *flipInterval {
			var b [1]byte
			off := bit / 8
			_, err := w.ReadAt(b[:], off)
			must(t, err)
			_, err = w.WriteAt([]byte{b[0] ^ 1<<(bit%8)}, off)
			must(t, err)
			if off >= HeaderLen {
				checkFlip(t, m, f, off, end)
			} else if _, err := Open(m.fs, "/s", Name(7, Small)); !errs.Is(err, errs.Corrupt) {
				t.Fatalf("flip at %d: the header passes, or for newer: %v", off, err)
			}
			_, err = w.WriteAt(b[:], off)
			must(t, err)
		}
	})
	t.Run("cuts", func(t *testing.T) {
		whole, err := vfs.ReadFile(m.fs, m.f.Path(), 1<<20)
		must(t, err)
		for cut := int64(0); cut < end; cut += (*flipInterval + 3) / 4 {
			w, err := m.fs.OpenFile(m.f.Path(), os.O_RDWR|os.O_TRUNC, 0)
			must(t, err)
			_, err = w.WriteAt(whole[:cut], 0)
			must(t, err)
			must(t, w.Close())
			checkTruncation(t, m, whole, cut, end)
		}
	})
}

// checkTruncation checks a segment that should extend to end but was truncated at cut. A record
// that lost its header must be reported as a gap, and a blob that lost data must be reported as
// corrupt.
func checkTruncation(t *testing.T, m *image, all []byte, cut, end int64) {
	t.Helper()
	f, err := Open(m.fs, "/s", Name(7, Small))
	if cut < HeaderLen {
		if !errs.Is(err, errs.Corrupt) {
			t.Fatalf("cut at %d: the header passes: %v", cut, err)
		}
		return
	}
	must(t, err)
	defer f.Release()
	gaps, err := f.Scan(HeaderLen, end, func(int64, record.Header, []byte) error { return nil })
	must(t, err)
	unknown := 0
	for n := range m.at {
		whole := m.dataAt(n)+int64(len(m.data[n])) <= cut || (len(m.data[n]) == 0 && allZero(all[cut:m.end(n)]))
		buf := make([]byte, len(m.data[n])+1)
		k, err := f.ReadAt(id(n+1), m.at[n], len(m.data[n]), buf[:len(m.data[n])], 0)
		switch {
		case len(m.data[n]) == 0: // reading an empty blob cannot fail
		case whole && (err != nil || !bytes.Equal(buf[:k], m.data[n])):
			t.Fatalf("cut at %d: record %d is whole: %v", cut, n, err)
		case !whole && !errs.Is(err, errs.Corrupt):
			t.Fatalf("cut at %d: record %d is lost: %v", cut, n, err)
		}
		if at := m.at[n]; at+record.HeaderLen > cut && !allZero(all[max(at, cut):at+record.HeaderLen]) {
			unknown++
		}
	}
	if (unknown > 0) != (len(gaps) > 0) {
		t.Fatalf("cut at %d: %d records have no header, gaps %v", cut, unknown, gaps)
	}
}
