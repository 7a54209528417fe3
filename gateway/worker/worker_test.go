package worker

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"minikv/coordinator/kv"
	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/throttle"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// store is the real metadata state machine without Raft. The tests run on a simulated clock, on
// which gateways poll the workers' rows once a second.
type store struct {
	t  *testing.T
	db *kv.DB
	m  *meta.Machine

	hasWork atomic.Bool

	mu    sync.Mutex
	index uint64
}

func newStore(t *testing.T) *store {
	db, err := kv.Open(vfs.NewMem(), "db", kv.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	m, err := meta.New(db)
	require.NoError(t, err)
	s := &store{t: t, db: db, m: m}
	s.hasWork.Store(true)
	s.must(&metapb.Command{Level: meta.Level, Op: &metapb.Command_CreateCluster{CreateCluster: &metapb.CreateCluster{
		Id: make([]byte, 16), Fsync: "always", Pool: &metapb.PoolRow{Shards: 1, Replication: 1, BlobSize: 4 << 20},
		Volumes: []*metapb.VolumeRow{{Number: 1, Id: []byte{1}}}, Shards: []*metapb.ShardRow{{Epoch: 1, Members: []uint32{1}}},
	}}})
	return s
}

func withStore(t *testing.T, test func(*testing.T, *store)) {
	synctest.Test(t, func(t *testing.T) {
		test(t, newStore(t))
	})
}

func (s *store) apply(c *metapb.Command) (*metapb.Result, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.index++
	c.Level, c.TimeMs = meta.LevelOf(c), time.Now().UnixMilli()
	b := s.db.NewBatch()
	results, err := s.m.Apply(b, s.index, &metapb.Entry{Level: c.Level, Commands: []*metapb.Command{c}})
	if err := errors.Join(err, b.SetApplied(s.index, 1), b.Commit()); err != nil {
		panic(err)
	}
	if r := results[0]; r.Failed {
		return r, errs.E("store", errs.Kind(r.Kind), "%s", r.Message)
	}
	return results[0], nil
}

func (s *store) must(c *metapb.Command) {
	_, err := s.apply(c)
	require.NoError(s.t, err)
}

// row returns the row of the only worker, or nil.
func (s *store) row() *metapb.WorkerRow {
	a, err := s.m.Read(&metapb.Query{Q: &metapb.Query_Workers{Workers: new(metapb.WorkersQuery)}})
	require.NoError(s.t, err)
	if all := a.GetWorkers().GetWorkers(); len(all) > 0 {
		return all[0]
	}
	return nil
}

// advanceSeconds advances the simulated clock, and waits until all goroutines are blocked.
func advanceSeconds(seconds int) {
	<-time.After(time.Duration(seconds) * time.Second)
	synctest.Wait()
}

// gateway is a fake gateway that runs one task against the store.
type gateway struct {
	*store
	stop func()
	runs atomic.Int64

	cutOff       atomic.Bool // if set, all metadata calls fail
	losesAnswers atomic.Bool // if set, commands are applied but return an error
}

func (g *gateway) Do(_ context.Context, c *metapb.Command) (*metapb.Result, error) {
	if g.cutOff.Load() {
		return nil, errs.E("gateway", errs.NotProposed, "cut off")
	}
	r, err := g.apply(c)
	if g.losesAnswers.Load() {
		return nil, errs.E("gateway", errs.IndeterminateResult, "the answer is lost")
	}
	return r, err
}

func (g *gateway) Read(_ context.Context, q *metapb.Query) (*metapb.Answer, error) {
	if g.cutOff.Load() {
		return nil, errs.E("gateway", errs.Unavailable, "cut off")
	}
	return g.m.Read(q)
}

func (g *gateway) Layout() *metapb.Layout              { return &metapb.Layout{Cluster: g.m.Cluster()} }
func (g *gateway) RefreshLayout(context.Context) error { return nil }

// start starts a gateway that runs a store-wide task with the Run and CanRun functions of task.
func (s *store) start(node string, task Task) *gateway {
	g, run := &gateway{store: s}, task.Run
	task.Name, task.Store = "test", true
	task.HasWork = func(*metapb.WorkerRow, *metapb.WorkersAnswer) bool { return s.hasWork.Load() }
	task.Run = func(ctx context.Context, turn *Turn) error {
		g.runs.Add(1)
		return run(ctx, turn)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { Run(ctx, Config{Meta: g, Node: node, Log: zap.NewNop(), Tasks: []Task{task}}) })
	g.stop = func() {
		cancel()
		running.Wait()
	}
	s.t.Cleanup(g.stop)
	return g
}

// step increments the worker's position, which is a single byte.
func step(ctx context.Context, turn *Turn) error {
	return turn.Advance(ctx, []byte{positionOf(turn.Row()) + 1})
}

func positionOf(row *metapb.WorkerRow) byte {
	if len(row.Position) == 0 {
		return 0
	}
	return row.Position[0]
}

var (
	steppingTask = Task{Run: step}
	errDown      = errs.E("test", errs.Unavailable, "the target is down")
	failingTask  = Task{Run: func(context.Context, *Turn) error { return errDown }}
)

func TestOneOfManyGatewaysRunsAWorker(t *testing.T) {
	withStore(t, func(t *testing.T, s *store) {
		a, b, c := s.start("a", steppingTask), s.start("b", steppingTask), s.start("c", steppingTask)
		advanceSeconds(4 * staleAfter)
		assert.ElementsMatch(t, []int64{4 * staleAfter, 0, 0}, []int64{a.runs.Load(), b.runs.Load(), c.runs.Load()})
		assert.EqualValues(t, 4*staleAfter, positionOf(s.row()))
	})
}

func TestALongRunIsNeitherRepeatedNorTakenOver(t *testing.T) {
	withStore(t, func(t *testing.T, s *store) {
		a := s.start("a", Task{Run: func(ctx context.Context, turn *Turn) error {
			assert.NoError(t, step(ctx, turn))
			for throttle.Sleep(ctx, 10*time.Second) == nil {
				assert.NoError(t, turn.Advance(ctx, nil))
				assert.EqualValues(t, 1, positionOf(turn.Row()))
			}
			return nil
		}})
		advanceSeconds(1)
		b := s.start("b", steppingTask)
		advanceSeconds(4 * staleAfter)
		assert.EqualValues(t, 1, a.runs.Load())
		assert.Zero(t, b.runs.Load())
		assert.EqualValues(t, 1, positionOf(s.row()))
	})
}

func TestAFrozenHolderLosesItsWorkerAndCannotAdvanceIt(t *testing.T) {
	withStore(t, func(t *testing.T, s *store) {
		thaw, late := make(chan struct{}), make(chan error, 1)
		a := s.start("a", Task{Run: func(ctx context.Context, turn *Turn) error {
			assert.NoError(t, turn.Advance(ctx, []byte{7}))
			select {
			case <-thaw:
			case <-ctx.Done():
				return nil
			}
			err := turn.Advance(ctx, []byte{200})
			late <- err
			return err
		}})
		advanceSeconds(1)
		s.start("b", steppingTask)
		advanceSeconds(staleAfter)
		require.Equal(t, "a", s.row().Node)
		advanceSeconds(1)
		require.Equal(t, "b", s.row().Node)
		require.EqualValues(t, 8, positionOf(s.row()), "the new holder continues from the position")

		close(thaw)
		require.Equal(t, errs.Conflict, errs.KindOf(<-late))
		advanceSeconds(2 * staleAfter)
		assert.EqualValues(t, 8+2*staleAfter, positionOf(s.row()))
		assert.EqualValues(t, 1, a.runs.Load())
	})
}

func TestAHolderThatWasCutOffDoesNotRunInItsOldTurn(t *testing.T) {
	withStore(t, func(t *testing.T, s *store) {
		a := s.start("a", steppingTask)
		advanceSeconds(1)
		a.cutOff.Store(true)
		s.start("b", steppingTask)
		advanceSeconds(staleAfter + 1)
		require.Equal(t, "b", s.row().Node)

		s.hasWork.Store(false)
		a.cutOff.Store(false)
		advanceSeconds(2)
		a.stop()
		assert.Equal(t, "b", s.row().Node, "a has released the turn of b")
		assert.EqualValues(t, 1, a.runs.Load())
	})
}

func TestIdleTimeDoesNotMakeAHolderStale(t *testing.T) {
	withStore(t, func(t *testing.T, s *store) {
		a := s.start("a", steppingTask)
		advanceSeconds(1)
		s.hasWork.Store(false)
		s.start("b", steppingTask)
		advanceSeconds(2 * staleAfter)
		require.EqualValues(t, 1, a.runs.Load())

		a.cutOff.Store(true)
		s.hasWork.Store(true)
		advanceSeconds(staleAfter - 1)
		assert.Equal(t, "a", s.row().Node)
		advanceSeconds(1)
		assert.Equal(t, "b", s.row().Node)
	})
}

func TestAGatewayThatStopsReleasesItsWorker(t *testing.T) {
	withStore(t, func(t *testing.T, s *store) {
		a := s.start("a", Task{Run: func(ctx context.Context, turn *Turn) error {
			assert.NoError(t, turn.Advance(ctx, []byte{7}))
			return errDown
		}})
		advanceSeconds(1)
		s.start("b", steppingTask)
		a.stop()
		require.Empty(t, s.row().Node)
		require.Equal(t, "the target is down", s.row().Error, "a release is no recovery")
		advanceSeconds(1)
		assert.Equal(t, "b", s.row().Node)
		assert.EqualValues(t, 8, positionOf(s.row()))
	})
}

func TestRestartedGatewayResumesImmediatelyInANewTurn(t *testing.T) {
	withStore(t, func(t *testing.T, s *store) {
		crashed := s.start("a", steppingTask)
		advanceSeconds(3)
		crashed.cutOff.Store(true)
		crashed.stop()
		before := s.row()
		require.Equal(t, "a", before.Node)

		s.start("a", steppingTask)
		advanceSeconds(1)
		assert.Greater(t, s.row().Turn, before.Turn)
		assert.EqualValues(t, 4, positionOf(s.row()))
	})
}

func TestAFailureShowsInTheRowUntilARetrySucceeds(t *testing.T) {
	withStore(t, func(t *testing.T, s *store) {
		var down atomic.Bool
		a := s.start("a", Task{Run: func(ctx context.Context, turn *Turn) error {
			switch {
			case positionOf(turn.Row()) == 0:
				return step(ctx, turn)
			case down.Load():
				return errDown
			}
			return nil
		}})
		down.Store(true)
		advanceSeconds(20 * backoffMax)
		require.Equal(t, "the target is down", s.row().Error)
		require.EqualValues(t, errs.Unavailable, s.row().ErrorKind)
		// After a few short pauses, each pause lasts between half of backoffMax and all of it.
		require.GreaterOrEqual(t, a.runs.Load(), int64(20))
		require.LessOrEqual(t, a.runs.Load(), int64(40+8))

		down.Store(false)
		advanceSeconds(backoffMax)
		require.Empty(t, s.row().Error)
		require.EqualValues(t, 1, positionOf(s.row()))

		before := a.runs.Load()
		down.Store(true)
		advanceSeconds(3)
		assert.Equal(t, before+3, a.runs.Load(), "the pauses begin short again")
	})
}

func TestAnotherInvalidSettingReplacesTheErrorInTheRow(t *testing.T) {
	withStore(t, func(t *testing.T, s *store) {
		var cause atomic.Value
		s.start("a", Task{Run: func(context.Context, *Turn) error { return errs.E("", errs.InvalidRequest, "%s", cause.Load()) }})
		for _, text := range []string{"it is paused", "its key is missing"} {
			cause.Store(text)
			advanceSeconds(2 * backoffMax)
			require.Equal(t, text, s.row().Error)
		}
	})
}

func TestAHolderThatKeepsFailingIsReplaced(t *testing.T) {
	withStore(t, func(t *testing.T, s *store) {
		s.start("a", failingTask)
		advanceSeconds(1)
		s.start("b", steppingTask)
		advanceSeconds(staleAfter + 1)
		assert.Equal(t, "b", s.row().Node)
		assert.Empty(t, s.row().Error)
	})
}

func TestAStepWhoseAnswerWasLostIsNotRepeated(t *testing.T) {
	withStore(t, func(t *testing.T, s *store) {
		a := s.start("a", steppingTask)
		advanceSeconds(1)
		a.losesAnswers.Store(true)
		advanceSeconds(1)
		a.losesAnswers.Store(false)
		advanceSeconds(1)
		assert.EqualValues(t, 3, a.runs.Load())
		assert.EqualValues(t, 3, positionOf(s.row()))
		assert.Empty(t, s.row().Error)
	})
}

func TestWorkerThatNoGatewayCanRunShowsTheReason(t *testing.T) {
	withStore(t, func(t *testing.T, s *store) {
		unable := s.start("a", Task{Run: step, CanRun: func(*metapb.WorkerRow) error { return errDown }})
		advanceSeconds(unableDelay)
		require.Nil(t, s.row(), "other gateways get their chance first")
		advanceSeconds(1)
		explained := s.row()
		require.Equal(t, "the target is down", explained.GetError())
		require.Empty(t, explained.Node)
		advanceSeconds(2 * staleAfter)
		require.Equal(t, explained.Beat, s.row().Beat, "the reason is written once")

		able := s.start("b", steppingTask)
		advanceSeconds(1)
		require.Equal(t, "b", s.row().Node)
		require.Empty(t, s.row().Error)

		able.cutOff.Store(true)
		advanceSeconds(staleAfter + unableDelay + 1)
		assert.Equal(t, "the target is down", s.row().Error, "after the only able gateway has died")
		assert.Zero(t, unable.runs.Load())
	})
}

func TestATaskGetsOnlyTheRowsOfItsName(t *testing.T) {
	bucket := []byte{1}
	all := &metapb.WorkersAnswer{Workers: []*metapb.WorkerRow{
		{Name: "move"}, {BucketId: bucket, Name: "notify/a"}, {BucketId: bucket, Name: "notifyx/a"},
	}}
	names := func(task Task) (names []string) {
		for _, row := range rowsOf(task, all) {
			names = append(names, row.Name)
		}
		return names
	}
	assert.Equal(t, []string{"move"}, names(Task{Name: "move", Store: true}))
	assert.Equal(t, []string{"notify/a"}, names(Task{Name: "notify"}))
	assert.Equal(t, []string{"notify/a", "notify"}, names(Task{Name: "notify", Store: true}))
}

// The state machine refuses an error text that is too long, and protobuf refuses invalid UTF-8.
func TestSetErrorMakesAnyTextFitTheRow(t *testing.T) {
	op := new(metapb.AdvanceWorker)
	SetError(op, errors.New("x"+strings.Repeat("é", errorBytesMax)))
	assert.Len(t, op.Error, errorBytesMax-1)
	assert.True(t, utf8.ValidString(op.Error))
}
