package membership

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"minikv/coordinator/consensus"
	"minikv/internal/errs"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// settle advances synctest's clock by d, and waits until all goroutines are blocked.
func settle(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// enter calls Enter in the background, and returns a channel that receives its result.
func enter(t *testing.T, n *Node) chan error {
	end := make(chan error, 1)
	go func() { end <- n.Enter(t.Context()) }()
	return end
}

// TestOnlyFirstNodeFormsTheGroup checks that the node whose name sorts first forms the group, and
// only once all coordinators report that they are empty (E1).
func TestOnlyFirstNodeFormsTheGroup(t *testing.T) {
	for _, name := range []string{"a", "b"} {
		synctest.Test(t, func(t *testing.T) {
			n, w := newNode(t, name)
			defer n.Stop()
			w.do(func() { w.statuses["c:1"] = nil })
			end := enter(t, n)
			settle(time.Minute)
			require.False(t, w.Formed(), "c has not answered")
			require.Contains(t, strings.Join(n.waiting.Get(), "\n"), "c at c:1 is not responding correctly: another secret")
			w.do(func() { w.statuses["c:1"] = emptyStatus("d") })
			settle(time.Minute)
			require.False(t, w.Formed(), "another node is at c's address")
			w.do(func() { w.statuses["c:1"] = emptyStatus("c") })
			settle(time.Minute)
			require.Equal(t, name == "a", w.Formed())
			if name == "a" {
				require.Len(t, w.formed, 3)
				require.Equal(t, consensus.Member{ID: "bb", Address: "b:1,b:2", Voter: true}, w.formed[1])
			}
			w.found()
			require.NoError(t, <-end)
		})
	}
}

// TestWipedNodeFormsNoGroup checks that an empty node whose name sorts first forms no group if the
// other nodes already belong to one (E1).
func TestWipedNodeFormsNoGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, w := newNode(t, "a")
		defer n.Stop()
		w.do(func() { w.statuses["b:1"].Formed, w.statuses["c:1"].Formed = true, true })
		end := enter(t, n)
		settle(5 * time.Minute)
		require.False(t, w.Formed())
		first := w.joined[0]
		require.Equal(t, "aa at a:1,a:2", first.Incarnation+" at "+first.RaftAddress, "it asks to be taken in")
		n.Stop()
		require.ErrorContains(t, <-end, "stopped before the cluster was initialized")
	})
}

// TestMemberGetsVolumeNumberAndLayoutUpdates checks that a node's volume gets its number, and that
// heartbeat replies make the node refresh its layout.
func TestMemberGetsVolumeNumberAndLayoutUpdates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, w := newNode(t, "b")
		defer n.Stop()
		w.found()
		require.NoError(t, <-enter(t, n))
		require.Equal(t, uint32(7), fakeVolume{w}.Number())
		require.Empty(t, n.waiting.Get())
		w.do(func() {
			w.layout = proto.CloneOf(w.layout)
			w.layout.Cluster.LayoutIndex = 9
			w.reply = &coordpb.JoinReply{LayoutIndex: 9, Volumes: []*coordpb.NodeVolume{{Number: 8, Incarnation: make([]byte, 16)}}}
		})
		settle(defaultHeartbeatEvery)
		require.Equal(t, uint64(9), fakeLayout{w}.Known().Cluster.LayoutIndex)
		require.Equal(t, uint32(8), fakeVolume{w}.Number())
		w.do(func() { // the cluster was recreated with another ID
			w.layout = &metapb.Layout{Cluster: &metapb.ClusterRow{Id: []byte{1}, Fsync: "always", LayoutIndex: 3}}
			w.reply = &coordpb.JoinReply{Cluster: "01", LayoutIndex: 3}
		})
		settle(defaultHeartbeatEvery)
		require.Equal(t, uint64(3), fakeLayout{w}.Known().Cluster.LayoutIndex)
	})
}

// TestEnterRefusesConflictingNodes checks that Enter fails for a different fsync policy, a name
// that is taken, and a copied data directory (E2).
func TestEnterRefusesConflictingNodes(t *testing.T) {
	for want, change := range map[string]func(*fakeCluster){
		`"always"; the cluster was created with "never"`: func(w *fakeCluster) { w.layout.Cluster.Fsync = "never" },
		"names must be unique":                           func(w *fakeCluster) { w.reply.Taken = "n lives" },
		"a copy of this data directory":                  func(w *fakeCluster) { w.reply.Copied, w.reply.End = "a at a:1", true },
	} {
		synctest.Test(t, func(t *testing.T) {
			n, w := newNode(t, "b")
			defer n.Stop()
			w.found()
			w.do(func() { change(w) })
			require.ErrorContains(t, <-enter(t, n), want)
		})
	}
}

// TestSeparateStoreCannotJoinACluster checks that a process that ran alone, and so is its own
// leader, is refused before it sends any heartbeat.
func TestSeparateStoreCannotJoinACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, w := newNode(t, "d")
		defer n.Stop()
		w.found()
		w.do(func() {
			w.formed = []consensus.Member{{ID: "dd", Voter: true}}
			w.members = w.formed
			w.statuses["d:1"] = &coordpb.StatusReply{Node: "d", Formed: true, Cluster: "01"}
			w.statuses["b:1"].Formed, w.statuses["b:1"].Cluster = true, "02"
		})
		require.ErrorContains(t, <-enter(t, n), "holds a separate store, 01, but b:1 belongs to the cluster 02")
		require.Empty(t, w.joined, "its volume would get shards")
	})
}

// TestCopiedDataDirectoryIsFatal checks that a running member ends as soon as the leader confirms
// that another process has a copy of its data directory (E2). The two would confirm blobs in each
// other's name.
func TestCopiedDataDirectoryIsFatal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, w := newNode(t, "b")
		defer n.Stop()
		w.found()
		require.NoError(t, <-enter(t, n))
		w.do(func() { w.reply = &coordpb.JoinReply{Copied: "a at a:1"} })
		settle(time.Minute)
		require.NoError(t, w.fatal, "the other one may have ended")
		w.do(func() { w.reply = &coordpb.JoinReply{Copied: "a at a:1", End: true} })
		settle(defaultHeartbeatEvery)
		require.True(t, errs.Is(w.fatal, errs.Conflict))
	})
}

// TestACoordinatorVotesOnceItHasCaughtUp checks that only the leader promotes a member, and only
// once that member has caught up (E3).
func TestACoordinatorVotesOnceItHasCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, w := newNode(t, "b")
		defer n.Stop()
		w.found()
		w.do(func() {
			w.members = []consensus.Member{{ID: "bb", Address: "b:1,b:2", Voter: true}, {ID: "cc", Address: "c:1,c:2"}, {ID: "old", Address: "a:1,a:2"}}
			w.statuses["b:1"].CommitIndex = 1000
			w.statuses["a:1"].AppliedIndex = 1000 // this address has another incarnation than the member "old"
		})
		require.NoError(t, <-enter(t, n))
		w.do(func() { w.statuses["c:1"].AppliedIndex = 1000 })
		settle(time.Minute)
		require.Empty(t, w.promoted, "it does not lead")
		w.do(func() { w.leads, w.statuses["c:1"].AppliedIndex = true, 1000-caughtUpWithin-1 })
		settle(time.Minute)
		require.Empty(t, w.promoted, "it is behind")
		w.do(func() { w.statuses["c:1"].AppliedIndex++ })
		settle(promoteEvery)
		require.Equal(t, []string{"cc"}, w.promoted)
	})
}

// TestLeaderUpdatesAddressesOfMovedMembers checks that members that ran alone or have moved get
// their new address, but not a member that still responds at its old address.
func TestLeaderUpdatesAddressesOfMovedMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, w := newNode(t, "b")
		defer n.Stop()
		w.found()
		w.do(func() {
			w.leads = true
			w.members = []consensus.Member{{ID: "bb", Address: "bb", Voter: true}, {ID: "cc", Address: "old:1,old:2", Voter: true}, {ID: "aa", Address: "a:1,a:2", Voter: true}}
			for _, name := range []string{"a", "b", "c"} {
				w.statuses[name+":1"].RaftAddress = name + ":2"
				w.nodes = append(w.nodes, &coordpb.KnownNode{Node: name, Address: name + ":1", Info: &coordpb.NodeInfo{Coordinator: name + name}})
			}
			w.nodes[0].Address = "also-a:1"
			w.statuses["also-a:1"] = w.statuses["a:1"]
		})
		require.NoError(t, <-enter(t, n))
		settle(2 * promoteEvery)
		members, err := w.Members()
		require.NoError(t, err)
		require.Equal(t, []string{"b:1,b:2", "c:1,c:2", "a:1,a:2"}, []string{members[0].Address, members[1].Address, members[2].Address})
	})
}

// TestEvictGoesOnUntilNothingIsLeft checks that eviction repeats until a pass deletes nothing, and
// then waits for a new layout.
func TestEvictGoesOnUntilNothingIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, w := newNode(t, "b")
		defer n.Stop()
		w.found()
		w.do(func() { w.evictions = []int{5, 3} })
		require.NoError(t, <-enter(t, n))
		calls := func() (c int) { w.do(func() { c = w.evicted }); return c }
		settle(10 * n.cfg.CollectInterval)
		require.Equal(t, 3, calls())
		w.do(func() {
			w.known = proto.CloneOf(w.layout)
			w.known.Cluster.LayoutIndex++
			w.layout = w.known
		})
		settle(10 * n.cfg.CollectInterval)
		require.Equal(t, 4, calls())
	})
}

// TestLeaveNotifiesTheLeader checks that Leave, if asked to retry, reaches a leader that is elected
// shortly afterwards, and otherwise tries only once.
func TestLeaveNotifiesTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, w := newNode(t, "b")
		w.do(func() { w.reply = nil })
		go n.Leave(true)
		settle(leaveTimeout / 2)
		w.do(func() { w.reply = &coordpb.JoinReply{} })
		settle(leaveRetryDelay)
		told := len(w.joined)
		require.True(t, w.joined[told-1].Info.Leaving)
		settle(leaveTimeout)
		require.Len(t, w.joined, told, "once it was heard it is not told again")
		w.do(func() { w.reply = nil })
		n.Leave(false)
		require.Len(t, w.joined, told+1)
	})
}

// TestLocalLeaderIsCalledWithoutRPC checks that Leader calls the coordinator of this process
// directly for as long as it is the leader.
func TestLocalLeaderIsCalledWithoutRPC(t *testing.T) {
	here, remote := &fakeCluster{leads: true, layout: &metapb.Layout{}}, &fakeCluster{}
	l := NewLeader(remote)
	require.False(t, l.IsHere())
	l.Own(here)
	got, err := l.Layout(t.Context())
	require.NoError(t, err)
	require.NotNil(t, got)
	here.leads = false
	got, err = l.Layout(t.Context())
	require.NoError(t, err)
	require.Nil(t, got)
}
