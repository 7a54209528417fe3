package rpc

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"minikv/internal/certs"
	"minikv/internal/cluster/rpc/secure"
	"minikv/internal/errs"
	"minikv/proto/metapb"
	"minikv/proto/rpcpb"
)

// onReusedStream reports whether a handler's call arrived on a stream of Calls.Run.
func onReusedStream(ctx context.Context) bool {
	method, _ := grpc.Method(ctx)
	return method == methodCalls
}

// streamRig is a coordinator, and a client that is connected to it.
type streamRig struct {
	server *Server
	client *CoordinatorClient
	peer   *Peer
	cutter connCutter
}

func newStreamRig(t *testing.T, without secure.Features, co LocalCoordinator, roles certs.Roles) *streamRig {
	t.Helper()
	r := &streamRig{}
	addr := serve(t, ServerConfig{Security: node(t, nil, "c1", coordinator), omitFeatures: without}, func(s *Server) {
		r.server = s
		RegisterCoordinator(s, co)
	})
	pool := newPool(t, node(t, nil, "caller", roles))
	r.cutter.wrap(pool)
	r.client = NewCoordinatorClient(pool, CoordinatorConfig{AttemptMax: time.Minute}, addr)
	_, err := r.client.StatusOf(t.Context(), addr)
	require.NoError(t, err)
	r.peer, err = r.client.peer(addr)
	require.NoError(t, err)
	return r
}

func (r *streamRig) propose(ctx context.Context, sequence uint64) error {
	_, err := r.client.proposeAlone(ctx, &metapb.Command{Session: []byte("s"), Sequence: sequence})
	return err
}

// Each call on a stream has its own headers and deadline (R2), and failures keep their kind (R3).
func TestCallsReuseAStream(t *testing.T) {
	type seen struct {
		stream  grpc.ServerTransportStream
		headers []string
		left    time.Duration
	}
	calls := make(chan seen, 1)
	co := &memCoordinator{propose: func(ctx context.Context, c *metapb.Command) (*metapb.Result, error) {
		end, _ := ctx.Deadline()
		calls <- seen{grpc.ServerTransportStreamFromContext(ctx), metadata.ValueFromIncomingContext(ctx, "x"), time.Until(end)}
		if c.Sequence == 0 {
			return nil, errs.E("test", errs.StorageFull, "no room")
		}
		return &metapb.Result{Index: 1}, nil
	}}
	r := newStreamRig(t, 0, co.local(), gateway)
	streams := map[grpc.ServerTransportStream]bool{}
	for range 10 {
		ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(t.Context(), "x", "1"), 30*time.Second)
		require.NoError(t, r.propose(ctx, 1))
		cancel()
		first := <-calls
		require.Equal(t, []string{"1"}, first.headers)
		require.LessOrEqual(t, first.left, 30*time.Second)

		require.NoError(t, r.propose(t.Context(), 2))
		second := <-calls
		require.Empty(t, second.headers)
		require.Greater(t, second.left, 30*time.Second)
		streams[first.stream], streams[second.stream] = true, true
	}
	require.Less(t, len(streams), 10)
	err := r.propose(t.Context(), 0)
	require.True(t, errs.Is(err, errs.StorageFull), "%v", err)
	<-calls
	require.NoError(t, r.propose(t.Context(), 3))
}

// Permission to open a reused stream does not include permission to call any method on it (R1).
func TestEveryCallOnAStreamIsGuarded(t *testing.T) {
	g := newCountingServer(t, nil)
	for _, role := range []certs.Role{certs.Gateway, certs.Coordinator, certs.Volume} {
		conn := rawClient{cfg: node(t, nil, "r", certs.RolesOf(role)), proof: callProof{}}.dial(t, g.addr)
		for _, m := range append(g.methods, "/no.such.Service/Method", "") {
			ss, err := conn.NewStream(t.Context(), &callsStreamDesc, methodCalls, grpc.ForceCodecV2(codec{}))
			require.NoError(t, err)
			before := g.ran()
			code := sendAndGetCode(ss, &outCall{method: m, timeout: time.Minute, request: requestFor(m)})
			if rules[m].streamed && rules[m].roles.Has(role) {
				require.Equal(t, before+1, g.ran(), "%s as %s: %s", m, role, code)
				continue
			}
			require.Equal(t, codes.PermissionDenied, code, "%s as %s", m, role)
			require.Equal(t, before, g.ran(), "%s as %s", m, role)
		}
	}
}

// If a server retires its streams while requests arrive, each request still runs exactly once and
// succeeds (I3).
func TestRetiredStreamsLoseAndRepeatNothing(t *testing.T) {
	const callers, each = 4, 100
	var ran [callers * each]atomic.Int32
	co := &memCoordinator{propose: func(_ context.Context, c *metapb.Command) (*metapb.Result, error) {
		ran[c.Sequence].Add(1)
		return &metapb.Result{Index: 1}, nil
	}}
	r := newStreamRig(t, 0, co.local(), gateway)
	var wg sync.WaitGroup
	for caller := range uint64(callers) {
		wg.Go(func() {
			for i := range uint64(each) {
				if i == each/4 {
					r.server.beginStop() // from now on, every stream is retired as soon as it is idle
				}
				assert.NoError(t, r.propose(t.Context(), caller*each+i))
			}
		})
	}
	wg.Wait()
	for i := range ran {
		require.EqualValues(t, 1, ran[i].Load(), "command %d", i)
	}
}

// A proposal that was sent is never sent again, and its handler does not outlive its caller (I3).
func TestProposalOnBrokenStreamIsIndeterminate(t *testing.T) {
	for _, how := range []string{"the connection breaks", "the caller gives up"} {
		t.Run(how, func(t *testing.T) {
			running, ended := make(chan bool, 2), make(chan struct{}, 2)
			co := &memCoordinator{propose: func(ctx context.Context, _ *metapb.Command) (*metapb.Result, error) {
				running <- onReusedStream(ctx)
				<-ctx.Done()
				ended <- struct{}{}
				return nil, ctx.Err()
			}}
			r := newStreamRig(t, 0, co.local(), gateway)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			result := make(chan error)
			go func() { result <- r.propose(ctx, 1) }()
			require.True(t, <-running)
			if how == "the connection breaks" {
				r.cutter.cut()
			} else {
				cancel()
			}
			err := <-result
			require.True(t, errs.Is(err, errs.IndeterminateResult), "%v", err)
			<-ended
			require.EqualValues(t, 1, co.proposed.Load())
		})
	}
}

// An idle stream to a server that has stopped does not make a proposal's outcome unknown.
func TestProposalToStoppedServerIsNotProposed(t *testing.T) {
	co := &memCoordinator{}
	r := newStreamRig(t, 0, co.local(), gateway)
	require.NoError(t, r.propose(t.Context(), 1))
	state := r.peer.conn.GetState()
	require.NoError(t, r.server.Stop(t.Context()))
	require.True(t, r.peer.conn.WaitForStateChange(t.Context(), state))
	err := r.propose(t.Context(), 2)
	require.True(t, errs.Is(err, errs.NotProposed), "%v", err)
}

// A peer without Calls.Run gets ordinary calls, even if an earlier connection announced support for
// it.
func TestPeerWithoutCallStreamsGetsOrdinaryCalls(t *testing.T) {
	co := &memCoordinator{propose: func(ctx context.Context, _ *metapb.Command) (*metapb.Result, error) {
		assert.False(t, onReusedStream(ctx))
		return &metapb.Result{Index: 1}, nil
	}}
	r := newStreamRig(t, secure.FeatureCallStreams, co.local(), gateway)
	require.NoError(t, r.propose(t.Context(), 1))
	r.peer.features.Store(uint32(secure.FeatureCallStreams))
	require.NoError(t, r.propose(t.Context(), 2))
	require.EqualValues(t, 2, co.proposed.Load())
}

// FuzzCall compares the hand-written parser with the generated one, and with the encoder.
func FuzzCall(f *testing.F) {
	seed, err := (&outCall{method: methodRead, timeout: time.Second, headers: metadata.Pairs("a", "1", "a", "2"), request: &metapb.Command{Sequence: 1}}).marshal()
	require.NoError(f, err)
	f.Add(seed.Materialize())
	f.Add([]byte{0x1a, 0x01, 'a', 0x22, 0x7f})
	f.Fuzz(func(t *testing.T, b []byte) {
		var got inCall
		var want rpcpb.Call
		if got.unmarshal(mem.BufferSlice{mem.SliceBuffer(b)}) != nil || proto.Unmarshal(b, &want) != nil {
			return
		}
		require.Equal(t, want.Method, got.method)
		require.EqualValues(t, min(want.TimeoutNs, uint64(streamTimeout)), got.timeout)
		require.Equal(t, string(want.Request), string(got.request))
		var headers metadata.MD
		for i := 0; i+1 < len(want.Headers); i += 2 {
			headers = metadata.Join(headers, metadata.MD{string(want.Headers[i]): {string(want.Headers[i+1])}})
		}
		require.Equal(t, headers, got.headers)
	})
}
