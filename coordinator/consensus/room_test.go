package consensus

import (
	"bytes"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"minikv/internal/storage/space"
	"minikv/internal/vfs"
)

// behindNode opens a node that has an older state than leaderWithSnapshot, and a snapshot of it.
func behindNode(t *testing.T, fs vfs.FS) *Node {
	n := openNode(t, testOptions(t, fs, testDir))
	awaitReady(t, n)
	foundCluster(t, n)
	must(t, n.Snapshot(t.Context()))
	return n
}

func storeSnapshot(t *testing.T, n *Node, m *raft.SnapshotMeta, stream []byte) (id string) {
	k, err := n.snaps.Create(1, m.Index, m.Term, m.Configuration, m.ConfigurationIndex, nil)
	must(t, err)
	_, err = k.Write(stream)
	must(t, err)
	must(t, k.Close())
	return k.ID()
}

func restoreSnapshot(t *testing.T, n *Node, id string) error {
	_, r, err := n.snaps.Open(id)
	must(t, err)
	return n.fsm.Restore(r)
}

// powerCutsDuring returns what a power cut would leave after each change that f makes.
func powerCutsDuring(mem *vfs.Mem, fs *vfs.Inject, f func()) (cuts []*vfs.Mem) {
	var mu sync.Mutex
	var all []*vfs.Mem
	fs.SetHooks(vfs.Hooks{After: func(op vfs.Op, _ error) {
		mu.Lock()
		defer mu.Unlock()
		if op.Kind.Changes() {
			all = append(all, mem.CrashClone(vfs.Survival{}), mem.CrashClone(vfs.Survival{Percent: 50, Torn: true, Seed: uint64(op.N)}))
		}
	}})
	f()
	fs.SetHooks(vfs.Hooks{})
	mu.Lock()
	defer mu.Unlock()
	return all
}

func hashAfterStart(t *testing.T, fs vfs.FS) [32]byte {
	must(t, RemoveLeftovers(fs, testDir))
	n, err := Open(testOptions(t, fs, testDir))
	must(t, err)
	defer func() { must(t, n.Close()) }()
	require.Empty(t, partialCopies(fs, testDir))
	return hash(t, n)
}

func leaveFree(t *testing.T, mem *vfs.Mem, bytes int64) {
	u, err := mem.GetDiskUsage(testDir)
	must(t, err)
	mem.SetCapacity(int64(u.UsedBytes) + bytes)
}

func TestPowerCutsDuringAnInstallLeaveOneWholeState(t *testing.T) {
	_, m, stream, after := leaderWithSnapshot(t)
	mem := vfs.NewMem()
	fs := vfs.NewInject(mem, vfs.Hooks{})
	n := behindNode(t, fs)
	before := hash(t, n)
	var id string
	for _, cut := range powerCutsDuring(mem, fs, func() { id = storeSnapshot(t, n, m, stream) }) {
		require.Contains(t, [][32]byte{before, after}, hashAfterStart(t, cut))
	}
	for _, cut := range powerCutsDuring(mem, fs, func() { must(t, restoreSnapshot(t, n, id)) }) {
		require.Equal(t, after, hashAfterStart(t, cut))
	}
	require.Len(t, pathsIn(fs, n.snaps.dir), 1, "no snapshot keeps the old tables")
}

func TestPowerCutsWhileAFullDiskIsCleared(t *testing.T) {
	_, m, stream, after := leaderWithSnapshot(t)
	mem := vfs.NewMem()
	n := behindNode(t, mem)
	storeSnapshot(t, n, m, stream)
	must(t, readTar(mem, n.state.path(2), bytes.NewReader(stream)))
	must(t, n.Close())
	leaveFree(t, mem, 0)
	fs := vfs.NewInject(mem, vfs.Hooks{})
	for _, cut := range powerCutsDuring(mem, fs, func() { must(t, RemoveLeftovers(fs, testDir)) }) {
		leaveFree(t, cut, 2<<20)
		require.Equal(t, after, hashAfterStart(t, cut))
	}
	require.Empty(t, pathsIn(fs, n.state.dir))
}

func TestDamagedSnapshotDisplacesNothingOnAFullDisk(t *testing.T) {
	_, m, stream, _ := leaderWithSnapshot(t)
	mem := vfs.NewMem()
	n := behindNode(t, mem)
	id := storeSnapshot(t, n, m, stream)
	must(t, n.Close())
	for _, name := range pathsIn(mem, n.snaps.database(id)) {
		if isTable(name) {
			must(t, mem.Remove(name))
		}
	}
	leaveFree(t, mem, 0)
	must(t, RemoveLeftovers(mem, testDir))
	require.Len(t, pathsIn(mem, n.state.dir), 2)
	require.Len(t, pathsIn(mem, n.snaps.dir), 2)
}

func TestFailedRestoreLeavesNoCopy(t *testing.T) {
	_, m, stream, _ := leaderWithSnapshot(t)
	fs := vfs.NewInject(vfs.NewMem(), vfs.Hooks{})
	n := behindNode(t, fs)
	before, own := hash(t, n), n.newestSnapshot()
	id := storeSnapshot(t, n, m, stream)
	fs.SetHooks(vfs.Hooks{Before: func(op vfs.Op) vfs.Fault {
		if op.Kind == vfs.OpWrite && strings.Contains(op.Path, currentName) {
			return vfs.Fault{Err: syscall.ENOSPC}
		}
		return vfs.Fault{}
	}})
	require.Error(t, restoreSnapshot(t, n, id))
	require.Empty(t, partialCopies(fs, testDir))
	must(t, n.admitSnapshot(&raft.InstallSnapshotRequest{Size: m.Size}))
	require.Equal(t, own, n.newestSnapshot())
	require.Equal(t, before, hash(t, n))
}

func TestSnapshotIsAwaitedUntilItIsRestored(t *testing.T) {
	_, m, stream, _ := leaderWithSnapshot(t)
	n := behindNode(t, vfs.NewMem())
	require.False(t, n.AwaitsSnapshot())
	require.Error(t, n.admitSnapshot(&raft.InstallSnapshotRequest{LastLogIndex: m.Index, Size: 1 << 50}))
	require.True(t, n.AwaitsSnapshot())
	must(t, n.admitSnapshot(&raft.InstallSnapshotRequest{LastLogIndex: m.Index, Size: m.Size}))
	id := storeSnapshot(t, n, m, stream)
	_, refused := n.SnapshotSizes()
	require.Zero(t, refused)
	require.True(t, n.AwaitsSnapshot())
	must(t, restoreSnapshot(t, n, id))
	require.False(t, n.AwaitsSnapshot())
}

func TestRebuildWithoutRoomChangesNothing(t *testing.T) {
	mem := vfs.NewMem()
	n := behindNode(t, mem)
	leaveFree(t, mem, 0)
	require.ErrorAs(t, n.renewState(t.Context()), new(space.NoRoom))
	require.Empty(t, partialCopies(mem, testDir))
	mem.SetCapacity(0)
	must(t, n.renewState(t.Context()))
}

// The disk fills up after the check for room, at each step in turn.
func TestRestoreNeitherHangsNorPanicsIfTheDiskFillsUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, stream, _ := leaderWithSnapshot(t)
		err := errors.New("not tried")
		for from := int64(1); err != nil; from++ {
			var steps atomic.Int64
			fs := vfs.NewInject(vfs.NewMem(), vfs.Hooks{Before: func(op vfs.Op) vfs.Fault {
				if (op.Kind == vfs.OpWrite || op.Kind == vfs.OpCreate) && steps.Add(1) >= from {
					return vfs.Fault{Err: syscall.ENOSPC}
				}
				return vfs.Fault{}
			}})
			if _, err = Restore(fs, testDir, bytes.NewReader(stream), smallKV, nil); err != nil {
				require.ErrorContains(t, err, "no space", "from operation %d", from)
				require.Empty(t, pathsIn(fs, "/"))
			}
		}
	})
}
