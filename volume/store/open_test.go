package store

import (
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"minikv/internal/errs"
	"minikv/internal/vfs"
	"minikv/volume/segment"
)

// TestAFailedOpenLeavesNothingBehind checks that a failed Open leaves no segment open and no
// background work running, because another process may use the directory next.
func TestAFailedOpenLeavesNothingBehind(t *testing.T) {
	for name, fail := range map[string]func(t *testing.T, mem *vfs.Mem) (vfs.Hooks, Options){
		"of a newer program": func(t *testing.T, mem *vfs.Mem) (vfs.Hooks, Options) {
			newer := make([]byte, volumeLen)
			segment.PutPreambleOf(newer, segment.MagicVolume, 999)
			must(t, vfs.AtomicWriteFile(mem, "/v/"+volumeName, newer, 0o644))
			return vfs.Hooks{}, tinyOptions(nil)
		},
		"while a segment is made ahead": func(t *testing.T, mem *vfs.Mem) (vfs.Hooks, Options) {
			o := tinyOptions(nil)
			o.noSpares, o.FirstSegment, o.SmallSegment = false, 512<<10, 512<<10
			made, late := atomic.Int64{}, atomic.Bool{}
			return vfs.Hooks{Before: func(op vfs.Op) vfs.Fault {
				switch {
				case op.Kind == vfs.OpPreallocate && made.Add(1) > 1:
					return vfs.Fault{Delay: time.Minute} // delay the creation of the spare segment
				case op.Kind == vfs.OpWrite && op.Off > 300<<10 && op.Len < 4000: // recovery's last write is the seal record
					late.Store(true)
				case op.Kind == vfs.OpSync && late.Load():
					return vfs.Fault{Err: syscall.EIO}
				}
				return vfs.Fault{}
			}}, o
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := vfs.NewMem()
				o := tinyOptions(mem)
				o.Fsync, o.FirstSegment = Never, 512<<10
				st, err := Open("/v", o)
				must(t, err)
				put(t, st, 0, 4000)
				release, err := st.small.pause() // pausing the log syncs blob 0
				must(t, err)
				release()
				for n := 1; n < 100; n++ {
					put(t, st, n, 4000)
				}
				crashed := mem.CrashClone(vfs.Survival{Percent: 100})
				must(t, st.Close())

				hooks, o := fail(t, crashed)
				files, ended := atomic.Int64{}, atomic.Bool{}
				fs := vfs.NewInject(crashed, vfs.Hooks{Before: hooks.Before, After: func(op vfs.Op, err error) {
					switch {
					case ended.Load():
						t.Errorf("%v of %s after Open failed", op.Kind, op.Path)
					case !contains(op.Path, ".seg"):
					case err == nil && (op.Kind == vfs.OpOpen || op.Kind == vfs.OpCreate):
						files.Add(1)
					case err == nil && op.Kind == vfs.OpClose:
						files.Add(-1)
					}
				}})
				o.FS = fs
				_, err = Open("/v", o)
				ended.Store(true)
				if err == nil || errs.Is(err, errs.Conflict) {
					t.Fatal(err)
				}
				if n := files.Load(); n != 0 {
					t.Errorf("%d files are open", n)
				}
				time.Sleep(time.Hour) // advance the fake clock to expose leftover background work
				synctest.Wait()
			})
		})
	}
}
