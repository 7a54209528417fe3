package store

import (
	"bytes"
	"encoding/binary"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/volume/record"
	"minikv/volume/segment"
)

var updateGolden = flag.Bool("update", false, "write the golden files of the present format")

// goldenDir holds the files that this release writes. goldenFirst holds an early form of format
// version 1, with an ignored CHECKPOINT file instead of an index file.
const (
	goldenDir   = "testdata/v1-index"
	goldenFirst = "testdata/v1"
)

// goldenOptions returns options with which the store writes the same bytes in every run.
func goldenOptions(fs vfs.FS) Options {
	o := tinyOptions(fs)
	seed := uint64(0)
	o.Rand = func() uint64 { seed += 0x9E3779B97F4A7C15; return seed }
	return o
}

// goldenVolume returns a file system with a closed volume that has a record of every type.
func goldenVolume(t *testing.T) *vfs.Mem {
	mem := vfs.NewMem()
	o := goldenOptions(mem)
	st, err := Open("/v", o)
	must(t, err)
	put(t, st, 0, 0)
	put(t, st, 1, 100)
	put(t, st, 2, 5000)
	put(t, st, 3, 9000) // goes to a large segment
	must(t, st.Commit(ctx, testID(1), testID(3)))
	must(t, st.Abort(ctx, testID(0)))
	put(t, st, 4, 1)
	must(t, st.Delete(ctx, testID(2)))
	must(t, st.Close())
	must(t, mem.Remove("/v/"+indexName)) // makes Open replay and seal the segments
	st, err = Open("/v", o)
	must(t, err)
	put(t, st, 5, 10)
	must(t, st.Close())
	return mem
}

func goldenFiles(t *testing.T, mem *vfs.Mem) map[string][]byte {
	names, err := mem.List("/v")
	must(t, err)
	files := map[string][]byte{}
	for _, n := range names {
		if strings.HasPrefix(n, vfs.LockName) {
			continue
		}
		b, err := vfs.ReadFile(mem, "/v/"+n, 1<<30)
		must(t, err)
		if strings.HasSuffix(n, ".seg") {
			b = bytes.TrimRight(b, "\x00") // omit the segment's unused space, which is all zeros
		}
		files[n] = b
	}
	return files
}

// TestGoldenWrite checks that this release writes exactly the golden files of format version 1.
func TestGoldenWrite(t *testing.T) {
	files := goldenFiles(t, goldenVolume(t))
	if *updateGolden {
		must(t, os.MkdirAll(goldenDir, 0o755))
		for n, b := range files {
			must(t, os.WriteFile(filepath.Join(goldenDir, n), b, 0o644))
		}
	}
	stored, err := os.ReadDir(goldenDir)
	must(t, err)
	if len(stored) != len(files) || len(files) < 4 {
		t.Fatalf("%d files, %d golden ones", len(files), len(stored))
	}
	for _, e := range stored {
		want, err := os.ReadFile(filepath.Join(goldenDir, e.Name()))
		must(t, err)
		if got := files[e.Name()]; !bytes.Equal(got, want) {
			t.Errorf("%s: %d bytes differ from the golden %d", e.Name(), len(got), len(want))
		}
	}
}

// TestGoldenRead checks that the golden volumes of format version 1 can be read, with and without
// their index files.
func TestGoldenRead(t *testing.T) {
	for _, x := range []struct{ dir, without string }{{goldenFirst, ""}, {goldenFirst, oldCheckpointName}, {goldenDir, ""}, {goldenDir, cleanName}, {goldenDir, indexName}, {goldenDir, filterName}} {
		mem := vfs.NewMem()
		must(t, mem.MkdirAll("/v", 0o755))
		stored, err := os.ReadDir(x.dir)
		must(t, err)
		for _, e := range stored {
			b, err := os.ReadFile(filepath.Join(x.dir, e.Name()))
			must(t, err)
			if e.Name() != x.without {
				must(t, vfs.AtomicWriteFile(mem, "/v/"+e.Name(), b, 0o600))
			}
		}
		st, err := Open("/v", goldenOptions(mem))
		must(t, err)
		for n, l := range map[int]int{1: 100, 3: 9000, 4: 1, 5: 10} {
			check(t, st, n, l)
		}
		for n, want := range map[int]object.BlobState{1: object.BlobCommitted, 3: object.BlobCommitted, 4: object.BlobPrepared} {
			info, err := st.Stat(testID(n))
			must(t, err)
			if info.State != want || info.Epochs != (object.Epochs{Cluster: 5, Shard: 1}) {
				t.Fatalf("blob %d: %+v", n, info)
			}
		}
		for _, n := range []int{0, 2} {
			_, err := st.Stat(testID(n))
			wantKind(t, err, errs.BlobMissing)
		}
		must(t, st.Close())
	}
}

// TestNewerFormatIsRefused checks that Open refuses a volume if any of its files has a newer format
// version, names both versions, and changes nothing.
func TestNewerFormatIsRefused(t *testing.T) {
	files := maps.Clone(fileMagics)
	files[segment.Name(1, segment.Small)] = segment.MagicSegment
	files[segment.Name(99, segment.Small)+lostSuffix] = segment.MagicLost
	for name, magic := range files {
		mem := goldenVolume(t)
		must(t, vfs.AtomicWriteFile(mem, "/v/half.tmp", nil, 0o600))
		f, err := vfs.OpenFile(mem, "/v/"+name, os.O_RDWR|os.O_CREATE, 0o600)
		must(t, err)
		b := make([]byte, segment.PreambleLen)
		segment.PutPreamble(b, magic)
		newest := uint16(segment.FormatVersion)
		if name == volumeName {
			newest = object.VolumeFormatPieces
		} else if name == indexName {
			newest = segment.IndexVersionSlots
		}
		binary.LittleEndian.PutUint16(b[8:], newest+1)
		binary.LittleEndian.PutUint32(b[12:], record.CRC(b[:12]))
		_, err = f.WriteAt(b, 0)
		must(t, err)
		must(t, f.Close())
		before := filesOf(t, mem)
		for range 2 {
			_, err = Open("/v", goldenOptions(mem))
			wantKind(t, err, errs.Unsupported)
			if !strings.Contains(err.Error(), fmt.Sprintf("%s has format version %d; this minikv reads version %d: use a newer minikv", name, newest+1, newest)) {
				t.Fatal(err)
			}
		}
		if !maps.Equal(before, filesOf(t, mem)) {
			t.Fatalf("with a newer %s, the volume was changed", name)
		}
	}
}

// filesOf returns the contents of all the volume's files except LOCK.
func filesOf(t *testing.T, mem *vfs.Mem) map[string]string {
	t.Helper()
	files := map[string]string{}
	names, err := mem.List("/v")
	must(t, err)
	for _, name := range names {
		b, err := vfs.ReadFile(mem, "/v/"+name, 1<<30)
		must(t, err)
		files[name] = string(b)
	}
	delete(files, "LOCK")
	return files
}

// TestStaleIndex checks that all blobs are found if the index file is outdated, damaged, truncated
// or empty.
func TestStaleIndex(t *testing.T) {
	mem := goldenVolume(t)
	old, err := vfs.ReadFile(mem, "/v/"+indexName, 1<<20)
	must(t, err)
	st, err := Open("/v", goldenOptions(mem))
	must(t, err)
	put(t, st, 77, 300)
	must(t, st.Close())
	flipped := bytes.Clone(old)
	flipped[100] ^= 1
	for name, b := range map[string][]byte{"stale": old, "damaged": flipped, "cut": old[:len(old)-5], "empty": {}} {
		c := mem.CrashClone(vfs.Survival{Percent: 100})
		must(t, vfs.AtomicWriteFile(c, "/v/"+indexName, b, 0o600))
		st, err := Open("/v", goldenOptions(c))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		check(t, st, 77, 300)
		check(t, st, 1, 100)
		must(t, st.Close())
	}
}
