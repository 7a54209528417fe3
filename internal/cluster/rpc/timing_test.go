//go:build e2e

package rpc

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/certs"
)

// These tests assert upper bounds on real time, so they belong to `make e2e`.

// Connections that have not proved the secret do not delay Server.Stop.
func TestStopDoesNotWaitForUnauthenticatedConns(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, ca *testCA) {
		s, err := NewServer(ServerConfig{Security: node(t, ca, "n1", certs.AllRoles)})
		require.NoError(t, err)
		l := listen(t)
		served := make(chan error, 1)
		go func() { served <- s.Serve(l) }()
		for _, says := range [][]byte{nil, []byte("mkv"), helloGRPC()} {
			conn, err := net.Dial("tcp", l.Addr().String())
			require.NoError(t, err)
			defer conn.Close()
			_, err = conn.Write(says)
			require.NoError(t, err)
		}
		// Once this later peer gets a response, the server has accepted the connections above.
		c, err := NewVolumeClient(newPool(t, node(t, ca, "x", certs.AllRoles)), l.Addr().String(), "", VolumeRef{})
		require.NoError(t, err)
		_, err = c.Stats(context.Background())
		require.Error(t, err)
		began := time.Now()
		require.NoError(t, s.Stop(context.Background()))
		require.Less(t, time.Since(began), stopGrace/2)
		require.NoError(t, <-served)
	})
}

// A peer can connect however many silent connections there are, and the server closes those that
// exceed unauthenticatedMax (S5).
func TestSilentConnsDoNotLockOutPeers(t *testing.T) {
	const over = 88
	g := newCountingServer(t, nil)
	ended := make(chan struct{}, unauthenticatedMax+over)
	var wg sync.WaitGroup
	defer wg.Wait()
	for range unauthenticatedMax + over {
		conn, err := net.Dial("tcp", g.addr)
		require.NoError(t, err)
		defer conn.Close()
		wg.Go(func() {
			_, _ = conn.Read(make([]byte, 1))
			ended <- struct{}{}
		})
	}
	began := time.Now()
	c, err := NewVolumeClient(newPool(t, node(t, nil, "x", certs.AllRoles)), g.addr, "", VolumeRef{})
	require.NoError(t, err)
	connectGRPC(t, c)
	for range over {
		<-ended
	}
	require.Less(t, time.Since(began), authTimeout/2, "they were turned out, not too late")
}
