package consensus

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
)

// cutOffLeader returns the read path of a leader in term 5 that cannot reach any other voter.
func cutOffLeader(self raft.ServerID, voters int) (*reads, *fakeView) {
	v := &fakeView{state: raft.Leader, term: 5, n: voters}
	r := &reads{self: self, raft: v, confirmer: confirmFunc(func(context.Context, raft.Server, uint64) error {
		return errs.E("test", errs.Unavailable, "down")
	})}
	r.setReady(5)
	return r, v
}

// The term of a forwarding coordinator replaces a round of confirmations only if that coordinator
// and the leader form a majority (C6, I14).
func TestTheCallersTermConfirmsAMajorityOnly(t *testing.T) {
	for _, c := range []struct {
		name         string
		self, caller raft.ServerID
		voters       int
		term         uint64
		confirmed    bool
	}{
		{"three voters", "0", "1", 3, 5, true},
		{"two voters", "0", "1", 2, 5, true},
		{"four voters", "0", "1", 4, 5, false},
		{"five voters", "0", "1", 5, 5, false},
		{"the caller is behind", "0", "1", 3, 4, false},
		{"the leader was frozen during an election", "0", "1", 3, 6, false},
		{"the caller has no vote", "0", "learner", 3, 5, false},
		{"the caller is the leader", "0", "0", 3, 5, false},
		{"the leader has no vote", "removed", "1", 3, 5, false},
	} {
		r, _ := cutOffLeader(c.self, c.voters)
		ctx, confirmed := r.confirmedBy(t.Context(), c.caller, c.term)
		require.Equal(t, c.confirmed, confirmed, c.name)
		require.Equal(t, c.confirmed, r.confirm(ctx) == nil, c.name)
		require.Error(t, r.confirm(t.Context()), "%s: another read", c.name)
		r.close()
	}
}

func TestAConfirmationHoldsForItsTermOnly(t *testing.T) {
	r, v := cutOffLeader("0", 3)
	defer r.close()
	ctx, confirmed := r.confirmedBy(t.Context(), "1", 5)
	require.True(t, confirmed)
	v.term = 7
	_, confirmed = r.confirmedBy(t.Context(), "1", 7)
	require.False(t, confirmed, "before the barrier of the term")
	require.Error(t, r.confirm(ctx))
	r.setReady(7)
	require.Error(t, r.confirm(ctx))
}

// A voter that stops responding delays one round, and a slow one is soon replaced by a faster one.
func TestRoundsAskTheFastestVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var delays sync.Map
		r, _ := cutOffLeader("0", 3)
		defer r.close()
		r.confirmer = confirmFunc(func(ctx context.Context, s raft.Server, _ uint64) error {
			delay, _ := delays.Load(s.ID)
			select {
			case <-time.After(delay.(time.Duration)):
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
		read := func(first, second time.Duration) time.Duration {
			delays.Store(raft.ServerID("1"), first)
			delays.Store(raft.ServerID("2"), second)
			begin := time.Now()
			require.NoError(t, r.confirm(t.Context()))
			return time.Since(begin)
		}
		const ms = time.Millisecond
		require.Equal(t, ms, read(2*ms, ms))
		require.Equal(t, askOthersAfter+9*ms, read(9*ms, time.Hour))
		for range askAllRounds - 1 {
			require.Equal(t, 9*ms, read(9*ms, ms))
		}
		time.Sleep(askAllEvery) // simulated time
		require.Equal(t, ms, read(9*ms, ms))
		require.Equal(t, ms, read(9*ms, ms))
	})
}
