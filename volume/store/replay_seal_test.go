package store

import (
	"syscall"
	"testing"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
)

// TestRecoveryRewritesSealFoundOnlyInTail covers the seal of a segment whose sync failed. A segment
// removal rewrites that seal, and a crash leaves it above the durable end of its new segment.
// Recovery must rewrite it although the index file knows the end too. Otherwise, losing the index
// would revive an unacknowledged record of a blob that has since been deleted.
func TestRecoveryRewritesSealFoundOnlyInTail(t *testing.T) {
	mem := vfs.NewMem()
	fs := vfs.NewInject(mem, vfs.Hooks{})
	o := tinyOptions(fs)
	o.OverlayMax = 1000 // keeps Tidy from writing a checkpoint
	st, err := Open("/v", o)
	must(t, err)
	put(t, st, 1, 100) // keeps segment 1 alive
	fs.SetHooks(vfs.Hooks{Before: vfs.FailNth(1, vfs.OnPath("*.seg*", vfs.Kinds(vfs.OpSync)), syscall.EIO, 0)})
	if _, err = st.Prepare(ctx, testID(2), object.Epochs{Cluster: 5}, [][]byte{testData(2, 100)}); err == nil {
		t.Fatal("a failed sync was acknowledged")
	}
	fs.SetHooks(vfs.Hooks{})
	put(t, st, 2, 100) // starts segment 2, which begins with the seal of segment 1
	must(t, st.Delete(ctx, testID(2)))
	n := 100
	for ; st.Stats().Segments < 3; n++ {
		put(t, st, n, 4000)
	}
	must(t, st.Checkpoint()) // the checkpoint covers all three segments
	for i := 100; i < n; i++ {
		must(t, st.Delete(ctx, testID(i)))
	}
	// Tidy removes segment 2 and rewrites its seal of segment 1. The tombstones of the blobs in
	// segment 2 are no longer needed.
	must(t, st.Tidy(ctx))
	if s := st.Stats(); s.SegmentRemoved != 1 || s.Segments != 2 {
		t.Fatalf("%+v", s)
	}

	crashed := mem.CrashClone(vfs.Survival{Percent: 100})
	must(t, st.Close())
	for range 2 { // open first with the index file, then without it
		st, err = Open("/v", tinyOptions(crashed))
		must(t, err)
		check(t, st, 1, 100)
		_, err = st.Stat(testID(2))
		wantKind(t, err, errs.BlobMissing)
		must(t, st.Close())
		must(t, crashed.Remove("/v/"+indexName))
		must(t, crashed.Remove("/v/"+cleanName))
	}
}
