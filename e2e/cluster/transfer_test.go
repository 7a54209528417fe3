//go:build !e2e

package cluster

import (
	"io"
	"net"
	"net/http"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/cmd/minikv/client"
	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
	"minikv/internal/ops"
	"minikv/internal/throttle"
)

// TestTransferToAStalledNodeDoesNotStart stalls the Raft traffic to a follower of an idle cluster.
// The follower still reports its status, and its log is complete. A transfer to it would block all
// writes, so it must be refused until the traffic flows again.
func TestTransferToAStalledNodeDoesNotStart(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		network := new(memnet.Network)
		cluster := inproc.NewCluster(t, network, 3)
		proxies := map[*inproc.Node]*raftProxy{}
		for _, n := range cluster.Nodes {
			proxies[n] = startRaftProxy(t, n)
		}
		require.NoError(t, cluster.Open())
		leader, target := site.AwaitLeader(t, cluster)
		s := site.At(leader, network.NewHost().Client())
		site.Await(t, s, ops.RaftList, nil, func(a *ops.RaftMembers) bool {
			return len(site.Filter(a.Members, func(m ops.RaftMember) bool { return m.Up && m.Behind == 0 })) == 3
		})

		q := &ops.RaftTransferRequest{Member: target.Name}
		resume := proxies[target].stall(t)
		_, err := ops.Call(t.Context(), s.Admin, ops.RaftTransfer, q, nil)
		resume()
		var refusal *client.Error
		require.ErrorAs(t, err, &refusal)
		require.Equal(t, http.StatusServiceUnavailable, refusal.Status)
		require.ErrorContains(t, err, target.Name+" has not caught up")

		var transfers sync.WaitGroup
		answers, failures := make([]*ops.RaftTransferAnswer, 3), make([]error, 3)
		for i := range answers {
			transfers.Go(func() { answers[i], failures[i] = ops.Call(t.Context(), s.Admin, ops.RaftTransfer, q, nil) })
		}
		transfers.Wait()
		for i, a := range answers {
			require.NoError(t, failures[i])
			require.Equal(t, target.Name, a.Leader)
		}
	})
}

// raftProxy forwards the connections to a node's Raft port.
type raftProxy struct{ stalled throttle.Mutex }

// stall holds back the bytes that are sent to the node, until resume is called or the test ends.
func (p *raftProxy) stall(t *testing.T) (resume func()) {
	p.stalled.Lock()
	resume = sync.OnceFunc(p.stalled.Unlock)
	t.Cleanup(resume)
	return resume
}

// startRaftProxy puts a proxy in front of the Raft port of a node that has not started yet.
func startRaftProxy(t *testing.T, n *inproc.Node) *raftProxy {
	t.Helper()
	front, back := n.Host.Address(inproc.RPCPort+1), n.Host.Address(inproc.RPCPort+2)
	n.Args = append(n.Args, "--raft", back, "--raft-advertise", front)
	l, err := n.Host.Listen(t.Context(), "tcp", front)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	p, host := new(raftProxy), n.Host
	go func() {
		for in, err := l.Accept(); err == nil; in, err = l.Accept() {
			out, err := host.Dial(t.Context(), "tcp", back)
			if err != nil {
				_ = in.Close()
				continue
			}
			go relay(in, out)
			go relay(stallingConn{out, p}, in)
		}
	}()
	return p
}

// relay copies from one connection to the other until either fails, and then closes both.
func relay(to, from net.Conn) {
	_, _ = io.Copy(to, from)
	_, _ = to.Close(), from.Close()
}

type stallingConn struct {
	net.Conn
	proxy *raftProxy
}

func (c stallingConn) Write(b []byte) (int, error) {
	c.proxy.stalled.Lock()
	defer c.proxy.stalled.Unlock()
	return c.Conn.Write(b)
}
