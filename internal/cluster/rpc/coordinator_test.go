package rpc

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/testutil/testenv"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// trio is a set of three fake coordinators. leads is the index of the leader, or -1 if there is
// none.
type trio struct {
	leads atomic.Int64
	terms [3]atomic.Uint64
	nodes [3]*memCoordinator
	addrs [3]string
	// hints controls whether followers report the leader's address.
	hints bool
}

func newTrio(t *testing.T) *trio {
	t.Helper()
	return newTrioWith(t, serve)
}

func newTrioWith(t *testing.T, serve func(testing.TB, ServerConfig, func(*Server)) string) *trio {
	t.Helper()
	c := &trio{hints: true}
	for i := range c.nodes {
		m := &memCoordinator{}
		notLeading := func() error {
			if c.leads.Load() != int64(i) {
				return errs.E("test", errs.NotLeader, "%d does not lead", i)
			}
			return nil
		}
		m.propose = func(context.Context, *metapb.Command) (*metapb.Result, error) {
			return &metapb.Result{Index: uint64(i)}, notLeading()
		}
		m.read = func(context.Context, *metapb.Query) (*metapb.Answer, error) {
			return &metapb.Answer{Index: uint64(i)}, notLeading()
		}
		m.status = func() *coordpb.StatusReply {
			return &coordpb.StatusReply{Ready: notLeading() == nil, Term: c.terms[i].Load()}
		}
		m.leader = func() string {
			if l := c.leads.Load(); c.hints && l >= 0 {
				return c.addrs[l]
			}
			return ""
		}
		c.nodes[i] = m
		c.addrs[i] = serve(t, ServerConfig{Security: node(t, nil, "c", coordinator)}, func(s *Server) { RegisterCoordinator(s, m.local()) })
	}
	return c
}

func (c *trio) client(t *testing.T, addrs ...string) *CoordinatorClient {
	t.Helper()
	if addrs == nil {
		addrs = c.addrs[:]
	}
	client := NewCoordinatorClient(newPool(t, node(t, nil, "g1", gateway|volume|coordinator)), CoordinatorConfig{AttemptMax: time.Minute}, addrs...)
	// No live coordinator times out, even on a busy machine.
	client.finder.times = findTimes{time.Minute, time.Minute, time.Minute, time.Minute, time.Minute, time.Minute}
	return client
}

func TestTheLeaderIsFound(t *testing.T) {
	c := newTrio(t)
	client := c.client(t)
	ctx := context.Background()
	for _, hints := range []bool{true, false} {
		c.hints = hints
		for _, leads := range []int{2, 0, 1, 1, 2} {
			c.leads.Store(int64(leads))
			r, err := client.Propose(ctx, &metapb.Command{})
			require.NoError(t, err)
			require.Equal(t, uint64(leads), r.Index)
			a, err := client.Read(ctx, &metapb.Query{})
			require.NoError(t, err)
			require.Equal(t, uint64(leads), a.Index)
		}
	}
}

func TestNoLeader(t *testing.T) {
	c := newTrio(t)
	c.leads.Store(-1)
	client := c.client(t)
	_, err := client.Propose(context.Background(), &metapb.Command{})
	require.True(t, errs.Is(err, errs.NotLeader), "%v", err)
	_, err = client.Read(context.Background(), &metapb.Query{})
	require.True(t, errs.Is(err, errs.NotLeader), "%v", err)
}

func TestCallsFailWhenNoCoordinatorResponds(t *testing.T) {
	c := newTrio(t)
	dead := testenv.RefusingAddress(t)
	for _, addrs := range [][]string{{dead}, {dead, dead}} {
		client := c.client(t, addrs...)
		_, err := client.Propose(context.Background(), &metapb.Command{})
		require.True(t, errs.Is(err, errs.NotProposed), "%v", err)
		_, err = client.Read(context.Background(), &metapb.Query{})
		require.True(t, errs.Is(err, errs.Unavailable), "%v", err)
	}
}

// An old leader in a minority partition still claims leadership, so the client must compare terms.
func TestLeaderWithHigherTermIsPicked(t *testing.T) {
	answers := make(chan foundStatus, 3)
	answers <- foundStatus{"old", &coordpb.StatusReply{Ready: true, Term: 4}, nil}
	answers <- foundStatus{"other", &coordpb.StatusReply{Term: 5}, nil}
	answers <- foundStatus{"new", &coordpb.StatusReply{Ready: true, Term: 5}, nil}
	leader, _, err := defaultFindTimes.pick(answers, make([]string, 3), map[string]uint64{})
	require.NoError(t, err)
	require.Equal(t, "new", leader)
}

// If the connection breaks or the attempt times out after a proposal has arrived, the client must
// not send the proposal again (I3).
func TestALostAnswerIsIndeterminate(t *testing.T) {
	for name, lost := range map[string]struct {
		attemptMax time.Duration // timeout of one attempt
		end        func(ctx context.Context, conns *connCutter)
	}{
		"broken": {time.Minute, func(ctx context.Context, conns *connCutter) { conns.cut(); <-ctx.Done() }},
		"late":   {300 * time.Millisecond, func(ctx context.Context, _ *connCutter) { <-ctx.Done() }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				conns, network := &connCutter{}, memNetwork{}
				m := &memCoordinator{}
				var proposed atomic.Int64
				m.propose = func(ctx context.Context, _ *metapb.Command) (*metapb.Result, error) {
					proposed.Add(1)
					lost.end(ctx, conns)
					return nil, ctx.Err()
				}
				addr := network.serve(t, ServerConfig{Security: node(t, nil, "c", coordinator)}, func(s *Server) { RegisterCoordinator(s, m.local()) })
				p := network.pool(t)
				conns.wrap(p)
				client := NewCoordinatorClient(p, CoordinatorConfig{AttemptMax: lost.attemptMax}, addr, addr, addr)
				_, err := client.Propose(context.Background(), &metapb.Command{})
				require.Equal(t, errs.IndeterminateResult, errs.KindOf(err), "%v", err)
				time.Sleep(time.Hour)
				require.EqualValues(t, 1, proposed.Load())
			})
		})
	}
}

// A frozen coordinator, whose kernel still accepts connections, delays reads and proposals only
// briefly.
func TestFrozenCoordinatorDelaysCallsBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memNetwork{}
		c := newTrioWith(t, network.serve)
		c.leads.Store(1)
		silent, frozen := network.listen()
		defer silent.Close()
		go func() {
			for err := error(nil); err == nil; {
				_, err = silent.Accept()
			}
		}()
		client := NewCoordinatorClient(network.pool(t), CoordinatorConfig{AttemptMax: time.Second}, frozen, c.addrs[1], c.addrs[2])
		client.finder.hint("", frozen) // the frozen coordinator is the cached leader

		began := time.Now()
		_, err := client.Read(context.Background(), &metapb.Query{})
		require.NoError(t, err)
		require.Less(t, time.Since(began), 2*time.Second)

		began = time.Now()
		_, err = client.Propose(context.Background(), &metapb.Command{})
		require.NoError(t, err)
		require.Less(t, time.Since(began), 500*time.Millisecond)
	})
}

// proposalErrorKinds maps the error kinds with which a coordinator may fail a proposal to the kinds
// that the client returns. Only a few of them guarantee that nothing was proposed.
var proposalErrorKinds = map[errs.Kind]errs.Kind{
	errs.NotLeader: errs.NotLeader, errs.NotProposed: errs.NotProposed, errs.StorageFull: errs.StorageFull,
	errs.Invalid: errs.Invalid, errs.LimitExceeded: errs.LimitExceeded, errs.Unsupported: errs.Outdated, errs.Outdated: errs.Outdated,
	errs.IndeterminateResult: errs.IndeterminateResult,
	// The handler has the caller's deadline, and may report the timeout first.
	errs.Timeout:     errs.IndeterminateResult,
	errs.Canceled:    errs.IndeterminateResult,
	errs.Unavailable: errs.IndeterminateResult,
	errs.Other:       errs.IndeterminateResult, // from a handler that panicked
	errs.Conflict:    errs.IndeterminateResult, // no real coordinator returns this kind
}

// An error that does not rule out that the command was proposed becomes errs.IndeterminateResult.
func TestAmbiguousProposalErrorsAreIndeterminate(t *testing.T) {
	for kind, want := range proposalErrorKinds {
		t.Run(kind.String(), func(t *testing.T) {
			m := &memCoordinator{}
			m.propose = func(context.Context, *metapb.Command) (*metapb.Result, error) { return nil, errs.E("test", kind, "no") }
			// asked records whether the server looked up the leader, which needs the coordinator's whole
			// status.
			var asked atomic.Bool
			m.leader = func() string { asked.Store(true); return "" }
			addr := serve(t, ServerConfig{Security: node(t, nil, "c", coordinator)}, func(s *Server) { RegisterCoordinator(s, m.local()) })
			client := NewCoordinatorClient(newPool(t, node(t, nil, "g1", gateway)), CoordinatorConfig{AttemptMax: time.Minute}, addr)
			_, err := client.Propose(t.Context(), &metapb.Command{})
			require.Error(t, err)
			require.Equal(t, want, errs.KindOf(err), "%v", err)
			require.Equal(t, kind == errs.NotLeader, asked.Load())
		})
	}
}

func TestIdempotentCallsAreRepeatedOnce(t *testing.T) {
	conns := &connCutter{}
	v := newMemVolume()
	addr := serve(t, ServerConfig{Security: node(t, nil, "v", volume)}, func(s *Server) { RegisterVolumes(s, v.local()) })
	p := newPool(t, node(t, nil, "g1", gateway))
	conns.wrap(p)
	c, err := NewVolumeClient(p, addr, "", VolumeRef{})
	require.NoError(t, err)
	n := 0
	v.before = func(ctx context.Context) error {
		if n++; n%2 == 1 {
			conns.cut()
			<-ctx.Done()
		}
		return ctx.Err()
	}
	_, err = c.Prepare(context.Background(), blobID(1), object.Epochs{}, [][]byte{{1, 2}})
	require.NoError(t, err)
	dst := make([]byte, 2)
	_, err = c.ReadAt(context.Background(), blobID(1), dst, 0)
	require.NoError(t, err)
	require.Equal(t, []byte{1, 2}, dst)
	require.NoError(t, c.Commit(context.Background(), blobID(1)))
	require.Equal(t, 6, n)

	broken := callStatus{kind: errs.Unavailable}
	require.True(t, shouldRetry(context.Background(), methodRead, io.EOF, broken))
	require.False(t, shouldRetry(context.Background(), methodPropose, io.EOF, broken))
	require.False(t, shouldRetry(context.Background(), methodRead, io.EOF, callStatus{kind: errs.Unavailable, ran: true}))
}

// The circuit breaker opens for a peer that refuses connections, and closes when the peer is back.
func TestCircuitOpensForFailingPeerAndRecovers(t *testing.T) {
	v := newMemVolume()
	addr := serve(t, ServerConfig{Security: node(t, nil, "v", volume)}, func(s *Server) { RegisterVolumes(s, v.local()) })
	p := newPool(t, node(t, nil, "g1", gateway))
	var back atomic.Bool
	dial := p.dial
	p.dial = func(ctx context.Context, addr string) (net.Conn, error) {
		if !back.Load() {
			return nil, syscall.ECONNREFUSED
		}
		return dial(ctx, addr)
	}
	c, err := NewVolumeClient(p, addr, "", VolumeRef{})
	require.NoError(t, err)
	now := time.Unix(0, 0)
	c.Peer().circuit.now = func() time.Time { return now }
	for range circuitFailures {
		_, err := c.Stats(context.Background())
		require.True(t, errs.Is(err, errs.Unavailable), "%v", err)
	}
	require.True(t, c.Peer().Open())
	back.Store(true)
	_, err = c.Stats(context.Background())
	require.ErrorContains(t, err, "not responded recently")
	require.Eventually(t, func() bool { // gRPC reconnects after its own backoff
		now = now.Add(circuitMax)
		_, err := c.Stats(context.Background())
		return err == nil
	}, time.Minute, 10*time.Millisecond)
	require.False(t, c.Peer().Open())
}

func TestCoordinatorMembershipAndStatusCalls(t *testing.T) {
	c := newTrio(t)
	client := c.client(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	states, err := client.RunStates(ctx, []object.RunBase{{1}, {2}})
	require.NoError(t, err)
	require.Len(t, states.States, 2)
	h, err := client.Heartbeat(ctx, &coordpb.HeartbeatRequest{})
	require.NoError(t, err)
	require.EqualValues(t, 9, h.Epoch)
	j, err := client.Join(ctx, &coordpb.JoinRequest{})
	require.NoError(t, err)
	require.Equal(t, "c", j.Cluster)
	n, err := client.Nodes(ctx)
	require.NoError(t, err)
	require.Equal(t, "g1", n.Nodes[0].Node)
	require.NoError(t, client.Confirm(ctx, c.addrs[1], "incarnation", 4))
	s, err := client.StatusOf(ctx, c.addrs[2])
	require.NoError(t, err)
	require.Equal(t, c.addrs[0], s.LeaderAddress)
}

// A handler's panic is returned as an internal error, and the server keeps serving.
func TestHandlerPanicFailsOnlyItsCall(t *testing.T) {
	m := &memCoordinator{}
	m.read = func(context.Context, *metapb.Query) (*metapb.Answer, error) { panic("oh") }
	addr := serve(t, ServerConfig{Security: node(t, nil, "c", coordinator)}, func(s *Server) { RegisterCoordinator(s, m.local()) })
	client := NewCoordinatorClient(newPool(t, node(t, nil, "g1", gateway)), CoordinatorConfig{AttemptMax: time.Minute}, addr)
	_, err := client.Read(context.Background(), &metapb.Query{})
	require.True(t, errs.Is(err, errs.Other), "%v", err)
	_, err = client.Propose(context.Background(), &metapb.Command{})
	require.NoError(t, err)
}

// A handler gets a deadline even if the caller sends none (R2).
func TestHandlersHaveDeadlines(t *testing.T) {
	m := &memCoordinator{}
	var left time.Duration
	m.read = func(ctx context.Context, _ *metapb.Query) (*metapb.Answer, error) {
		d, _ := ctx.Deadline()
		left = time.Until(d)
		return &metapb.Answer{}, nil
	}
	g := newCountingServer(t, nil)
	g.co.read = m.read
	conn := rawClient{cfg: node(t, nil, "g", gateway), proof: callProof{}}.dial(t, g.addr)
	require.NoError(t, conn.Invoke(context.Background(), methodRead, &metapb.Query{}, &metapb.Answer{}))
	require.Positive(t, left)
	require.LessOrEqual(t, left, rules[methodRead].timeout)
}

// Stop cancels the context of a handler that is still running when Stop's context ends.
func TestStopIsBounded(t *testing.T) {
	entered := make(chan struct{})
	m := &memCoordinator{}
	m.read = func(ctx context.Context, _ *metapb.Query) (*metapb.Answer, error) {
		close(entered)
		<-ctx.Done()
		return nil, ctx.Err()
	}
	s, err := NewServer(ServerConfig{Security: node(t, nil, "c", coordinator)})
	require.NoError(t, err)
	RegisterCoordinator(s, m.local())
	l := listen(t)
	done := make(chan error, 1)
	go func() { done <- s.Serve(l) }()
	client := NewCoordinatorClient(newPool(t, node(t, nil, "g1", gateway)), CoordinatorConfig{AttemptMax: time.Minute}, l.Addr().String())
	read := make(chan error, 1)
	go func() { _, err := client.Read(context.Background(), &metapb.Query{}); read <- err }()
	<-entered
	ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	require.NoError(t, s.Stop(ctx))
	require.NoError(t, <-done)
	require.Error(t, <-read)
}

// A client that is configured with one coordinator discovers the others, and finds a leader among
// them.
func TestMembersAreLearned(t *testing.T) {
	c := newTrio(t)
	for _, m := range c.nodes {
		status := m.status
		m.status = func() *coordpb.StatusReply {
			s := status()
			for _, a := range c.addrs {
				s.Servers = append(s.Servers, &coordpb.Server{Address: a})
			}
			return s
		}
	}
	client := c.client(t, c.addrs[0], c.addrs[0])
	_, err := client.Read(context.Background(), &metapb.Query{})
	require.NoError(t, err)
	require.Subset(t, client.Addresses(), c.addrs[:])
	client = c.client(t, c.addrs[0], c.addrs[0])
	c.leads.Store(2) // the client can learn this only from a follower's hint
	client.finder.hint("", c.addrs[0])
	a, err := client.Read(context.Background(), &metapb.Query{})
	require.NoError(t, err)
	require.EqualValues(t, 2, a.Index)
}

// A listing page of 1,000 keys with several KiB of metadata each fits into a response.
func TestLargeAnswers(t *testing.T) {
	m := &memCoordinator{}
	entries := make([]*metapb.ListEntry, 1000)
	for i := range entries {
		entries[i] = &metapb.ListEntry{Key: string(randomKey(1024)), Row: randomBytes(8 << 10)}
	}
	page := &metapb.Answer{A: &metapb.Answer_ListObjects{ListObjects: &metapb.ListObjectsAnswer{Entries: entries}}}
	m.read = func(context.Context, *metapb.Query) (*metapb.Answer, error) { return page, nil }
	addr := serve(t, ServerConfig{Security: node(t, nil, "c", coordinator)}, func(s *Server) { RegisterCoordinator(s, m.local()) })
	client := NewCoordinatorClient(newPool(t, node(t, nil, "g1", gateway)), CoordinatorConfig{AttemptMax: time.Minute}, addr)
	a, err := client.Read(context.Background(), &metapb.Query{})
	require.NoError(t, err)
	require.True(t, proto.Equal(page, a))
}

func randomKey(n int) []byte {
	b := randomBytes(n)
	for i := range b {
		b[i] = 'a' + b[i]%26
	}
	return b
}

// The client is configured with one follower and one dead address, and still finds the leader.
func TestUnconfiguredLeaderIsFound(t *testing.T) {
	c := newTrio(t)
	client := c.client(t, c.addrs[0], testenv.RefusingAddress(t))
	for _, leads := range []int{2, 1, 0, 2} {
		c.leads.Store(int64(leads))
		a, err := client.Read(t.Context(), &metapb.Query{})
		require.NoError(t, err)
		require.Equal(t, uint64(leads), a.Index)
	}
}
