package store

import (
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
)

// TestQuotaIsAFullDisk checks I11 under a quota that the free space does not show.
func TestQuotaIsAFullDisk(t *testing.T) {
	for _, remedy := range []string{"raise", "delete", "restart and delete"} {
		synctest.Test(t, func(t *testing.T) {
			st, _, mem := openOnDisk(t, 20*gib, true)
			mem.SetQuota(60 * mib)
			n := fillUp(t, st, 1<<20)
			if remedy == "restart and delete" {
				st = reopen(t, st)
				defer st.Close()
			}
			for range 10 {
				time.Sleep(time.Second)
				synctest.Wait()
				s := st.Stats()
				require.True(t, s.Full && s.Quota, "%s: %+v", remedy, s)
				require.Zero(t, s.Lacking)
				require.Negative(t, s.Room)
				_, err := mem.Stat("/v/" + ballastName)
				require.True(t, vfs.IsNotExist(err), "the ballast stays released")
			}
			_, err := st.Prepare(ctx, testID(n), object.Epochs{}, [][]byte{testData(n, 1<<20)})
			wantKind(t, err, errs.StorageFull)
			require.ErrorContains(t, err, "disk quota")

			if remedy == "raise" {
				mem.SetQuota(100 * mib)
			} else {
				for i := range n * 3 / 4 {
					must(t, st.Delete(ctx, testID(i)))
				}
			}
			time.Sleep(3 * quotaTestEvery)
			require.False(t, st.Stats().Quota, remedy)
			put(t, st, n, 1<<20)
		})
	}
}

func TestNoSpaceIsAQuotaOnlyBesidePlentyOfFreeSpace(t *testing.T) {
	for size, quota := range map[int64]bool{20 * gib: true, 100 * mib: false} {
		synctest.Test(t, func(t *testing.T) {
			mem := vfs.NewMem()
			mem.SetCapacity(size)
			fs := vfs.NewInject(mem, vfs.Hooks{})
			st, err := Open("/v", Options{FS: fs, Tidy: -1, ScrubRate: -1})
			must(t, err)
			defer st.Close()
			fs.SetHooks(vfs.Hooks{Before: vfs.FailFrom(1, vfs.Kinds(vfs.OpPreallocate, vfs.OpWrite), syscall.ENOSPC)})
			_, err = st.Prepare(ctx, testID(0), object.Epochs{}, [][]byte{testData(0, 1<<20)})
			wantKind(t, err, errs.StorageFull)
			require.Equal(t, quota, st.Stats().Quota)

			fs.SetHooks(vfs.Hooks{})
			must(t, st.Tidy(ctx))
			put(t, st, 0, 1<<20)
		})
	}
}
