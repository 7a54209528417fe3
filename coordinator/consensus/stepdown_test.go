package consensus

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// blockedTransferTransport is a transport whose TimeoutNow requests block until released is closed,
// and then fail.
type blockedTransferTransport struct {
	*raft.InmemTransport
	released chan struct{}
}

func (h blockedTransferTransport) TimeoutNow(raft.ServerID, raft.ServerAddress, *raft.TimeoutNowRequest, *raft.TimeoutNowResponse) error {
	<-h.released
	return errors.New("released")
}

// TestStepDownIgnoresVotersKnownToBeDown checks that StepDown returns nil if all other voters are
// marked as down, even though the transfer only times out. On a machine that was suspended, the
// transfer's timeout and the lease expire together. If a voter is up, StepDown must return the
// error.
func TestStepDownIgnoresVotersKnownToBeDown(t *testing.T) {
	for _, gone := range []int{1, 2} {
		synctest.Test(t, func(t *testing.T) {
			_, leader, others := groupWithBlockedTransfer(t, func(err error) { t.Errorf("fatal: %v", err) })
			for _, n := range others[:gone] {
				leader.logFilter.setDown(n.ID(), true)
			}
			if err := leader.StepDown(); (err == nil) != (gone == 2) {
				t.Fatalf("%d of 2 voters are gone: %v", gone, err)
			}
		})
	}
}

// groupWithBlockedTransfer starts a group of three voters, whose leader's TimeoutNow requests
// block. fatal is the leader's Options.Fatal.
func groupWithBlockedTransfer(t *testing.T, fatal func(error)) (g *group, leader *Node, others []*Node) {
	t.Helper()
	g = newGroup()
	released := make(chan struct{})
	o := testOptions(t, vfs.NewMem(), testDir)
	o.Confirmer, o.ElectionTimeout, o.Fatal = g, groupTimeout, fatal
	o.Transport = func(id raft.ServerID) (raft.Transport, error) {
		_, tr := raft.NewInmemTransport(raft.ServerAddress(id))
		g.trans[id] = tr
		return blockedTransferTransport{tr, released}, nil
	}
	leader = openNode(t, o)
	g.nodes[leader.ID()] = leader
	awaitReady(t, leader)
	foundCluster(t, leader)
	for range 2 {
		n := g.open(t, false)
		others = append(others, n)
		must(t, leader.Admit(string(n.ID()), string(n.ID())))
		awaitApplied(t, n, leader.Status().AppliedIndex)
		must(t, leader.Promote(Member{ID: string(n.ID()), Address: string(n.ID())}))
	}
	t.Cleanup(func() { close(released) }) // runs before the nodes are closed
	return g, leader, others
}

// TestLeaderWithStuckTransferFails checks that a coordinator fails if it is elected while Raft
// still considers one of its earlier transfers to be in progress, and that transfer never ends.
// Such a leader refuses every entry, and its heartbeats keep the other voters from taking over.
func TestLeaderWithStuckTransferFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failed := make(chan error, 1)
		g, stuck, _ := groupWithBlockedTransfer(t, func(err error) { failed <- err })
		wantKind(t, errs.Unavailable, stuck.TransferTo(""))

		g.trans[stuck.ID()].DisconnectAll()
		for changed := stuck.Changed(); stuck.Leads(); changed = stuck.Changed() {
			<-changed
		}
		next := g.leader(t)
		for _, tr := range g.trans {
			g.trans[stuck.ID()].Connect(tr.LocalAddr(), tr)
		}
		createBucket(t, next, "written-by-the-next-leader")
		awaitApplied(t, stuck, next.Status().AppliedIndex)
		must(t, next.TransferTo(string(stuck.ID())))

		elected := time.Now()
		select {
		case err := <-failed:
			if took := time.Since(elected); took < 25*time.Second || !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
				t.Fatalf("failed after %v: %v", took, err)
			}
		case <-time.After(time.Minute):
			t.Fatal("the leader refuses every entry, but has not failed")
		}
		g.stop(t, stuck) // a server ends its process
		createBucket(t, g.leader(t), "written-after-the-failure")
	})
}
