package coordinator_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/coordinator"
	"minikv/coordinator/meta"
	"minikv/internal/vfs"
	"minikv/proto/coordpb"
)

// noWaitClock is a fake clock whose waits end after a millisecond, whatever their duration.
type noWaitClock struct{ *clock }

func (noWaitClock) After(time.Duration) <-chan time.Time { return time.After(time.Millisecond) }

// TestFoundingWaitsWhileAnotherRaftGroupExists checks that a wiped coordinator founds no second
// cluster while a coordinator of the first one is running, nor before such a coordinator has had
// time to send a heartbeat.
func TestFoundingWaitsWhileAnotherRaftGroupExists(t *testing.T) {
	simulate(t, func(t *testing.T) {
		cfg := testConfig(t, vfs.NewMem(), "coordinator")
		cfg.FoundWith, cfg.Pool.Replication = 1, 1
		ck := &clock{now: time.UnixMilli(1_700_000_000_000)}
		cfg.Clock = noWaitClock{ck}
		c, err := coordinator.Open(t.Context(), cfg)
		must(t, err)
		t.Cleanup(func() { c.Close() })
		soon := func(what string, ok func() bool) {
			t.Helper()
			require.Eventually(t, ok, time.Minute, 5*time.Millisecond, what)
		}
		join := func(node, id string) {
			t.Helper()
			soon(node+" is heard", func() bool {
				_, err := c.Join(t.Context(), &coordpb.JoinRequest{
					Node: node, Level: meta.Level, Fsync: "always", Address: node + ":5001", Info: &coordpb.NodeInfo{Id: []byte(node), Coordinator: id},
					Volumes: []*coordpb.NodeVolume{{Incarnation: []byte(strings.Repeat(node, 8)), Address: node + ":5001", DiskTotal: 1 << 30}},
				})
				return err == nil
			})
		}
		waits := func(because string) {
			t.Helper()
			soon(because, func() bool { return strings.Contains(c.Status().Waiting, because) })
		}
		join("n1", "")
		waits("waiting for other nodes to report")
		join("n2", strings.Repeat("ab", 16))
		ck.move(2 * time.Second)
		waits("another Raft group on n2")
		join("n2", "")
		must(t, c.WaitReady(t.Context()))
	})
}
