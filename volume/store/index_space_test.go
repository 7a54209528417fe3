package store

import (
	"syscall"
	"testing"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// TestFailedIndexWriteRemovesTempFile checks that a partly written index or filter file is removed,
// so that it does not take the space that deletes need on a full disk.
func TestFailedIndexWriteRemovesTempFile(t *testing.T) {
	for _, name := range []string{indexName, filterName} {
		t.Run(name, func(t *testing.T) {
			mem := vfs.NewMem()
			fs := vfs.NewInject(mem, vfs.Hooks{})
			st, err := Open("/v", tinyOptions(fs))
			must(t, err)
			for n := range 100 {
				put(t, st, n, 100)
			}
			fs.SetHooks(vfs.Hooks{Before: vfs.FailNth(1, vfs.OnPath(name+".tmp", vfs.Kinds(vfs.OpWrite)), syscall.ENOSPC, 4096)})
			if err := st.Checkpoint(); (err != nil) != (name == indexName) {
				t.Fatal(err)
			}
			if _, err := mem.Stat("/v/" + name + ".tmp"); !vfs.IsNotExist(err) {
				t.Fatalf("%s.tmp is left: %v", name, err)
			}
			fs.SetHooks(vfs.Hooks{})
			must(t, st.Checkpoint())
			st = reopen(t, st)
			for n := range 100 {
				check(t, st, n, 100)
			}
			must(t, st.Close())
		})
	}
}

// TestIndexIsNotWrittenWithoutSpace checks that a checkpoint creates no file if the index would not
// fit on the disk.
func TestIndexIsNotWrittenWithoutSpace(t *testing.T) {
	mem := vfs.NewMem()
	created := 0
	fs := vfs.NewInject(mem, vfs.Hooks{After: func(op vfs.Op, _ error) {
		if op.Kind == vfs.OpCreate && contains(op.Path, indexName) {
			created++
		}
	}})
	st, err := Open("/v", tinyOptions(fs))
	must(t, err)
	for n := range 1000 {
		put(t, st, n, 0)
	}
	u, err := mem.GetDiskUsage("/v")
	must(t, err)
	mem.SetCapacity(int64(u.UsedBytes) + 20<<10)
	err = st.Checkpoint()
	if !errs.Is(err, errs.Unavailable) || created > 0 {
		t.Fatalf("%v, begun %d times", err, created)
	}
	must(t, st.Delete(ctx, testID(1)))
	mem.SetCapacity(0)
	must(t, st.Checkpoint())
	must(t, st.Close())
}

// TestLostFileReservesItsSegmentNumber checks that a new segment does not reuse the number of a
// .lost file, which would then appear to belong to it.
func TestLostFileReservesItsSegmentNumber(t *testing.T) {
	mem := vfs.NewMem()
	must(t, mem.MkdirAll("/v", 0o755))
	must(t, vfs.AtomicWriteFile(mem, "/v/00000009.small.seg"+lostSuffix, []byte("pieces"), 0o600))
	st, err := Open("/v", tinyOptions(mem))
	must(t, err)
	put(t, st, 1, 100)
	if n := st.small.active.Number; n != 10 {
		t.Fatalf("segment %d", n)
	}
	must(t, st.Close())
}
