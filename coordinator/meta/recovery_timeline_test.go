package meta

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// logPosition returns the store's log position, and whether any of others is not in its past.
func (h *harness) logPosition(others ...*metapb.LogPosition) (*metapb.LogPosition, bool) {
	a := h.read(&metapb.Query{Q: &metapb.Query_Replication{Replication: &metapb.ReplicationQuery{Positions: others}}}).GetReplication()
	return a.Position, a.Lost
}

// applyInTerm applies a command in the given Raft term, and returns the log position after it.
func (h *harness) applyInTerm(term uint64) *metapb.LogPosition {
	h.m.SetRaftTerm(term)
	h.do(&metapb.Command{Op: &metapb.Command_PruneCompleted{PruneCompleted: new(metapb.PruneCompleted)}})
	now, _ := h.logPosition()
	return now
}

func TestTimelines(t *testing.T) {
	original, copied := newHarness(t, 1), newHarness(t, 1)
	var kept []*metapb.LogPosition
	for _, h := range []*harness{original, copied} {
		h.do(raiseCommand(levelTimelines - 1))
		require.Nil(t, h.applyInTerm(1), "an election does not raise the level")
		h.do(raiseCommand(levelTimelines))
		first, _ := h.logPosition()
		require.NotNil(t, first)
		kept = []*metapb.LogPosition{first, h.applyInTerm(1), h.applyInTerm(2), h.applyInTerm(2)}
		h.reopen()
	}
	require.Equal(t, original.hash(), copied.hash())
	require.NotEqual(t, kept[1].Timeline, kept[2].Timeline)
	gone := []*metapb.LogPosition{original.applyInTerm(2), original.applyInTerm(2), original.applyInTerm(3)}

	check := func() {
		t.Helper()
		_, lost := copied.logPosition(kept...)
		require.False(t, lost)
		for _, p := range gone {
			_, lost := copied.logPosition(kept[0], p)
			require.True(t, lost, "%v", p)
		}
	}
	check()
	// The copy continues with two entries of Raft's own, and then uses the same Raft term as the
	// original.
	copied.index, copied.seed = copied.index+2, copied.seed+1000
	for range 10 {
		kept = append(kept, copied.applyInTerm(3))
		check()
	}
	copied.restore(time.Unix(plausibleSecondsMin+100, 0))
	require.NotEqual(t, kept[len(kept)-1].Timeline, copied.applyInTerm(3).Timeline)
	check()
}

// A standby accepts requests only from a timeline of the primary that an exchange has checked, and
// no switch succeeds with a rolled-back site (I34).
func TestStandbyTakesRequestsOnlyFromCheckedTimelines(t *testing.T) {
	a, b := newSites(t)
	here, first, second := b.applyInTerm(1), &metapb.LogPosition{Timeline: 1, Index: 10}, &metapb.LogPosition{Timeline: 2, Index: 5}
	remove := func(from *metapb.LogPosition, meantFor uint64) *metapb.Result {
		a.number++
		own := a.pair()
		return b.try(&metapb.Command{
			Replica: &metapb.Replica{
				Pair: own.Id, Token: own.Token, Turn: 1, Number: a.number, Version: &metapb.ReplicaVersion{Version: stamp(1, 0, 0)},
				Position: from, StandbyTimeline: meantFor,
			},
			Op: &metapb.Command_AmendReplica{AmendReplica: &metapb.AmendReplica{Bucket: b.ref(), Key: "k", Remove: true}},
		})
	}
	meet := func(s *site, told *metapb.PeerPosition) {
		c := s.setPairCommand(metapb.PairAction_PAIR_MEET)
		c.GetSetPair().Position = told
		s.do(c)
	}
	require.Empty(t, remove(first, here.Timeline).Message)
	for _, refused := range []*metapb.Result{remove(second, here.Timeline), remove(nil, 0), remove(first, here.Timeline+1)} {
		require.Equal(t, object.ReplicaUnchecked, refused.Message)
	}
	meet(b, &metapb.PeerPosition{Now: second, Checked: []*metapb.LogPosition{{Timeline: 1, Index: 9}}})
	require.Equal(t, object.ReplicaUnchecked, remove(second, here.Timeline).Message, "the primary has not checked the last request")
	meet(b, &metapb.PeerPosition{Now: second, Checked: []*metapb.LogPosition{first}})
	require.Empty(t, remove(second, here.Timeline).Message)
	require.Equal(t, object.ReplicaUnchecked, remove(first, here.Timeline).Message)

	// The primary hands over only to the timeline of the standby that has confirmed its requests.
	a.advance(&metapb.AdvanceWorker{Replication: &metapb.ReplicationProgress{Held: []*metapb.LogPosition{first}}})
	a.do(a.setPairCommand(metapb.PairAction_PAIR_LEAVE))
	handOver := func(to *metapb.LogPosition) *metapb.Command {
		c := a.setPairCommand(metapb.PairAction_PAIR_HAND_OVER)
		c.GetSetPair().Position = &metapb.PeerPosition{Now: to}
		return c
	}
	a.refused(errs.InvalidBucketState, handOver(second))
	a.do(handOver(first))
	meet(b, &metapb.PeerPosition{Now: second, RolledBack: true})
	require.Equal(t, []any{pairing.Standby, true}, []any{b.role(), pairing.Incomplete(b.row().Pair)}, "a rolled-back standby does not take over")
}

func TestNewBucketsGetANonceOnlyFromItsLevel(t *testing.T) {
	h := newHarness(t, 1)
	h.do(raiseCommand(levelSettings - 1))
	h.bucket("old")
	h.do(raiseCommand(levelSettings))
	h.bucket("new")
	require.Empty(t, h.bucketRow("old").Nonce)
	require.Len(t, h.bucketRow("new").Nonce, bucketNonceBytes)
}
