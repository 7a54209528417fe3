package consensus

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"minikv/coordinator/meta"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// TestCertainCommitFollowsWhatEntriesState checks which entries the log alone shows to be committed
// (I29). An entry that states nothing, like those of older releases, implies two undecided ones.
func TestCertainCommitFollowsWhatEntriesState(t *testing.T) {
	const barrier, newTerm = 1000, 1001
	for name, c := range map[string]struct {
		stated []uint32
		want   uint64
	}{
		"two that state nothing":         {[]uint32{0, 0}, 0},
		"five that state nothing":        {[]uint32{0, 0, 0, 0, 0}, 3},
		"all are undecided":              {[]uint32{0, 0, 3, 4, 5}, 0},
		"a steady window":                {[]uint32{0, 0, 3, 4, 4, 4}, 2},
		"the window has shrunk":          {[]uint32{0, 0, 3, 4, 5, 0}, 4},
		"an earlier entry shows more":    {[]uint32{0, 0, 0, 0, 9}, 2},
		"less than two is not believed":  {[]uint32{1, 1, 1}, 1},
		"other entries do not count":     {[]uint32{0, 0, barrier, 3, barrier}, 0},
		"a term proves nothing of older": {[]uint32{0, 0, 3, newTerm, 0, 0}, 0},
		"an older term proves its own":   {[]uint32{0, 0, 3, 3, newTerm, 0, 0, 3}, 1},
	} {
		s := openTestLog(t, vfs.NewMem())
		s.applied = func() uint64 { return 0 }
		term := uint64(1)
		for i, stated := range c.stated {
			if stated == newTerm {
				term++
			}
			l := &raft.Log{Index: uint64(i + 1), Term: term, Type: raft.LogBarrier}
			if stated < barrier {
				data, err := meta.EncodeEntry(nil, &metapb.Entry{Level: 1, Commands: []*metapb.Command{sizedCommand("k", 1)}, Undecided: stated})
				require.NoError(t, err)
				l.Type, l.Data = raft.LogCommand, data
			}
			require.NoError(t, s.StoreLog(l))
		}
		got, err := s.lastCertainCommit(1, uint64(len(c.stated)))
		require.NoError(t, err)
		require.Equal(t, c.want, got, name)
	}
}

// TestEntriesStateHowManyAreUndecided checks that no entry implies fewer undecided ones than there
// are (I29), and that a leader has more than two only if entries are slow.
func TestEntriesStateHowManyAreUndecided(t *testing.T) {
	for name, c := range map[string]struct {
		latency time.Duration
		bytes   int
		most    int
	}{
		"slow":          {101 * time.Millisecond, 10, 21},
		"quick":         {9 * time.Millisecond, 10, groupsInFlight},
		"large entries": {101 * time.Millisecond, groupBytesMax, 4},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := &fakeRaft{held: true}
			var decidedAt []time.Time
			most := 0
			p := newProposer(func(b []byte) applyFuture {
				f := r.apply(b).(*fakeFuture)
				time.AfterFunc(c.latency, func() { close(f.ready) })
				decidedAt = append(decidedAt, time.Now().Add(c.latency))
				for !decidedAt[0].After(time.Now()) {
					decidedAt = decidedAt[1:]
				}
				e := r.entries[len(r.entries)-1]
				if undecidedAt(b) < uint64(len(decidedAt)) || (e.Undecided > 0) != (e.Level == object.LevelFloor) {
					t.Errorf("%s: with %d undecided, an entry of level %d states %d", name, len(decidedAt), e.Level, e.Undecided)
				}
				most = max(most, int(undecidedAt(b)))
				return f
			}, always, time.Now, nil)
			var wg sync.WaitGroup
			propose := func(key string) {
				if _, err := p.propose(t.Context(), sizedCommand(key, c.bytes)); err != nil {
					t.Error(err)
				}
			}
			for range 3 {
				propose("measures the latency")
				time.Sleep(time.Second)
			}
			for i := range 150 {
				wg.Go(func() { propose(fmt.Sprint(i)) })
				time.Sleep(time.Millisecond)
			}
			wg.Wait()
			p.close(time.Second)
			require.InDelta(t, c.most, most, float64(c.most/10), name)
		})
	}
}

// TestOverlappingEntriesOfADeposedLeaderAreReplaced checks that many undecided entries are not
// taken for lost writes (I29).
func TestOverlappingEntriesOfADeposedLeaderAreReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, all, wires := threeWiredVoters(t)
		old := all[0]
		raise := &metapb.Command{Op: &metapb.Command_RaiseLevel{RaiseLevel: &metapb.RaiseLevel{Level: meta.Level}}}
		_, err := old.Propose(t.Context(), raise)
		require.NoError(t, err)
		wires[0].delay.Store(int64(100 * time.Millisecond))
		for i := range 30 {
			createBucket(t, old, fmt.Sprint("bucket-", i))
		}

		wires[0].cut.Store(true)
		committed := old.Applied()
		var wg sync.WaitGroup
		for i := range 20 {
			wg.Go(func() {
				if _, err := old.Propose(t.Context(), sizedCommand(fmt.Sprint(i), 1)); err == nil {
					t.Error("a minority took a write")
				}
			})
			time.Sleep(10 * time.Millisecond)
		}
		// Count before the proposals end, because the next leader may have replaced them by then.
		require.Equal(t, committed+20, old.Status().LastIndex)
		wg.Wait()

		next := g.leader(t)
		createBucket(t, next, "by-the-next-leader")
		awaitApplied(t, old, next.Applied())
		require.Zero(t, old.Status().KeptFrom)
		require.Equal(t, hash(t, next), hash(t, old))
	})
}
