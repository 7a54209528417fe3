package store

import (
	"syscall"
	"testing"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// TestDeletesWorkOnFullDiskWithoutPreallocation covers a file system that cannot reserve space. The
// ballast must then consist of written bytes, and must be released when a write fails for lack of
// space.
func TestDeletesWorkOnFullDiskWithoutPreallocation(t *testing.T) {
	mem := vfs.NewMem()
	mem.SetCapacity(4 << 20)
	fs := vfs.NewInject(mem, vfs.Hooks{Before: vfs.FailFrom(1, vfs.Kinds(vfs.OpPreallocate), syscall.EOPNOTSUPP)})
	o := tinyOptions(fs)
	o.Reserve, o.Ballast = 1, 512<<10
	st, err := Open("/v", o)
	must(t, err)
	for i := range 60 {
		put(t, st, i, 20000)
	}
	occupyDisk(t, mem, 0)
	refused := 0
	for i := range 60 {
		err := st.Delete(ctx, testID(i))
		if err != nil {
			wantKind(t, err, errs.StorageFull)
			refused++
			err = st.Delete(ctx, testID(i))
		}
		must(t, err)
	}
	if refused > 1 {
		t.Fatalf("%d deletes were refused at first", refused)
	}
	must(t, st.Close())
}
