//go:build !e2e

package cluster

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"minikv/coordinator/consensus"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
	"minikv/internal/certs"
	"minikv/internal/cluster/rpc/raftnet"
	"minikv/internal/cluster/rpc/secure"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// openVoter opens a Raft node with its real transport, but without a store around it, so that a
// test can choose the size of its entries. The node takes no snapshots.
func openVoter(t *testing.T, host *memnet.Host, fs vfs.FS, log *zap.Logger) (*consensus.Node, consensus.Member) {
	const port = 5002
	listener, err := host.Listen(t.Context(), "tcp", host.Address(port))
	require.NoError(t, err)
	secret, err := secure.NewSecret([]byte("a secret that all nodes know"))
	require.NoError(t, err)
	self := certs.Identity{Node: "voter", Roles: certs.RolesOf(certs.Coordinator)}
	address := raftnet.JoinAddresses(host.Address(port-1), host.Address(port))
	n, err := consensus.Open(consensus.Options{
		FS: fs, Dir: "/raft", Log: log, SnapshotEveryBytes: 1 << 30, Fatal: func(err error) { t.Error(err) },
		Transport: raftnet.Opener(listener, raftnet.Config{
			Security: &secure.Config{Self: self, Secret: secret, AllowPlaintext: true}, Advertise: address, Dial: host.Dial, Log: log,
		}),
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close()) })
	return n, consensus.Member{ID: string(n.ID()), Address: address, Voter: true}
}

// TestFollowerCatchesUpWithLargeEntriesOnAThinLink gives a follower a backlog of 32 MiB, which
// takes longer on 20 Mbit/s than a call may be without progress. The other follower is gone, so the
// leader stays only if its heartbeats pass.
func TestFollowerCatchesUpWithLargeEntriesOnAThinLink(t *testing.T) {
	t.Parallel()
	const backlog, rate = 32 << 20, 20 * memnet.Mbit
	for name, size := range map[string]int{"commands of 2 MiB": 2 << 20, "groups of 256 KiB": 256 << 10} {
		t.Run(name, func(t *testing.T) {
			site.Simulate(t, func(t *testing.T) {
				network := new(memnet.Network)
				core, logs := observer.New(zap.WarnLevel)
				near, far, disk := network.NewHost(), network.NewHost(), vfs.NewMem()
				leader, first := openVoter(t, near, vfs.NewMem(), zap.New(core))
				other, second := openVoter(t, network.NewHost(), vfs.NewMem(), zap.NewNop())
				behind, third := openVoter(t, far, disk, zap.NewNop())
				require.NoError(t, leader.Form([]consensus.Member{first, second, third}))
				leader.Stand()
				site.Eventually(t, func() error {
					_, err := leader.Ready()
					return err
				})
				term := leader.Status().Term

				require.NoError(t, behind.Close())
				large := &metapb.PutTags{Key: "k", Tags: []*metapb.Pair{{Name: "t", Value: strings.Repeat("x", size-100)}}}
				for range backlog / size {
					_, err := leader.Propose(t.Context(), &metapb.Command{Op: &metapb.Command_PutTags{PutTags: large}})
					require.NoError(t, err)
				}
				time.Sleep(time.Minute)

				defer network.Limit(memnet.Line{Up: rate, Down: rate, Buffer: 50 * time.Millisecond}, near.IP)()
				defer network.Disturb(func(_, _ netip.Addr) memnet.Link { return memnet.Link{Latency: 20 * time.Millisecond} })()
				behind, _ = openVoter(t, far, disk, zap.NewNop())
				began := time.Now()
				time.Sleep(2 * time.Second)
				require.NoError(t, other.Close())
				logs.TakeAll()
				for behind.Applied() < leader.Applied() {
					require.Less(t, time.Since(began), rate.Time(backlog)*3/2, "entries were sent twice, or the link was idle")
					time.Sleep(100 * time.Millisecond)
				}
				t.Logf("caught up in %v; the link needs %v", time.Since(began), rate.Time(backlog))
				require.True(t, leader.Leads())
				require.Equal(t, term, leader.Status().Term)
				for _, line := range logs.All() {
					require.NotEqual(t, third.Address, line.ContextMap()["address"], line.Message)
				}
			})
		})
	}
}
