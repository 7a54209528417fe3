package store

import (
	"syscall"
	"testing"

	"minikv/internal/object"
	"minikv/internal/vfs"
)

// TestIndexIgnoredByRecoveryIsRemoved covers an index file that is temporarily unreadable after a
// crash. Recovery runs without it, copies the last records, and seals their segment below them.
// After another crash, that file must not be used, because it points to the old locations.
func TestIndexIgnoredByRecoveryIsRemoved(t *testing.T) {
	mem := vfs.NewMem()
	st, err := Open("/v", tinyOptions(mem))
	must(t, err)
	put(t, st, 1, 9000)
	put(t, st, 2, 9000)
	must(t, st.Checkpoint())
	crash := func() {
		clone := mem.CrashClone(vfs.Survival{})
		must(t, st.Close())
		mem = clone
	}
	crash()
	fs := vfs.NewInject(mem, vfs.Hooks{Before: vfs.FailFrom(1, vfs.OnPath(indexName, vfs.Kinds(vfs.OpRead)), syscall.EIO)})
	st, err = Open("/v", tinyOptions(fs))
	must(t, err)
	crash()
	for range 2 {
		st, err = Open("/v", tinyOptions(mem))
		must(t, err)
		check(t, st, 1, 9000)
		check(t, st, 2, 9000)
		must(t, st.Close())
		must(t, mem.Remove("/v/"+indexName))
	}
}

// TestFailedIndexReadIsRetried checks that a single I/O error on the index file does not make Open
// discard it and read all segments.
func TestFailedIndexReadIsRetried(t *testing.T) {
	mem := vfs.NewMem()
	st, err := Open("/v", tinyOptions(mem))
	must(t, err)
	put(t, st, 1, 9000)
	must(t, st.Close())
	for _, kind := range []vfs.OpKind{vfs.OpOpen, vfs.OpRead, vfs.OpStat} {
		fs := vfs.NewInject(mem, vfs.Hooks{Before: vfs.FailNth(1, vfs.OnPath(indexName, vfs.Kinds(kind)), syscall.EIO, 0)})
		st, err = Open("/v", tinyOptions(fs))
		if err != nil { // Open may report the I/O error, and must then succeed on retry
			st, err = Open("/v", tinyOptions(fs))
		}
		must(t, err)
		if st.lastCheckpoint == nil {
			t.Fatalf("after a failed %v the index is not used", kind)
		}
		check(t, st, 1, 9000)
		must(t, st.Close())
	}
}

// TestDamagedIndexPageAfterACrash checks that a volume opens if a damaged page of its index is
// needed only for the last records before a crash, which recovery copies to a new segment.
func TestDamagedIndexPageAfterACrash(t *testing.T) {
	for _, later := range []int{0, 1, 2} { // number of blobs written after the checkpoint
		mem := vfs.NewMem()
		st, err := Open("/v", tinyOptions(mem))
		must(t, err)
		for n := range 3 + later {
			put(t, st, n, 9000)
			if n == 2 {
				must(t, st.Checkpoint())
			}
		}
		crashed, firstPage := mem.CrashClone(vfs.Survival{}), st.lastCheckpoint.headLen()
		must(t, st.Close())
		f, err := crashed.OpenReadWrite("/v/"+indexName, "")
		must(t, err)
		_, err = f.WriteAt(make([]byte, 512), firstPage)
		must(t, err)
		must(t, f.Close())

		st, err = Open("/v", tinyOptions(crashed))
		must(t, err)
		if _, err := st.List(object.BlobID{}, 10); err != nil { // recovery did not need the damaged page, so rebuild the index now
			must(t, st.Tidy(ctx))
		}
		for n := range 3 + later {
			check(t, st, n, 9000)
		}
		must(t, st.Close())
	}
}
