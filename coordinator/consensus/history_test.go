package consensus

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"minikv/coordinator/meta"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// TestDivergedHistoriesAreDetected lets two of three coordinators commit writes while the third is
// down. One of the two is then restored from an older copy, and continues with the third while the
// coordinator that has the writes is down. The cases vary the terms and the lengths of the two
// histories. When the last coordinator returns, it must keep its entries and report them in Status,
// and the other two must keep their own acknowledged writes.
func TestDivergedHistoriesAreDetected(t *testing.T) {
	for _, how := range []struct {
		elections, before, after int
		killed                   bool
		// compacted compacts the log of the coordinator that has the lost writes, and snapshot compacts
		// the logs of the other two.
		compacted, snapshot bool
	}{
		{elections: 1, before: 20, after: 5},
		{elections: 1, before: 5, after: 20},
		{elections: 1, before: 1, after: 1, killed: true},
		{elections: 1, before: 20, after: 5, compacted: true, snapshot: true},
		{elections: 1, before: 5, after: 20, killed: true, compacted: true, snapshot: true},
		{elections: 0, before: 1, after: 1, killed: true},
		{elections: 0, before: 2, after: 5},
		{elections: 0, before: 5, after: 20, snapshot: true},
		{elections: 0, before: 20, after: 5, killed: true, snapshot: true},
		{elections: 3, before: 5, after: 5},
		{elections: 3, before: 1, after: 1, killed: true},
	} {
		t.Run(fmt.Sprintf("%+v", how), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := &group{nodes: map[raft.ServerID]*Node{}, trans: map[raft.ServerID]*raft.InmemTransport{}}
				direct := func(tr *raft.InmemTransport) raft.Transport { return tr }
				disks := []*vfs.Mem{vfs.NewMem(), vfs.NewMem(), vfs.NewMem()}
				all := make([]*Node, len(disks))
				for i, disk := range disks {
					all[i] = g.openOn(t, disk, i == 0, direct)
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
				for range how.elections {
					g.stop(t, all[0])
					g.stop(t, all[2])
					all[0], all[2] = g.openOn(t, disks[0], false, direct), g.openOn(t, disks[2], false, direct)
					g.leader(t)
				}
				for i := range how.before {
					createBucket(t, g.leader(t), fmt.Sprintf("lost-%d", i))
				}
				awaitApplied(t, all[0], g.leader(t).Applied())
				if how.compacted {
					compact(t, all[0])
				}
				time.Sleep(time.Minute)
				last := all[0].Applied()
				if how.killed {
					disks[0] = disks[0].CrashClone(vfs.Survival{})
				}
				g.stop(t, all[0])
				g.stop(t, all[2])

				second, third := g.openOn(t, disks[1], false, direct), g.openOn(t, copied, false, direct)
				for i := range how.after {
					createBucket(t, g.leader(t), fmt.Sprintf("new-%d", i))
				}
				if how.snapshot {
					compact(t, second)
					compact(t, third)
				}
				awaitApplied(t, second, g.leader(t).Applied())
				awaitApplied(t, third, g.leader(t).Applied())
				t.Logf("%d entries of terms to %d, then %d of terms to %d", last, all[0].Status().Term, second.Applied(), second.Status().Term)

				first := g.openOn(t, disks[0], false, direct)
				time.Sleep(time.Minute)
				if st := first.Status(); st.KeptFrom == 0 || st.LastIndex < last {
					t.Errorf("nobody says that acknowledged writes were lost: %+v", st)
				}
				next := g.leader(t)
				createBucket(t, next, "one-more")
				for _, n := range []*Node{second, third} {
					awaitApplied(t, n, next.Applied())
					for i := range how.after {
						if !bucketExists(t, n, fmt.Sprintf("new-%d", i)) {
							t.Errorf("new-%d was acknowledged, and is gone", i)
						}
					}
					if bucketExists(t, n, "lost-0") || n.Status().KeptFrom > 0 {
						t.Errorf("two histories were mixed: %+v", n.Status())
					}
				}
			})
		})
	}
}

func bucketExists(t *testing.T, n *Node, name string) bool {
	t.Helper()
	a, err := n.Peek(&metapb.Query{Asker: &metapb.Asker{Level: meta.Level},
		Q: &metapb.Query_GetBucket{GetBucket: &metapb.GetBucketQuery{Name: name}}})
	return err == nil && len(a.GetBucket().GetId()) > 0
}

// TestTruncatedTermsLeaveTheHistory simulates a leader that began a term without followers, and
// whose entry was then replaced by one of an earlier term. The history must not claim that the log
// lacks the replacing entry.
func TestTruncatedTermsLeaveTheHistory(t *testing.T) {
	fs := vfs.NewMem()
	s, err := openLog(logOpts(fs, func(err error) { t.Errorf("fatal: %v", err) }))
	must(t, err)
	store := func(index, term uint64, kind raft.LogType) {
		t.Helper()
		must(t, s.StoreLog(&raft.Log{Index: index, Term: term, Type: kind, AppendedAt: time.Unix(int64(term), 0)}))
	}
	store(1, 2, raft.LogNoop)
	store(2, 3, raft.LogNoop)
	must(t, s.DeleteRange(2, 2))
	store(2, 2, raft.LogCommand)
	store(3, 4, raft.LogNoop)
	for range 2 {
		h := s.history.Load()
		if first := h.firstMissing(2, 2); first != 0 {
			t.Errorf("entry %d is said to be missing", first)
		}
		if first := h.firstMissing(4, 2); first != 3 {
			t.Errorf("entry 3 is of another term, and %d is said to be missing", first)
		}
		must(t, s.Close())
		s, err = openLog(logOpts(fs, func(err error) { t.Errorf("fatal: %v", err) }))
		must(t, err)
	}
	must(t, s.Close())
}
