package consensus

import (
	"os"
	"strings"
	"testing"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// compactedStore returns the files of a closed node with two snapshots, whose log begins after the
// older snapshot. It also returns the snapshots' IDs and the hash of the state.
func compactedStore(t testing.TB) (fs *vfs.Mem, ids []string, h [32]byte) {
	t.Helper()
	fs, _, _, _ = leaderWithSnapshot(t)
	n := openNode(t, testOptions(t, fs, testDir))
	awaitReady(t, n)
	c := n.raft.ReloadableConfig()
	c.TrailingLogs = 1
	must(t, n.raft.ReloadConfig(c))
	createBucket(t, n, "another")
	must(t, n.Snapshot(t.Context()))
	ids, err := n.snaps.ids()
	must(t, err)
	h = hash(t, n)
	must(t, n.Close())
	return fs, ids, h
}

// TestDamagedSnapshotsAreQuarantined checks that a start quarantines a damaged snapshot if the log
// can replace it. If no usable snapshot connects to the log, the start is refused and changes
// nothing (C4).
func TestDamagedSnapshotsAreQuarantined(t *testing.T) {
	fs, meta, _, h := leaderWithSnapshot(t)
	modifyFile(t, fs, fs.PathJoin(testDir, snapshotDir, meta.ID, snapshotMeta), func(b []byte) { b[20] ^= 1 })
	n := openNode(t, testOptions(t, fs, testDir))
	awaitReady(t, n)
	if _, err := fs.Stat(fs.PathJoin(testDir, snapshotDir, meta.ID+badSuffix)); err != nil || hash(t, n) != h {
		t.Fatalf("the snapshot was not kept, or the state differs: %v", err)
	}

	fs, ids, _ := compactedStore(t)
	must(t, fs.RemoveAll(fs.PathJoin(testDir, stateDir)))
	for _, id := range ids {
		modifyFile(t, fs, fs.PathJoin(testDir, snapshotDir, id, snapshotMeta), func(b []byte) { b[20] ^= 1 })
	}
	for range 2 {
		if _, err := Open(testOptions(t, fs, testDir)); !errs.Is(err, errs.Corrupt) {
			t.Fatalf("it started without a state: %v", err)
		}
		for _, id := range ids {
			if _, err := fs.Stat(fs.PathJoin(testDir, snapshotDir, id)); err != nil {
				t.Fatalf("a refused start has moved the snapshot: %v", err)
			}
		}
	}
}

// TestUnreadableSnapshotIsNotQuarantined checks that a permission error fails the start, but does
// not count as damage to the snapshot.
func TestUnreadableSnapshotIsNotQuarantined(t *testing.T) {
	for _, name := range []string{snapshotMeta, "*.sst"} {
		fs, ids, h := compactedStore(t)
		must(t, fs.RemoveAll(fs.PathJoin(testDir, stateDir)))
		path := fs.PathJoin(testDir, snapshotDir, ids[0])
		refused := vfs.OnPath(name, vfs.Kinds(vfs.OpOpen))
		inject := vfs.NewInject(fs, vfs.Hooks{Before: func(op vfs.Op) vfs.Fault {
			if strings.HasPrefix(op.Path, path) && refused(op) {
				return vfs.Fault{Err: os.ErrPermission}
			}
			return vfs.Fault{}
		}})
		if _, err := Open(testOptions(t, inject, testDir)); err == nil || !strings.Contains(err.Error(), "permission denied") {
			t.Fatalf("%s: %v", name, err)
		}
		n := openNode(t, testOptions(t, fs, testDir))
		awaitReady(t, n)
		if hash(t, n) != h {
			t.Fatalf("%s: the state differs", name)
		}
	}
}

// TestIntactSnapshotsLeaveQuarantine checks that a start uses intact snapshots that were
// quarantined needlessly, both with and without a live database.
func TestIntactSnapshotsLeaveQuarantine(t *testing.T) {
	for _, lost := range []string{"nothing", stateDir} {
		fs, ids, h := compactedStore(t)
		for _, id := range ids {
			from := fs.PathJoin(testDir, snapshotDir, id)
			must(t, fs.Rename(from, from+badSuffix))
		}
		must(t, fs.RemoveAll(fs.PathJoin(testDir, lost)))
		n := openNode(t, testOptions(t, fs, testDir))
		awaitReady(t, n)
		if hash(t, n) != h {
			t.Fatalf("without %s: the state differs", lost)
		}
	}
}
