package store

import (
	"syscall"
	"testing"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
)

// TestFailedRepairKeepsOriginalRecord uses the fsync policies that acknowledge before the sync. A
// temporarily unreadable blob is prepared again, and that sync fails. The original record must stay
// in use, and the number of live blobs must not change.
func TestFailedRepairKeepsOriginalRecord(t *testing.T) {
	for _, policy := range []Policy{Interval, Never} {
		t.Run(policy.String(), func(t *testing.T) {
			fs := vfs.NewInject(vfs.NewMem(), vfs.Hooks{})
			o := tinyOptions(fs)
			o.Fsync = policy
			st, err := Open("/v", o)
			must(t, err)
			prepare := func(n int) error {
				_, err := st.Prepare(ctx, testID(n), object.Epochs{Cluster: 5, Shard: 1}, [][]byte{testData(n, 3000)})
				return err
			}
			for n := 1; st.lastNumber.Load() < 2; n++ {
				must(t, prepare(n))
			}
			before := st.Stats()
			fs.SetHooks(vfs.Hooks{Before: vfs.FailFrom(1, vfs.Kinds(vfs.OpRead), syscall.EIO)})
			_, err = st.ReadAt(ctx, testID(1), make([]byte, 10), 0)
			wantKind(t, err, errs.Corrupt)
			fs.SetHooks(vfs.Hooks{Before: vfs.FailFrom(1, vfs.OnPath("*.seg*", vfs.Kinds(vfs.OpSync)), syscall.EIO)})
			if prepare(1) == nil { // if the prepare did not wait for a sync, force one
				if _, err := st.small.pause(); err == nil {
					t.Fatal("no sync failed")
				}
			}
			fs.SetHooks(vfs.Hooks{})
			check(t, st, 1, 3000)
			if now := st.Stats(); now.Blobs != before.Blobs {
				t.Fatalf("%d blobs of %d", now.Blobs, before.Blobs)
			}
			must(t, st.Close())
		})
	}
}
