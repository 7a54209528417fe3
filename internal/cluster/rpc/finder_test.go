package rpc

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/proto/metapb"
)

// patientClient returns a client whose attempts do not time out during a test, and which takes
// addrs[0] for the leader.
func (c *trio) patientClient(t *testing.T, addrs ...string) *CoordinatorClient {
	client := NewCoordinatorClient(newPool(t, node(t, nil, "g1", gateway)), CoordinatorConfig{AttemptMax: time.Minute}, addrs...)
	client.finder.times.max, client.finder.times.stragglers = time.Minute, time.Minute // no live coordinator times out, even on a busy machine
	client.finder.hint("", addrs[0])
	return client
}

// The client abandons a frozen leader, which accepts connections but never responds, once another
// coordinator is the leader.
func TestAReplacedLeaderIsNotWaitedFor(t *testing.T) {
	c := newTrio(t)
	c.leads.Store(1)
	frozen := listen(t)
	defer frozen.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, ask := range []func(*CoordinatorClient) error{
		func(client *CoordinatorClient) error { _, err := client.Read(ctx, &metapb.Query{}); return err },
		func(client *CoordinatorClient) error { _, err := client.Propose(ctx, &metapb.Command{}); return err },
	} {
		client := c.patientClient(t, frozen.Addr().String(), c.addrs[1], c.addrs[2])
		require.NoError(t, ask(client))
		addr, err := client.finder.leader(ctx)
		require.NoError(t, err)
		require.Equal(t, c.addrs[1], addr)
	}
}

// The client keeps waiting for a slow leader that still claims leadership, even if it knows that
// leader under two addresses.
func TestASlowLeaderIsWaitedFor(t *testing.T) {
	c := newTrio(t)
	c.leads.Store(1)
	m := c.nodes[1]
	m.read = func(ctx context.Context, _ *metapb.Query) (*metapb.Answer, error) {
		select {
		case <-time.After(defaultFindTimes.probeAfter + 3*defaultFindTimes.probeEvery):
			return &metapb.Answer{}, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	alias := serve(t, ServerConfig{Security: node(t, nil, "c", coordinator)}, func(s *Server) { RegisterCoordinator(s, m.local()) })
	client := c.patientClient(t, c.addrs[1], alias, c.addrs[2])
	client.finder.times.grace = time.Minute
	_, err := client.Read(t.Context(), &metapb.Query{})
	require.NoError(t, err)
	addr, err := client.finder.leader(t.Context())
	require.NoError(t, err)
	require.Equal(t, c.addrs[1], addr)
}

// The client may abandon a leader only for a coordinator that claims leadership itself, in a higher
// term if both do.
func TestFindRoundDetectsDeposedLeader(t *testing.T) {
	for _, x := range []struct {
		what   string
		leader string
		ready  map[string]uint64
		want   bool
	}{
		{"another one leads", "b", map[string]uint64{"b": 2}, true},
		{"another one of a later term", "b", map[string]uint64{"a": 1, "b": 2}, true},
		{"both are one", "b", map[string]uint64{"a": 2, "b": 2}, false},
		{"nobody else", "a", map[string]uint64{"a": 2}, false},
		{"nobody", "", map[string]uint64{}, false},
		{"somebody says so of another one", "b", map[string]uint64{}, false},
	} {
		r := &findRound{leader: x.leader, leaderTerms: x.ready}
		require.Equal(t, x.want, r.deposed("a"), x.what)
	}
}
