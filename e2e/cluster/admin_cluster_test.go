//go:build !e2e

package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/site"
	"minikv/internal/ops"
)

// bystander returns the node that is neither the leader nor the target of the test's requests.
func (x *adminSuite) bystander(t *testing.T) *inproc.Node {
	t.Helper()
	return site.Only(t, site.Filter(x.cluster.Nodes, func(n *inproc.Node) bool { return n != x.leader && n != x.Node }))
}

// voters returns the names of the members that vote.
func voters(a *ops.RaftMembers) []string {
	return site.Pluck(site.Filter(a.Members, func(m ops.RaftMember) bool { return m.Voter }), func(m ops.RaftMember) string { return m.Node })
}

// nodes drains and removes the volumes of a node, and returns them to service.
func (x *adminSuite) nodes(t *testing.T) {
	n := x.bystander(t)
	q := &ops.NodeRequest{Node: n.Name}
	volumes := func(a *ops.NodeListAnswer) []ops.NodeVolume {
		return site.Filter(a.Volumes, func(v ops.NodeVolume) bool { return v.Node == n.Name })
	}
	requireState := func(a *ops.NodeListAnswer, state string) {
		t.Helper()
		require.Equal(t, []string{state, state}, site.Pluck(volumes(a), func(v ops.NodeVolume) string { return v.State }))
	}
	empty := func(a *ops.NodeListAnswer) bool {
		return !slices.ContainsFunc(volumes(a), func(v ops.NodeVolume) bool { return v.Shards > 0 })
	}

	site.Do(t, x.Site, ops.RebalancePause, nil)
	requireState(site.Do(t, x.Site, ops.NodeDrain, q), "draining")
	require.Equal(t, "paused", site.Do(t, x.Site, ops.RebalanceStatus, nil).State)
	site.RequireRefused(t, x.Site, ops.NodeRemove, q, "shards")
	site.Do(t, x.Site, ops.RebalanceResume, nil)
	site.Await(t, x.Site, ops.NodeList, nil, empty)
	x.AwaitMoves(t)

	removed := site.Do(t, x.Site, ops.NodeRemove, q)
	requireState(removed, "removed")
	require.Nil(t, removed.Lost)
	site.RequireAllSizes(t, x.S3, "before")
	requireState(site.Do(t, x.Site, ops.NodeAdd, q), "in")

	// The four other volumes keep their default weight, which is their capacity, so each of these two
	// gets a quarter of the total.
	weight := 2 * volumes(removed)[0].Capacity
	for _, v := range volumes(site.Do(t, x.Site, ops.NodeWeight, &ops.NodeWeightRequest{Node: n.Name, Weight: &weight})) {
		require.InDelta(t, 0.25, v.Weight, 0.001)
	}
}

func (x *adminSuite) raft(t *testing.T) {
	n := x.bystander(t)
	require.ElementsMatch(t, []string{x.leader.Name, x.Node.Name}, voters(site.Do(t, x.Site, ops.RaftRemove, &ops.RaftRemoveRequest{Member: n.Name})))
	require.NoError(t, n.Stop())
	require.NoError(t, n.Open())
	require.Len(t, site.Do(t, x.Site, ops.RaftList, nil).Members, 2, "a restart does not undo the removal")
	site.Do(t, x.Site, ops.RaftAccept, nil)
	require.Equal(t, 2, site.Do(t, x.Site, ops.Status, nil).Redundancy.VotersWanted)
	site.Do(t, x.Site, ops.RaftAdd, &ops.RaftAddRequest{Address: n.Host.Address(inproc.RPCPort)})
	site.Await(t, x.Site, ops.RaftList, nil, func(a *ops.RaftMembers) bool { return slices.Contains(voters(a), n.Name) })

	require.Equal(t, n.Name, site.Do(t, x.Site, ops.RaftTransfer, &ops.RaftTransferRequest{Member: n.Name}).Leader)
	site.Await(t, x.Site, ops.Status, nil, func(st *ops.StatusAnswer) bool { return st.Leader == n.Name })
}

func (x *adminSuite) clock(t *testing.T) {
	const jump = 10 * time.Minute // signatures tolerate a skew of 15 minutes
	for _, n := range x.cluster.Nodes {
		n.ClockOffset.Store(int64(jump))
	}
	before := site.Do(t, x.Site, ops.ClockShow, nil)
	require.Greater(t, before.Leader.Sub(before.Trusted), jump/2)
	site.RequireRefused(t, x.Site, ops.ClockAccept, &ops.ClockAcceptRequest{}, "moves the trusted time forward")
	site.Do(t, x.Site, ops.ClockAccept, &ops.ClockAcceptRequest{Yes: true})
	require.WithinRange(t, site.Do(t, x.Site, ops.ClockShow, nil).Trusted, before.Leader.Truncate(time.Second), before.Leader.Add(jump))
}
