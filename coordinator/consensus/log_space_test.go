package consensus

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/storage/space"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

const logTestDisk = 64 << 20

func limitedMem() *vfs.Mem {
	mem := vfs.NewMem()
	mem.SetCapacity(logTestDisk)
	return mem
}

func usedBytes(mem *vfs.Mem) int64 {
	usage, _ := mem.GetDiskUsage("/") // it never fails
	return int64(usage.UsedBytes)
}

// awaitSpare waits in simulated time until the first segment and the spare are filled.
func awaitSpare() {
	time.Sleep(3 * firstFillAfter)
	synctest.Wait()
}

func proposeUntilRefused(t *testing.T, n *Node, b *metapb.BucketRef) {
	for range 5000 {
		_, err := n.Propose(t.Context(), putCommand(b, strings.Repeat("k", 1000)))
		if err != nil {
			require.Equal(t, errs.NotProposed, errs.KindOf(err), err)
			require.True(t, space.IsFreeing(err), "gateways answer SlowDown")
			return
		}
	}
	t.Fatal("the log is never full")
}

func TestFullLogRefusesCommandsAndKeepsServingReads(t *testing.T) {
	for name, c := range map[string]struct {
		fill      func(*vfs.Mem)
		usesSpare bool
	}{
		"a neighbor":        {func(m *vfs.Mem) { m.SetNeighbor(logTestDisk) }, true},
		"a quota":           {func(m *vfs.Mem) { m.SetQuota(usedBytes(m)) }, true},
		"an exceeded quota": {func(m *vfs.Mem) { m.SetQuota(1) }, false},
		"a snapshot":        {func(m *vfs.Mem) { m.TakeSnapshot(); m.SetNeighbor(logTestDisk) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := limitedMem()
				var reports atomic.Int64
				o := testOptions(t, mem, testDir)
				o.KV.MemTableBytes = 8 << 20 // so that the log is full first
				o.OnNoSpace = func() { reports.Add(1) }
				n := openNode(t, o)
				awaitReady(t, n)
				foundCluster(t, n)
				createBucket(t, n, "bucket")
				b := bucketOf(t, n)
				awaitSpare()
				term := n.Status().Term

				c.fill(mem)
				proposeUntilRefused(t, n, b)
				require.Equal(t, c.usesSpare, n.Status().LogBytes > uint64(o.SegmentBytes)*3/2)
				require.NotZero(t, reports.Load())
				_, err := n.Read(t.Context(), &metapb.Query{Q: &metapb.Query_Stats{Stats: &metapb.StatsQuery{}}})
				require.NoError(t, err)
				require.Equal(t, term, n.Status().Term)
				if c.usesSpare {
					open := &metapb.Command_OpenSession{OpenSession: &metapb.OpenSession{Id: make([]byte, 16)}}
					mustApply(t, n, &metapb.Command{Op: open})
				}

				mem.SetNeighbor(0)
				mem.SetQuota(0)
				mustApply(t, n, putCommand(b, strings.Repeat("k", 1000)))
				want := hash(t, n)
				must(t, n.Close())
				n = openNode(t, o)
				awaitReady(t, n)
				require.Equal(t, want, hash(t, n))
			})
		})
	}
}

func TestLogUsesTheSpaceThatItsOwnerFrees(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := limitedMem()
		o := logOpts(mem, func(err error) { t.Errorf("fatal: %v", err) })
		o.onNoSpace = func() { mem.SetNeighbor(0) }
		s, err := openLog(o)
		must(t, err)
		mem.SetNeighbor(logTestDisk)
		appendEntries(t, s, 1, 200)
		must(t, s.Close())
	})
}

func TestEntryBeyondTheEndOfItsSegmentSecuresItsSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := limitedMem()
		s := openTestLog(t, mem)
		awaitSpare()
		mem.SetNeighbor(logTestDisk)
		large := &raft.Log{Index: 1, Term: 1, Data: make([]byte, 100<<10)}
		require.ErrorIs(t, s.StoreLog(large), errLogFull)
		mem.SetNeighbor(0)
		must(t, s.StoreLog(large))
	})
}

// The space that is secured must be what raft-wal writes, also in a tail from an earlier process.
func TestLogKnowsTheEndOfItsTail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		for next := uint64(1); next < 200; next += 7 {
			s := openTestLog(t, mem)
			appendEntries(t, s, next, next+4)
			must(t, s.StoreLogs([]*raft.Log{entry(next + 5), entry(next + 6)}))
			synctest.Wait()
			tail := s.filer.tailSpace()
			scan, err := readSegment(mem, mem.PathJoin(testLogDir, tail.name), s.meta.doc.Segments[len(s.meta.doc.Segments)-1].BaseIndex)
			must(t, err)
			require.EqualValues(t, max(scan.end, walFileHeader), tail.used)
			require.Equal(t, scan.whole, tail.entries)
			must(t, s.Close())
		}
	})
}

func TestAppendsThatRaftCannotTakeBackAreNotRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := limitedMem()
		s := openTestLog(t, mem)
		appendEntries(t, s, 1, 3)
		must(t, s.DeleteRange(3, 3))
		awaitSpare()
		mem.TakeSnapshot()
		mem.SetNeighbor(logTestDisk)
		command := []*raft.Log{entry(3)}
		require.NoError(t, s.secureEntries(command), "the log was just truncated")

		mem.SetNeighbor(0)
		appendEntries(t, s, 3, 3)
		mem.SetNeighbor(logTestDisk)
		time.Sleep(trialAge)
		require.ErrorIs(t, s.secureEntries(command), errLogFull)
		require.NoError(t, s.secureEntries([]*raft.Log{{Index: 4, Type: raft.LogConfiguration}}))
	})
}

func TestFollowerWithAFullLogCatchesUpOnceItHasRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, nodes := threeVoters(t)
		leader, mem := nodes[0], limitedMem()
		follower := g.openOn(t, mem, false, func(tr *raft.InmemTransport) raft.Transport { return tr })
		must(t, leader.Admit(string(follower.ID()), string(follower.ID())))
		createBucket(t, leader, "bucket")
		b := bucketOf(t, leader)
		awaitApplied(t, follower, leader.Applied())
		awaitSpare()

		mem.SetNeighbor(logTestDisk)
		for range 400 {
			mustApply(t, leader, putCommand(b, strings.Repeat("k", 1000)))
		}
		time.Sleep(time.Minute)
		require.Less(t, follower.Applied(), leader.Applied())

		mem.SetNeighbor(0)
		awaitApplied(t, follower, leader.Applied())
		require.Equal(t, hash(t, leader), hash(t, follower))
	})
}

func TestShrinkWithoutRoomDropsTheOlderSnapshotFirst(t *testing.T) {
	mem := limitedMem()
	fs := vfs.NewInject(mem, vfs.Hooks{})
	n := behindNode(t, fs)
	createBucket(t, n, "second")
	must(t, n.Snapshot(t.Context()))
	createBucket(t, n, "third")

	var atFirstTable atomic.Int64
	fs.SetHooks(vfs.Hooks{Before: func(op vfs.Op) vfs.Fault {
		if op.Kind == vfs.OpWrite && strings.HasSuffix(op.Path, ".sst") {
			atFirstTable.CompareAndSwap(0, int64(len(pathsIn(mem, n.snaps.dir))))
		}
		return vfs.Fault{}
	}})
	leaveFree(t, mem, 60<<10)
	must(t, n.Shrink(t.Context()))
	require.EqualValues(t, 1, atFirstTable.Load())
}
