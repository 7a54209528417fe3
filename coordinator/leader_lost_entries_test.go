package coordinator_test

import (
	"testing"

	"minikv/coordinator/meta"
	"minikv/internal/vfs"
	"minikv/proto/coordpb"
)

// TestLeaderDetectsLostEntriesFromHeartbeat checks that the leader reports lost writes if a node
// has seen a higher committed index than its log has, even without another coordinator that has
// those entries.
func TestLeaderDetectsLostEntriesFromHeartbeat(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := open(t, testConfig(t, vfs.NewMem(), "/c"))
		connect(t, c)
		var in string
		join := func(decided uint64) uint64 {
			t.Helper()
			r, err := c.Join(t.Context(), &coordpb.JoinRequest{Node: "gateway", Level: meta.Level, Fsync: "always", Info: &coordpb.NodeInfo{Decided: decided, DecidedIn: in}})
			must(t, err)
			in = r.Cluster
			return r.Decided
		}
		join(join(0))
		if n := c.Status().LostEntries; n != 0 {
			t.Errorf("%d entries are said to be lost", n)
		}
		in = "another cluster, which was here before"
		join(c.Status().LastIndex + 7)
		if n := c.Status().LostEntries; n != 0 {
			t.Errorf("%d entries of another cluster are said to be lost", n)
		}
		join(c.Status().LastIndex + 7)
		if n := c.Status().LostEntries; n != 7 {
			t.Errorf("%d of 7 lost entries were noticed", n)
		}
	})
}
