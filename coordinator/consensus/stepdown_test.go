package consensus

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"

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
	t.Parallel() // the test mostly waits
	for _, gone := range []int{1, 2} {
		const attempts = 20 // retries, because a leader that stalls too long loses leadership
		for i := 0; ; i++ {
			leader, others := leaderWithBlockedTransfer(t)
			for _, n := range others[:gone] {
				leader.logFilter.setDown(n.ID(), true)
			}
			err := leader.StepDown()
			if i < attempts && !leader.Leads() {
				continue
			}
			if (err == nil) != (gone == 2) {
				t.Fatalf("%d of 2 voters are gone: %v", gone, err)
			}
			break
		}
	}
}

// leaderWithBlockedTransfer starts a group of three voters, whose leader's TimeoutNow requests
// block.
func leaderWithBlockedTransfer(t *testing.T) (leader *Node, others []*Node) {
	t.Helper()
	g := newGroup()
	released := make(chan struct{})
	o := testOptions(t, vfs.NewMem(), testDir)
	o.Confirmer, o.ElectionTimeout = g, groupTimeout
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
	return leader, others
}
