package store

import (
	"sync/atomic"
	"syscall"
	"testing"

	"minikv/internal/vfs"
)

// TestReadErrorDuringRecoveryLosesNoBlobs fails each read of crash recovery once, in turn. The last
// acknowledged blobs must never be mistaken for a torn tail.
func TestReadErrorDuringRecoveryLosesNoBlobs(t *testing.T) {
	mem := vfs.NewMem()
	st, err := Open("/v", tinyOptions(mem))
	must(t, err)
	lengths := []int{100, 3000, 9000, 20000}
	for n := range 12 {
		put(t, st, n, lengths[n%4])
	}
	for n := int64(1); ; n++ {
		clone := mem.CrashClone(vfs.Survival{})
		var failed atomic.Bool
		hook := vfs.FailNth(n, vfs.Kinds(vfs.OpRead), syscall.EIO, 0)
		fs := vfs.NewInject(clone, vfs.Hooks{Before: func(op vfs.Op) vfs.Fault {
			f := hook(op)
			if f.Err != nil {
				failed.Store(true)
			}
			return f
		}})
		again, err := Open("/v", tinyOptions(fs))
		if !failed.Load() {
			must(t, err)
			must(t, again.Close())
			if n < 10 {
				t.Fatalf("only %d reads", n)
			}
			break
		}
		fs.SetHooks(vfs.Hooks{})
		if err != nil { // Open may report the read error, and must then succeed on retry
			again, err = Open("/v", tinyOptions(fs))
			must(t, err)
		}
		for i := range 12 {
			check(t, again, i, lengths[i%4])
		}
		must(t, again.Close())
	}
	must(t, st.Close())
}
