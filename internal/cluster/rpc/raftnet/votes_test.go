package raftnet

import (
	"net"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"minikv/internal/certs"
	"minikv/internal/testutil/testenv"
)

// After a coordinator restarts, all pooled connections to it are broken. The first pre-vote request
// and the first vote request must succeed anyway.
func TestVoteRequestsReachRestartedCoordinator(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, ca *certs.CA) {
		a := newTransport(t, security(t, ca, "c1", coordinators, secret), "a")
		sec := security(t, ca, "c2", coordinators, secret)
		l, err := net.Listen("tcp", testenv.ReservedAddress(t))
		require.NoError(t, err)
		addr := raft.ServerAddress(l.Addr().String())
		start := func() *Transport {
			b, err := New(l, Config{Security: sec, Incarnation: "b", Timeout: time.Minute})
			require.NoError(t, err)
			return b
		}
		b := start()
		for range 2 {
			fillPool(t, a, b, addr)
			require.NoError(t, b.Close())
			l, err = net.Listen("tcp", string(addr))
			require.NoError(t, err)
			b = start()
			stop := grantVotes(b)
			require.NoError(t, a.RequestPreVote("b", addr, &raft.RequestPreVoteRequest{}, &raft.RequestPreVoteResponse{}))
			stop()
			fillPool(t, a, b, addr)
			require.NoError(t, b.Close())
			l, err = net.Listen("tcp", string(addr))
			require.NoError(t, err)
			b = start()
			stop = grantVotes(b)
			require.NoError(t, a.RequestVote("b", addr, &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{}))
			stop()
		}
		require.NoError(t, b.Close())
		require.Error(t, a.RequestVote("b", addr, &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{}), "it is gone")
	})
}

// fillPool makes poolMax concurrent requests, which fills the sender's connection pool.
func fillPool(t *testing.T, from, to *Transport, addr raft.ServerAddress) {
	t.Helper()
	var asking sync.WaitGroup
	for range poolMax {
		asking.Go(func() {
			var r raft.AppendEntriesResponse
			if err := from.AppendEntries("b", addr, &raft.AppendEntriesRequest{}, &r); err != nil {
				t.Error(err)
			}
		})
	}
	var all []raft.RPC
	for range poolMax {
		select {
		case r := <-to.Consumer():
			all = append(all, r)
		case <-time.After(time.Minute):
			t.Fatal("a request did not come")
		}
	}
	for _, r := range all {
		r.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
	}
	asking.Wait()
}

// grantVotes stands in for Raft's main loop, and grants all votes and pre-votes until stop is
// called.
func grantVotes(tr *Transport) (stop func()) {
	end := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case r := <-tr.Consumer():
				switch r.Command.(type) {
				case *raft.RequestVoteRequest:
					r.Respond(&raft.RequestVoteResponse{Granted: true}, nil)
				case *raft.RequestPreVoteRequest:
					r.Respond(&raft.RequestPreVoteResponse{Granted: true}, nil)
				}
			case <-end:
				return
			}
		}
	})
	return func() { close(end); wg.Wait() }
}
