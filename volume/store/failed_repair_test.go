package store

import (
	"syscall"
	"testing"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
)

// TestFailedRepairKeepsOriginalRecord: with a policy that acknowledges before the sync, a blob that
// could not be read for a moment is prepared again, and the sync of that fails. What was on disk
// all the time counts as before, and so do the accounts of its segment.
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
			if prepare(1) == nil { // it waits for no sync: here is one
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
