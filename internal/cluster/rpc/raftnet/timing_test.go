//go:build e2e

package raftnet

import (
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// These tests assert upper bounds on real time, so they belong to `make e2e`.

// Handshakes run concurrently, so silent connections do not delay a real peer.
func TestSilentConnDoesNotDelayHandshakes(t *testing.T) {
	b := newTransport(t, security(t, nil, "c2", coordinators, secret), "b")
	respondToRPCs(t, b)
	took := time.Hour
	for i := 0; i < 5 && took >= handshakeMax-time.Second; i++ { // try several times, because the machine may be busy
		for range handshakesMax / 2 {
			conn, err := net.Dial("tcp", string(b.LocalAddr()))
			require.NoError(t, err)
			defer conn.Close()
		}
		a := newTransport(t, security(t, nil, "c1", coordinators, secret), "a")
		began := time.Now()
		require.NoError(t, a.AppendEntries("b", b.LocalAddr(), &raft.AppendEntriesRequest{}, &raft.AppendEntriesResponse{}))
		took = time.Since(began)
	}
	require.Less(t, took, handshakeMax-time.Second, "as if after one that is silent")
}
