package consensus

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/meta"
	"minikv/proto/metapb"
)

// forwarding is a leader and a follower that has caught up with it.
type forwarding struct {
	t                *testing.T
	group            *group
	leader, follower *Node
}

func newForwarding(t *testing.T) *forwarding {
	g, leader, follower := twoVoters(t)
	foundCluster(t, leader)
	f := &forwarding{t, g, leader, follower}
	f.write("bucket")
	return f
}

func (f *forwarding) write(bucket string) {
	createBucket(f.t, f.leader, bucket)
	awaitApplied(f.t, f.follower, f.leader.Applied())
}

func (f *forwarding) tickEpoch() {
	_, err := f.leader.Propose(f.t.Context(), &metapb.Command{Op: &metapb.Command_TickEpoch{TickEpoch: &metapb.TickEpoch{From: 1, HorizonLag: 2}}})
	require.NoError(f.t, err)
	require.Eventually(f.t, func() bool {
		return len(f.leader.Status().Digests) > 0 && len(f.follower.Status().Digests) > 0
	}, time.Minute, time.Second)
}

func bucketQuery() *metapb.Query {
	return &metapb.Query{Asker: &metapb.Asker{Level: meta.Level},
		Q: &metapb.Query_GetBucket{GetBucket: &metapb.GetBucketQuery{Name: "bucket"}}}
}

// A follower answers only from exactly the state that the leader has confirmed (C10, I2).
func TestFollowerAnswersOnlyFromTheLeadersState(t *testing.T) {
	byFollower, byLeader, askedAgain := []bool{true}, []bool{false}, []bool{true, false}
	for name, c := range map[string]struct {
		before    func(*forwarding)
		sent      func(*forwarding, *metapb.Query) // runs before the leader gets the query
		confirmed func(*forwarding)                // runs before the follower gets a confirmation
		want      []bool                           // SameState of each answer of the leader
	}{
		"same state":    {want: byFollower},
		"same digests":  {before: (*forwarding).tickEpoch, want: byFollower},
		"behind":        {sent: func(f *forwarding, _ *metapb.Query) { f.write("later") }, want: byLeader},
		"ahead":         {sent: func(_ *forwarding, q *metapb.Query) { q.Follower.Index++ }, want: byLeader},
		"other term":    {sent: func(_ *forwarding, q *metapb.Query) { q.Follower.Term++ }, want: byLeader},
		"other history": {sent: func(_ *forwarding, q *metapb.Query) { q.Follower.TermBeganNs++ }, want: byLeader},
		"older leader":  {sent: func(_ *forwarding, q *metapb.Query) { q.Follower = nil }, want: byLeader},
		"moved on":      {confirmed: func(f *forwarding) { f.write("later") }, want: askedAgain},
		"restoring": {want: askedAgain, confirmed: func(f *forwarding) {
			f.follower.state.mu.Lock()
			f.t.Cleanup(f.follower.state.mu.Unlock)
		}},
		"other rows": {want: byLeader, before: func(f *forwarding) {
			b := f.follower.state.db.NewBatch()
			require.NoError(f.t, b.Set([]byte("zz"), []byte("nobody wrote this")))
			require.NoError(f.t, b.Commit())
			f.tickEpoch()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newForwarding(t)
				if c.before != nil {
					c.before(f)
				}
				var got []bool
				a, err := f.follower.Forward(t.Context(), bucketQuery(), func(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
					if c.sent != nil {
						c.sent(f, q)
					}
					a, err := f.leader.Read(ctx, q)
					got = append(got, a.GetSameState())
					if a.GetSameState() && c.confirmed != nil {
						c.confirmed(f)
					}
					return a, err
				})
				require.NoError(t, err)
				require.Equal(t, c.want, got)
				require.Equal(t, "bucket", a.GetBucket().GetName())
				require.Equal(t, f.leader.Applied(), a.Index)
			})
		})
	}
}

// A leader without a majority confirms no state, even its own (I14).
func TestAMinorityConfirmsNoState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newForwarding(t)
		q := bucketQuery()
		q.Follower = f.follower.replicaState()
		f.group.stop(t, f.follower)
		_, err := f.leader.Read(t.Context(), q)
		require.Error(t, err)
	})
}

func TestFollowerAvoidsItsDatabaseWhileAReadHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(Node)
		disk := make(chan *int)
		fast := func() *int { return new(int) }
		require.Nil(t, readInTime(n, func() *int { return <-disk }))
		require.Nil(t, readInTime(n, fast))
		close(disk)
		synctest.Wait()
		require.NotNil(t, readInTime(n, fast))
	})
}
