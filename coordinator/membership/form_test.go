package membership

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"minikv/coordinator/consensus"
	"minikv/proto/coordpb"
)

// TestARemovalIsLoggedWithoutItsEntry checks that a coordinator learns of its removal from the
// leader's status, because Raft does not ensure that it receives the entry that removes it.
func TestARemovalIsLoggedWithoutItsEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, w := newNode(t, "c")
		defer n.Stop()
		core, logs := observer.New(zap.InfoLevel)
		n.log = zap.New(core)
		leader := func(ready bool, members ...string) {
			s := &coordpb.StatusReply{Incarnation: "aa", Ready: ready}
			for _, id := range members {
				s.Servers = append(s.Servers, &coordpb.Server{Incarnation: id})
			}
			w.do(func() { w.statuses["a:1"] = s })
			settle(time.Minute)
		}
		w.members = []consensus.Member{{ID: "aa", Address: "a:1,a:2", Voter: true}, {ID: "cc", Address: "c:1,c:2", Voter: true}}
		go n.promote()

		leader(true, "aa", "cc")
		leader(false, "aa")
		require.Zero(t, logs.Len(), "only a leader's list of members counts")
		leader(true, "aa")
		leader(false, "aa")
		require.Equal(t, 1, logs.FilterMessageSnippet("was removed from the Raft group").Len())
		require.Equal(t, 1, logs.Len(), "an election does not make it a member")
		leader(true, "aa", "cc")
		require.Equal(t, 1, logs.FilterMessageSnippet("a member of the Raft group again").Len())
	})
}

// A coordinator that has started empty applies old lists of members while it catches up.
func TestOldListOfMembersIsNotTakenForARemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, w := newNode(t, "c")
		defer n.Stop()
		core, logs := observer.New(zap.InfoLevel)
		n.log = zap.New(core)
		w.members = []consensus.Member{{ID: "aa", Address: "a:1,a:2", Voter: true}}
		w.statuses["a:1"] = &coordpb.StatusReply{Incarnation: "aa", Ready: true, Servers: []*coordpb.Server{{Incarnation: "aa"}, {Incarnation: "cc"}}}
		go n.promote()
		settle(time.Minute)
		require.Zero(t, logs.Len())

		w.do(func() { w.statuses["a:1"] = &coordpb.StatusReply{Incarnation: "aa", Ready: true} })
		settle(time.Minute)
		require.Equal(t, 1, logs.FilterMessageSnippet("was removed from the Raft group").Len())
	})
}
