//go:build !e2e

package cluster

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
	"minikv/internal/node"
	"minikv/internal/ops"
)

// measured is a cluster of three voters with a bucket, whose nodes have run for long enough to
// judge their links. Its round trips take 2 ms.
type measured struct {
	*inproc.Cluster
	t        *testing.T
	network  *memnet.Network
	firewall firewall
	// first is the leader at the start, and second and third are the others.
	first, second, third *inproc.Node
	term                 uint64
}

const measuredBucket = "bucket"

// startMeasured starts the cluster. If witness is set, the last node is one.
func startMeasured(t *testing.T, witness bool) *measured {
	m := &measured{t: t, network: new(memnet.Network)}
	if witness {
		m.Cluster = inproc.NewCluster(t, m.network, 3, "--cluster-volumes=2", "--replication=2")
		m.Nodes[2].Args = append(m.Nodes[2].Args, "--roles=coordinator")
	} else {
		m.Cluster = inproc.NewCluster(t, m.network, 3)
	}
	for _, n := range m.Nodes {
		n.Adjust = func(o *node.Options) { o.Intervals, o.DialNode = node.Intervals{}, m.firewall.guard(o.DialNode) }
	}
	m.disturb(func(_, _ netip.Addr) memnet.Link { return memnet.Link{Latency: time.Millisecond} })
	require.NoError(t, m.Open())
	site.CreateBucket(t, m.Nodes[0].S3(m.network.NewHost().Client()), measuredBucket)
	time.Sleep(20 * time.Second)
	m.first, _ = site.LeaderOf(t, m.Cluster)
	others := site.Filter(m.Nodes, func(n *inproc.Node) bool { return n != m.first })
	m.second, m.third = others[0], others[1]
	m.term = m.status(m.first).Term
	return m
}

// disturb applies a rule to the links between the nodes.
func (m *measured) disturb(rule memnet.Rule) (undo func()) {
	isNode := map[netip.Addr]bool{}
	for _, n := range m.Nodes {
		isNode[n.Host.IP] = true
	}
	return m.network.Disturb(func(from, to netip.Addr) memnet.Link {
		if !isNode[from] || !isNode[to] {
			return memnet.Link{}
		}
		return rule(from, to)
	})
}

// moveAway makes the round trips of a node take 150 ms.
func (m *measured) moveAway(n *inproc.Node) {
	far := n.Host.IP
	m.disturb(func(from, to netip.Addr) memnet.Link {
		if from == far || to == far {
			return memnet.Link{Latency: 74 * time.Millisecond}
		}
		return memnet.Link{}
	})
}

func (m *measured) cut(a, b *inproc.Node) (undo func()) {
	one, other := a.Host.IP, b.Host.IP
	undo = m.disturb(func(from, to netip.Addr) memnet.Link {
		return memnet.Link{Blocked: (from == one && to == other) || (from == other && to == one)}
	})
	m.t.Cleanup(undo)
	return undo
}

func (m *measured) status(n *inproc.Node) *ops.StatusAnswer {
	return site.Call(m.t, n, ops.Status, nil)
}

// writeFor writes a small object at a node every second, and returns the time of the last write.
func (m *measured) writeFor(n *inproc.Node, d time.Duration) (took time.Duration) {
	client := n.S3(m.network.NewHost().Client())
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
		began := time.Now()
		site.Put(m.t, client, measuredBucket, "key", []byte("small"))
		took = time.Since(began)
	}
	return took
}

// requireHandovers checks the reasons of all handovers, and that no other election was held.
func (m *measured) requireHandovers(reasons ...string) {
	m.t.Helper()
	var logged []string
	for _, n := range m.Nodes {
		for line := range strings.Lines(n.Log()) {
			if strings.Contains(line, "handing over leadership") {
				logged = append(logged, line)
			}
		}
	}
	require.Len(m.t, logged, len(reasons))
	for _, reason := range reasons {
		require.Contains(m.t, strings.Join(logged, ""), reason)
	}
	require.Equal(m.t, m.term+uint64(len(reasons)), m.status(m.third).Term)
}

// requireBrokenLinks checks that every node serves, and reports exactly these broken links.
func (m *measured) requireBrokenLinks(want ...string) {
	m.t.Helper()
	for _, n := range m.Nodes {
		client := n.S3(m.network.NewHost().Client())
		site.Put(m.t, client, measuredBucket, n.Name, site.BodyOf(100))
		require.Equal(m.t, site.BodyOf(100), site.Get(m.t, client, measuredBucket, n.Name))
		st := m.status(n)
		require.Equal(m.t, ops.Degraded, st.Health, "%s: %v", n.Name, st.Reasons)
		var named []string
		for _, p := range st.Problems {
			require.NotContains(m.t, p.Message, "unreachable", n.Name)
			if p.Code == ops.ProblemLinkBroken.Code {
				ends, _, _ := strings.Cut(strings.TrimPrefix(p.Message, "the link from "), " is broken")
				named = append(named, ends)
			}
		}
		require.ElementsMatch(m.t, want, named, n.Name)
	}
}

// firewall refuses the connections of nodes to one host, whose own connections keep working.
type firewall struct {
	mu     sync.Mutex
	closed string // an IP address and a colon
	conns  []net.Conn
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

func (f *firewall) guard(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.closed != "" && strings.HasPrefix(address, f.closed) && !strings.HasPrefix(conn.LocalAddr().String(), f.closed) {
			return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
		}
		f.conns = append(f.conns, conn)
		return conn, nil
	}
}

func (f *firewall) close(t *testing.T, host netip.Addr) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = host.String() + ":"
	for _, conn := range f.conns {
		if strings.HasPrefix(conn.RemoteAddr().String(), f.closed) {
			if err := conn.Close(); err != nil {
				require.ErrorIs(t, err, net.ErrClosed)
			}
		}
	}
}

func incompressible(size int) []byte {
	b := make([]byte, size)
	rand.Read(b) // never fails
	return b
}

func simulateMeasured(t *testing.T, test func(*testing.T, *measured)) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) { test(t, startMeasured(t, false)) })
}

func TestLeadershipLeavesAFarNode(t *testing.T) {
	simulateMeasured(t, func(t *testing.T, m *measured) {
		m.moveAway(m.first)
		require.Greater(t, m.writeFor(m.second, 30*time.Second), 300*time.Millisecond)
		require.Less(t, m.writeFor(m.second, 45*time.Second), 10*time.Millisecond)
		m.requireHandovers("slow")

		st := m.status(m.second)
		require.Equal(t, ops.Healthy, st.Health, "a far node that keeps up: %v", st.Reasons)
		require.Len(t, st.Links, 6)
		for _, l := range st.Links {
			want := 0.002
			if l.From == m.first.Name || l.To == m.first.Name {
				want = 0.150
			}
			require.InDelta(t, want, l.RoundTrip, 0.001, "%+v", l)
		}
		members := site.Call(t, m.second, ops.RaftList, nil).Members
		far := site.Only(t, site.Filter(members, func(r ops.RaftMember) bool { return r.Node == m.first.Name }))
		require.InDelta(t, 0.150, far.RoundTrip, 0.001)
	})
}

func TestLeadershipLeavesASlowDiskAndThenPauses(t *testing.T) {
	simulateMeasured(t, func(t *testing.T, m *measured) {
		m.first.FS.SetSyncTime(400 * time.Millisecond)
		require.Greater(t, m.writeFor(m.second, 30*time.Second), 400*time.Millisecond)
		require.Contains(t, strings.Join(m.status(m.second).Notes, "\n"), "every write waits for the disk of the leader "+m.first.Name)
		require.Less(t, m.writeFor(m.second, 45*time.Second), 10*time.Millisecond)
		m.requireHandovers("slow")

		// The slowness follows the leadership.
		next := site.NodeNamed(t, m.Cluster, m.status(m.second).Leader)
		m.first.FS.SetSyncTime(0)
		next.FS.SetSyncTime(400 * time.Millisecond)
		m.writeFor(m.second, 2*time.Minute)
		m.requireHandovers("slow")
	})
}

func TestLeadershipStaysWhereAnOperatorPutsIt(t *testing.T) {
	simulateMeasured(t, func(t *testing.T, m *measured) {
		m.moveAway(m.second)
		time.Sleep(30 * time.Second)
		site.Call(t, m.first, ops.RaftTransfer, &ops.RaftTransferRequest{Member: m.second.Name})
		m.writeFor(m.first, 90*time.Second)
		m.requireHandovers("operator")
	})
}

func TestLeadershipGoesAroundACutLink(t *testing.T) {
	simulateMeasured(t, func(t *testing.T, m *measured) {
		repair := m.cut(m.first, m.second)
		time.Sleep(10 * time.Second)
		var polls sync.WaitGroup
		for _, n := range m.Nodes {
			polls.Go(func() {
				codes := site.Pluck(m.status(n).Problems, func(p ops.Problem) ops.ProblemCode { return p.Code })
				assert.Contains(t, codes, ops.ProblemGatewayCutOff.Code, n.Name)
			})
		}
		time.Sleep(15 * time.Second)
		polls.Wait()
		m.requireHandovers("unreachable")
		m.requireBrokenLinks(m.first.Name+" to "+m.second.Name, m.second.Name+" to "+m.first.Name)
		repair()
		site.AwaitStatus(t, m.first, "a healthy store", site.Healthy)
	})
}

func TestLeadershipLeavesANodeThatAcceptsNoConnections(t *testing.T) {
	simulateMeasured(t, func(t *testing.T, m *measured) {
		m.firewall.close(t, m.first.Host.IP)
		time.Sleep(25 * time.Second)
		m.requireHandovers("unreachable")
		m.requireBrokenLinks(fmt.Sprintf("%s, %s to %s", m.second.Name, m.third.Name, m.first.Name))
	})
}

func TestCutLinkBetweenFollowersIsReportedAndMovesNoLeader(t *testing.T) {
	simulateMeasured(t, func(t *testing.T, m *measured) {
		m.cut(m.second, m.third)
		time.Sleep(30 * time.Second)
		m.requireHandovers()
		m.requireBrokenLinks(m.second.Name+" to "+m.third.Name, m.third.Name+" to "+m.second.Name)
	})
}

func TestWitnessHandsOver(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		m := startMeasured(t, true)
		// Only the witness has the newest entry, so it wins the election.
		witness := m.Nodes[2]
		m.cut(m.first, m.second)
		m.writeFor(m.first, time.Second)
		m.first.Kill()
		site.AwaitStatus(t, m.second, "the witness as the leader", func(a *ops.StatusAnswer) bool { return a.Leader == witness.Name })
		site.AwaitStatus(t, m.second, "another leader", func(a *ops.StatusAnswer) bool { return a.Leader == m.second.Name })
		require.Regexp(t, `handing over leadership.*witness`, witness.Log())
	})
}

// TestOwnTransfersMoveNoLeader fills a large buffer in the leader's router for over a minute.
func TestOwnTransfersMoveNoLeader(t *testing.T) {
	simulateMeasured(t, func(t *testing.T, m *measured) {
		m.network.Limit(memnet.Line{Up: 2 * memnet.Mbit, Buffer: 200 * time.Millisecond, Peers: m.IPs()}, m.first.Host.IP)
		client := m.first.S3(m.network.NewHost().Client())
		end := time.Now().Add(80 * time.Second)
		var writers sync.WaitGroup
		for i := range 3 {
			writers.Go(func() {
				for time.Now().Before(end) {
					site.Put(t, client, measuredBucket, fmt.Sprint(i), incompressible(256<<10))
				}
			})
		}
		time.Sleep(40 * time.Second)
		require.Greater(t, m.writeFor(m.second, time.Second), 200*time.Millisecond, "the buffer is not full")
		writers.Wait()
		m.requireHandovers()
	})
}

func TestVoterThatCatchesUpDegradesTheStatus(t *testing.T) {
	simulateMeasured(t, func(t *testing.T, m *measured) {
		require.NoError(t, m.third.Stop())
		client := m.first.S3(m.network.NewHost().Client())
		for i := range 300 {
			site.Put(t, client, measuredBucket, fmt.Sprint(i), incompressible(500))
		}
		time.Sleep(2 * time.Second)
		slow := m.third.Host.IP
		m.disturb(func(_, to netip.Addr) memnet.Link {
			if to == slow {
				return memnet.Link{ByteTime: 30 * time.Microsecond}
			}
			return memnet.Link{}
		})
		written := site.Only(t, site.Filter(m.status(m.first).Coordinators, func(c ops.StatusCoordinator) bool { return c.Up && c.Node == m.first.Name })).CommitIndex
		require.NoError(t, m.third.Open())
		named := false
		st := site.AwaitStatus(t, m.second, "a healthy store", func(a *ops.StatusAnswer) bool {
			named = named || strings.Contains(strings.Join(a.Reasons, "\n"), "coordinator "+m.third.Name+" is catching up")
			return site.Healthy(a)
		})
		require.True(t, named)
		for _, c := range st.Coordinators {
			require.GreaterOrEqual(t, c.LastIndex, written, c.Node)
		}
	})
}

// TestStatusWithoutAQuorumBlamesOnlyTheSilentNodes polls through an election, and through the loss
// of the quorum.
func TestStatusWithoutAQuorumBlamesOnlyTheSilentNodes(t *testing.T) {
	simulateMeasured(t, func(t *testing.T, m *measured) {
		m.cut(m.first, m.second)
		m.cut(m.first, m.third)
		var polls sync.WaitGroup
		for i := range 10 {
			for _, n := range []*inproc.Node{m.first, m.second} {
				polls.Go(func() {
					time.Sleep(time.Duration(i) * 200 * time.Millisecond)
					st := m.status(n)
					reasons := strings.Join(st.Reasons, "\n")
					assert.NotRegexp(t, n.Name+`( at \S+)? is unreachable`, reasons)
					if n == m.second {
						assert.NotContains(t, reasons, "restore")
					}
					if st.Counts == nil {
						assert.NotContains(t, reasons, "--force")
					}
				})
			}
		}
		polls.Wait()
	})
}
