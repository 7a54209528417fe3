package rpc

import (
	"context"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/testutil/testenv"
	"minikv/proto/coordpb"
)

// Two nodes have swapped IP addresses. Once the host name resolves correctly, the client must
// reconnect, although its connection to the wrong node still works.
func TestClientReconnectsWhenHostNameMoves(t *testing.T) {
	_, port, err := net.SplitHostPort(testenv.ReservedAddress(t))
	require.NoError(t, err)
	for _, n := range []struct{ name, ip string }{{"n1", "127.0.0.1"}, {"n2", "127.0.0.2"}} {
		serveAt(t, net.JoinHostPort(n.ip, port), ServerConfig{Security: node(t, nil, n.name, coordinator)}, func(s *Server) {
			RegisterCoordinator(s, LocalCoordinator{
				Status: func() *coordpb.StatusReply { return &coordpb.StatusReply{Node: n.name} },
				Confirm: func(incarnation string, _ uint64) error {
					if incarnation != n.name {
						return errs.E("test", errs.Conflict, "this is %s", n.name)
					}
					return nil
				},
			})
		})
	}
	p := newPool(t, node(t, nil, "n3", coordinator))
	var at atomic.Pointer[netip.Addr]
	point := func(ip string) { a := netip.MustParseAddr(ip); at.Store(&a) }
	dial := p.dial
	p.dial = func(ctx context.Context, _ string) (net.Conn, error) {
		return dial(ctx, net.JoinHostPort(at.Load().String(), port))
	}
	p.lookup = func(context.Context, string) ([]netip.Addr, error) { return []netip.Addr{*at.Load()}, nil }

	point("127.0.0.1")
	addr := net.JoinHostPort("n2.test", port)
	c := NewCoordinatorClient(p, CoordinatorConfig{}, addr)
	require.True(t, errs.Is(c.Confirm(t.Context(), addr, "n2", 1), errs.Conflict))
	point("127.0.0.2")
	require.Eventually(t, func() bool { return c.Confirm(t.Context(), addr, "n2", 1) == nil }, time.Minute, 10*time.Millisecond)
	s, err := c.StatusOf(t.Context(), addr)
	require.NoError(t, err)
	require.Equal(t, "n2", s.Node)
}

// No call fails when the server closes connections that have reached their maximum age.
func TestConnectionAgeLimitFailsNoCall(t *testing.T) {
	v := newMemVolume()
	addr := serve(t, ServerConfig{Security: node(t, nil, "v", volume), connectionAge: 20 * time.Millisecond}, func(s *Server) { RegisterVolumes(s, v.local()) })
	p := newPool(t, node(t, nil, "g1", gateway))
	var made atomic.Int64
	dial := p.dial
	p.dial = func(ctx context.Context, addr string) (net.Conn, error) {
		made.Add(1)
		return dial(ctx, addr)
	}
	c, err := NewVolumeClient(p, addr, "", VolumeRef{})
	require.NoError(t, err)
	for made.Load() < 10 {
		_, err := c.Stats(t.Context())
		require.NoError(t, err)
		_, err = c.Prepare(t.Context(), blobID(byte(made.Load())), object.Epochs{}, [][]byte{make([]byte, 100<<10)})
		require.NoError(t, err)
	}
}
