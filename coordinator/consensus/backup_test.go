package consensus

import (
	"bytes"
	"io"
	"testing"

	"minikv/internal/vfs"
)

// TestRestoredGroupAppliesItsFirstCommands restores a backup whose recorded snapshot index is above
// its applied index. That happens because some Raft entries never reach the state machine. The
// restored log continues after the applied index, and its first entries must not be skipped as
// already applied.
func TestRestoredGroupAppliesItsFirstCommands(t *testing.T) {
	o := testOptions(t, vfs.NewMem(), testDir)
	n := openNode(t, o)
	awaitReady(t, n)
	foundCluster(t, n)
	for range 3 { // each term begins with entries that bypass the state machine
		must(t, n.Close())
		n = openNode(t, o)
		awaitReady(t, n)
	}
	must(t, n.Snapshot(t.Context()))
	if at := n.newestSnapshot(); at <= n.Applied() {
		t.Fatalf("the snapshot is at %d, the state machine at %d", at, n.Applied())
	}
	var stream bytes.Buffer
	must(t, n.Backup(t.Context(), func(_ Checkpointed, tar io.Reader) error {
		_, err := stream.ReadFrom(tar)
		return err
	}))

	r := testOptions(t, vfs.NewMem(), testDir)
	if _, err := Restore(r.FS, testDir, &stream, smallKV, nil); err != nil {
		t.Fatal(err)
	}
	restored := openNode(t, r)
	awaitReady(t, restored)
	for _, name := range []string{"one", "two", "three"} {
		createBucket(t, restored, name)
	}
}
