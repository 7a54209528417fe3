package consensus

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// TestCommittedEntriesLostByOthersAreKept lets two of three coordinators commit writes while the
// third is down. One of the two is then restored from an older copy, and continues with the third.
// When the coordinator that has the writes returns, it must keep them and report them in Status,
// whether it was stopped or killed.
func TestCommittedEntriesLostByOthersAreKept(t *testing.T) {
	for name, how := range map[string]struct{ killed, snapshot bool }{
		"stopped": {}, "killed": {killed: true}, "with a snapshot": {snapshot: true}, "with a snapshot, killed": {true, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				direct := func(tr *raft.InmemTransport) raft.Transport { return tr }
				g := &group{nodes: map[raft.ServerID]*Node{}, trans: map[raft.ServerID]*raft.InmemTransport{}}
				var disks []*vfs.Mem
				var all []*Node
				for i := range 3 {
					disks = append(disks, vfs.NewMem())
					all = append(all, g.openOn(t, disks[i], i == 0, direct))
					if i == 0 {
						awaitReady(t, all[0])
						foundCluster(t, all[0])
						continue
					}
					must(t, all[0].raft.AddVoter(all[i].ID(), raft.ServerAddress(all[i].ID()), 0, 10*time.Second).Error())
				}
				for _, n := range all {
					awaitApplied(t, n, all[0].Applied())
				}
				copied := disks[2].CrashClone(vfs.Survival{Percent: 100})
				g.stop(t, all[1])
				for i := range 9 {
					createBucket(t, all[0], fmt.Sprintf("bucket-%d", i))
				}
				// After the compaction, this node's log no longer reaches back to the end of the other nodes'
				// logs.
				if how.snapshot {
					compact(t, all[0])
				}
				last := all[0].Applied()
				kept := disks[0].CrashClone(vfs.Survival{})
				g.stop(t, all[0])
				if !how.killed {
					kept = disks[0]
				}
				g.stop(t, all[2])

				second, third := g.openOn(t, disks[1], false, direct), g.openOn(t, copied, false, direct)
				next := g.leader(t)
				createBucket(t, next, "another")
				first := g.openOn(t, kept, false, direct)
				for late := time.Now().Add(time.Minute); first.Status().KeptFrom == 0; time.Sleep(time.Millisecond) {
					if time.Now().After(late) {
						t.Fatal("nobody says that acknowledged writes were lost")
					}
				}
				for i := range 20 {
					createBucket(t, next, fmt.Sprintf("still-another-%d", i))
				}
				awaitApplied(t, second, next.Applied())
				awaitApplied(t, third, next.Applied())
				time.Sleep(time.Minute)
				if st := first.Status(); st.KeptFrom == 0 || st.KeptFrom > last || st.LastIndex < last {
					t.Errorf("entries to %d were acknowledged; what is kept begins at %d and ends at %d", last, st.KeptFrom, st.LastIndex)
				}
				if _, err := first.snaps.Create(1, 1<<20, 1<<10, raft.Configuration{}, 1, nil); err == nil {
					t.Error("a snapshot of the leader would replace it")
				}

				g.stop(t, first)
				compact(t, next)
				first = g.openOn(t, kept, false, direct)
				time.Sleep(time.Minute)
				if st := first.Status(); st.KeptFrom == 0 || st.LastIndex < last {
					t.Errorf("after a start the leader's snapshot has replaced it: %+v", st)
				}
			})
		})
	}
}

// compact takes a snapshot that leaves only one trailing entry in the log.
func compact(t *testing.T, n *Node) {
	t.Helper()
	c := n.raft.ReloadableConfig()
	c.TrailingLogs = 1
	must(t, n.raft.ReloadConfig(c))
	must(t, n.Snapshot(t.Context()))
}

// TestCommittedEntriesAfterASnapshotAreKept checks that a follower keeps its whole log, which
// begins right after a snapshot, if a new leader lacks those entries. Conflicting entries from a
// deposed leader must not be reported as a loss.
func TestCommittedEntriesAfterASnapshotAreKept(t *testing.T) {
	_, meta, stream, _ := leaderWithSnapshot(t)
	synctest.Test(t, func(t *testing.T) {
		p := openScriptedFollower(t, vfs.NewMem())
		term, last := meta.Term+5, meta.Index+3
		if !p.sendSnapshot("a", term, meta, stream) {
			t.Fatal("the snapshot was refused")
		}
		tr, head := p.leader("a")
		m := &raft.AppendEntriesRequest{
			RPCHeader: head, Term: term, PrevLogEntry: meta.Index, PrevLogTerm: meta.Term, LeaderCommitIndex: last,
		}
		for i := meta.Index + 1; i <= last; i++ {
			m.Entries = append(m.Entries, &raft.Log{Index: i, Term: term, Type: raft.LogCommand, Data: []byte{fieldEntryLevel << 3, 1}})
		}
		must(t, tr.AppendEntries("", "voter", m, new(raft.AppendEntriesResponse)))
		awaitApplied(t, p.Node, last)

		if p.sendEntries("b", meta.Term+1, meta.Index-2, meta.Term, last, meta.Term+1, 0) || p.Status().KeptFrom != 0 {
			t.Fatalf("a leader that was replaced is heard: %+v", p.Status())
		}
		if p.sendEntries("b", term+1, meta.Index, meta.Term, last, term+1, 0) || p.Status().KeptFrom != meta.Index+1 {
			t.Fatalf("entries %d to %d are gone: %+v", meta.Index+1, last, p.Status())
		}
	})
}

// TestFailedCompactionIsNotReportedAsLostWrites makes the snapshot directory unreadable during a
// compaction. DeleteRange must fail without setting KeptFrom.
func TestFailedCompactionIsNotReportedAsLostWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewInject(vfs.NewMem(), vfs.Hooks{})
		n := openNode(t, testOptions(t, fs, testDir))
		awaitReady(t, n)
		foundCluster(t, n)
		createBucket(t, n, "bucket")
		must(t, n.Snapshot(t.Context()))
		first, err := n.log.FirstIndex()
		must(t, err)
		onList := func(op vfs.Op) bool { return op.Kind == vfs.OpStat }
		fs.SetHooks(vfs.Hooks{Before: vfs.FailFrom(1, onList, errs.E("test", errs.Other, "too many open files"))})
		err = n.log.DeleteRange(first, n.Applied())
		fs.SetHooks(vfs.Hooks{})
		if kept := n.Status().KeptFrom; err == nil || kept != 0 {
			t.Errorf("entries from %d on are said to be lost: %v", kept, err)
		}
		must(t, n.log.DeleteRange(first, first))
	})
}

// TestSavingDecidedIndexOnFullDiskIsNotFatal checks that an idle coordinator survives a full disk,
// and saves its applied index once there is space again.
func TestSavingDecidedIndexOnFullDiskIsNotFatal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewInject(vfs.NewMem(), vfs.Hooks{})
		g := &group{nodes: map[raft.ServerID]*Node{}, trans: map[raft.ServerID]*raft.InmemTransport{}}
		n := g.openOn(t, fs, true, func(tr *raft.InmemTransport) raft.Transport { return tr })
		awaitReady(t, n)
		foundCluster(t, n)
		time.Sleep(time.Minute)
		meta := func(op vfs.Op) bool { return op.Kind == vfs.OpWrite && strings.HasSuffix(op.Path, walMetaName+".tmp") }
		fs.SetHooks(vfs.Hooks{Before: vfs.FailFrom(1, meta, syscall.ENOSPC)})
		createBucket(t, n, "bucket")
		time.Sleep(time.Minute)
		must(t, n.failure())
		fs.SetHooks(vfs.Hooks{})
		time.Sleep(time.Minute)
		if at, err := n.log.loadDecided(); err != nil || at != n.Applied() {
			t.Errorf("noted %d of %d: %v", at, n.Applied(), err)
		}
	})
}
