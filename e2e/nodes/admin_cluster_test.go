package nodes

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/internal/ops"
)

// bystander returns the node that is neither the leader nor the target of the test's requests.
func (x *adminSuite) bystander(t *testing.T) *inproc.Node {
	t.Helper()
	return only(t, filter(x.cluster.Nodes, func(n *inproc.Node) bool { return n != x.leader && n != x.node }))
}

// voters returns the names of the members that vote.
func voters(a *ops.RaftMembers) []string {
	return pluck(filter(a.Members, func(m ops.RaftMember) bool { return m.Voter }), func(m ops.RaftMember) string { return m.Node })
}

// nodes drains and removes the volumes of a node, and returns them to service.
func (x *adminSuite) nodes(t *testing.T) {
	n := x.bystander(t)
	q := &ops.NodeRequest{Node: n.Name}
	volumes := func(a *ops.NodeListAnswer) []ops.NodeVolume {
		return filter(a.Volumes, func(v ops.NodeVolume) bool { return v.Node == n.Name })
	}
	requireState := func(a *ops.NodeListAnswer, state string) {
		t.Helper()
		require.Equal(t, []string{state, state}, pluck(volumes(a), func(v ops.NodeVolume) string { return v.State }))
	}
	empty := func(a *ops.NodeListAnswer) bool {
		return !slices.ContainsFunc(volumes(a), func(v ops.NodeVolume) bool { return v.Shards > 0 })
	}

	do(t, x.site, ops.RebalancePause, nil)
	requireState(do(t, x.site, ops.NodeDrain, q), "draining")
	require.Equal(t, "paused", do(t, x.site, ops.RebalanceStatus, nil).State)
	requireRefused(t, x.site, ops.NodeRemove, q, "shards")
	do(t, x.site, ops.RebalanceResume, nil)
	await(t, x.site, ops.NodeList, nil, empty)
	x.awaitMoves(t)

	removed := do(t, x.site, ops.NodeRemove, q)
	requireState(removed, "removed")
	require.Nil(t, removed.Lost)
	requireAllSizes(t, x.s3, "before")
	requireState(do(t, x.site, ops.NodeAdd, q), "in")

	// The four other volumes keep their default weight, which is their capacity, so each of these two
	// gets a quarter of the total.
	weight := 2 * volumes(removed)[0].Capacity
	for _, v := range volumes(do(t, x.site, ops.NodeWeight, &ops.NodeWeightRequest{Node: n.Name, Weight: &weight})) {
		require.InDelta(t, 0.25, v.Weight, 0.001)
	}
}

func (x *adminSuite) raft(t *testing.T) {
	n := x.bystander(t)
	require.ElementsMatch(t, []string{x.leader.Name, x.node.Name}, voters(do(t, x.site, ops.RaftRemove, &ops.RaftRemoveRequest{Member: n.Name})))
	require.NoError(t, n.Stop())
	require.NoError(t, n.Open())
	require.Len(t, do(t, x.site, ops.RaftList, nil).Members, 2, "a restart does not undo the removal")
	do(t, x.site, ops.RaftAdd, &ops.RaftAddRequest{Address: n.Host.Address(inproc.RPCPort)})
	await(t, x.site, ops.RaftList, nil, func(a *ops.RaftMembers) bool { return slices.Contains(voters(a), n.Name) })

	require.Equal(t, n.Name, do(t, x.site, ops.RaftTransfer, &ops.RaftTransferRequest{Member: n.Name}).Leader)
	await(t, x.site, ops.Status, nil, func(st *ops.StatusAnswer) bool { return st.Leader == n.Name })
}

func (x *adminSuite) clock(t *testing.T) {
	const jump = 10 * time.Minute // signatures tolerate a skew of 15 minutes
	for _, n := range x.cluster.Nodes {
		n.ClockOffset.Store(int64(jump))
	}
	before := do(t, x.site, ops.ClockShow, nil)
	require.Greater(t, before.Leader.Sub(before.Trusted), jump/2)
	requireRefused(t, x.site, ops.ClockAccept, &ops.ClockAcceptRequest{}, "moves the trusted time forward")
	do(t, x.site, ops.ClockAccept, &ops.ClockAcceptRequest{Yes: true})
	require.WithinRange(t, do(t, x.site, ops.ClockShow, nil).Trusted, before.Leader.Truncate(time.Second), before.Leader.Add(jump))
}
