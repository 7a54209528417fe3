package feed

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"minikv/coordinator/kv"
	"minikv/coordinator/meta"
	"minikv/gateway/worker"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/testutil/testenv"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// store is the real metadata state machine without Raft. It has one bucket, whose worker is named
// "test/target". The tests run on a simulated clock.
type store struct {
	t      *testing.T
	db     *kv.DB
	m      *meta.Machine
	bucket *metapb.BucketRow

	mu       sync.Mutex
	index    uint64
	advances int
	random   *rand.Rand // decides which calls are slow or fail
}

func withStore(t *testing.T, test func(*testing.T, *store)) {
	synctest.Test(t, func(t *testing.T) {
		db, err := kv.Open(vfs.NewMem(), "db", kv.Options{MemTableBytes: 8 << 20})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, db.Close()) })
		m, err := meta.New(db)
		require.NoError(t, err)
		s := &store{t: t, db: db, m: m, random: testenv.Rand(t)}
		s.must(&metapb.Command{Op: &metapb.Command_CreateCluster{CreateCluster: &metapb.CreateCluster{
			Id: make([]byte, 16), Fsync: "always", Pool: &metapb.PoolRow{Shards: 1, Replication: 1, BlobSize: 4 << 20},
			Volumes: []*metapb.VolumeRow{{Number: 1, Id: []byte{1}}}, Shards: []*metapb.ShardRow{{Epoch: 1, Members: []uint32{1}}},
		}}})
		s.bucket = s.must(&metapb.Command{Op: &metapb.Command_CreateBucket{CreateBucket: &metapb.CreateBucket{Name: "b", Owner: "o"}}}).GetBucket()
		s.setRules("first", "target")
		test(t, s)
	})
}

func (s *store) apply(c *metapb.Command) (*metapb.Result, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.index++
	if c.GetAdvanceWorker() != nil {
		s.advances++
	}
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

func (s *store) must(c *metapb.Command) *metapb.Result {
	r, err := s.apply(c)
	require.NoError(s.t, err)
	return r
}

func (s *store) ref() *metapb.BucketRef {
	return &metapb.BucketRef{Name: s.bucket.Name, Id: s.bucket.Id, Revision: s.bucket.Revision}
}

func (s *store) setRules(text string, targets ...string) {
	s.bucket = s.must(&metapb.Command{Op: &metapb.Command_SetBucketConfig{SetBucketConfig: &metapb.SetBucketConfig{
		Bucket: s.ref(), Name: "rules", Document: []byte(text), Workers: &metapb.WorkerSet{Kind: "test", Names: targets},
	}}}).GetBucket()
}

func (s *store) put(keys ...string) {
	batch := &metapb.Batch{Bucket: s.ref()}
	for _, key := range keys {
		batch.Ops = append(batch.Ops, &metapb.BatchOp{Key: key, Op: &metapb.BatchOp_Put{Put: &metapb.BatchPut{Object: &metapb.NewObject{Etag: make([]byte, 16)}}}})
	}
	s.must(&metapb.Command{Op: &metapb.Command_Batch{Batch: batch}})
}

func (s *store) worker() *metapb.WorkerRow {
	a, err := s.m.Read(&metapb.Query{Q: &metapb.Query_Workers{Workers: new(metapb.WorkersQuery)}})
	require.NoError(s.t, err)
	return a.GetWorkers().Workers[0]
}

func (s *store) position() uint64 { return object.PositionNumber(s.worker().Position) }

func (s *store) checkpoints() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.advances
}

// advanceTime advances the simulated clock, and waits until all goroutines are blocked.
func advanceTime(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// gateway is a fake gateway that runs workers against the store. While cutOff is set, all its
// metadata calls fail. While lossy is set, a quarter of the responses are lost.
type gateway struct {
	*store
	hub           *Hub
	cutOff, lossy atomic.Bool
	stop          func()
}

func (g *gateway) Do(_ context.Context, c *metapb.Command) (*metapb.Result, error) {
	if g.cutOff.Load() {
		return nil, errs.E("gateway", errs.NotProposed, "cut off")
	}
	r, err := g.apply(c)
	if g.lossy.Load() && g.random.IntN(4) == 0 {
		return nil, errs.E("gateway", errs.IndeterminateResult, "the answer is lost")
	}
	return r, err
}

func (g *gateway) Read(_ context.Context, q *metapb.Query) (*metapb.Answer, error) {
	if g.cutOff.Load() || g.lossy.Load() && g.random.IntN(4) == 0 {
		return nil, errs.E("gateway", errs.Unavailable, "cut off")
	}
	return g.m.Read(q)
}

func (g *gateway) Layout() *metapb.Layout              { return &metapb.Layout{Cluster: g.m.Cluster()} }
func (g *gateway) RefreshLayout(context.Context) error { return nil }

func (s *store) open(node string, open func(context.Context, *Delivery) (Sender, error)) *gateway {
	g := &gateway{store: s}
	g.hub = NewHub(Config{Meta: g, Node: node})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { g.hub.Run(ctx) })
	running.Go(func() {
		worker.Run(ctx, worker.Config{Meta: g, Node: node, Log: zap.NewNop(), Tasks: []worker.Task{g.hub.Task(Kind{Name: "test", Open: open})}})
	})
	g.stop = func() {
		cancel()
		running.Wait()
		assert.Zero(s.t, g.hub.buffered.Load())
	}
	s.t.Cleanup(g.stop)
	return g
}

// target is a fake target that records the changes that it accepts.
type target struct {
	t      *testing.T
	refuse func(Change) error // may be nil

	mu      sync.Mutex
	times   map[uint64]int    // number of deliveries, by change number
	newest  map[string]uint64 // highest change number that was delivered, by key
	repeats int
}

func newTarget(t *testing.T, refuse func(Change) error) *target {
	return &target{t: t, refuse: refuse, times: map[uint64]int{}, newest: map[string]uint64{}}
}

func (x *target) send(_ context.Context, c Change) error {
	if x.refuse != nil {
		if err := x.refuse(c); err != nil {
			return err
		}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.times[c.Number]++; x.times[c.Number] > 1 {
		x.repeats++
		return nil
	}
	assert.Greater(x.t, c.Number, x.newest[c.Key], "first deliveries of %s are out of order", c.Key)
	x.newest[c.Key] = c.Number
	return nil
}

func (x *target) open(context.Context, *Delivery) (Sender, error) { return Sender{Send: x.send}, nil }

// counts returns the number of distinct changes that have arrived, and the number of repeated
// deliveries.
func (x *target) counts() [2]int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return [2]int{len(x.times), x.repeats}
}

func numberedKeys(n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprint("key", i))
	}
	return keys
}

var errDown = errors.New("the target is down")

// Every change arrives, and the first deliveries of each key are in order (I18), even while
// gateways stop, crash and are cut off, and the target fails.
func TestEveryChangeArrivesInOrder(t *testing.T) {
	withStore(t, func(t *testing.T, s *store) {
		var down atomic.Bool
		x := newTarget(t, func(Change) error {
			<-time.After(time.Duration(s.random.Int64N(int64(300 * time.Millisecond))))
			if down.Load() || s.random.IntN(10) == 0 {
				return errDown
			}
			return nil
		})
		gates, total := []*gateway{s.open("g0", x.open), s.open("g1", x.open)}, 0
		steps := testenv.Rand(t)
		for range 60 {
			keys := numberedKeys(30)[steps.IntN(30):]
			s.put(keys...)
			total += len(keys)
			switch i := steps.IntN(2); steps.IntN(8) {
			case 0:
				// Cutting the gateway off before it stops simulates a crash instead of a clean shutdown.
				gates[i].cutOff.Store(steps.IntN(2) == 0)
				gates[i].stop()
				gates[i] = s.open(fmt.Sprint("g", i), x.open)
			case 1, 2:
				gates[i].cutOff.Store(!gates[i].cutOff.Load())
			case 3:
				gates[i].lossy.Store(true)
			case 4:
				down.Store(!down.Load())
			}
			advanceTime(time.Duration(steps.Int64N(int64(4 * time.Second))))
			x.mu.Lock()
			for n := range s.position() {
				require.NotZero(t, x.times[n+1], "the position is beyond change %d", n+1)
			}
			x.mu.Unlock()
		}
		down.Store(false)
		gates[0].cutOff.Store(true)
		gates[1].cutOff.Store(false)
		for waited := 0; s.position() < uint64(total) || s.worker().Error != ""; waited++ {
			require.Less(t, waited, 600)
			advanceTime(time.Second)
		}
		require.Equal(t, total, x.counts()[0])
	})
}

func TestIdleWorkerWritesNoCheckpointsAndDeliversPromptly(t *testing.T) {
	withStore(t, func(t *testing.T, s *store) {
		x := newTarget(t, nil)
		first := s.open("g0", x.open)
		advanceTime(time.Minute + time.Second/2)
		require.Zero(t, s.checkpoints())
		s.put("k")
		advanceTime(2 * pollEvery)
		require.Equal(t, [2]int{1, 0}, x.counts())

		s.put(numberedKeys(3000)...)
		advanceTime(2 * pollEvery)
		require.Equal(t, [2]int{3001, 0}, x.counts())
		first.stop()
		require.LessOrEqual(t, s.checkpoints(), 3)
		s.open("g1", x.open)
		advanceTime(5 * time.Second)
		require.Equal(t, [2]int{3001, 0}, x.counts(), "a shutdown repeats nothing")
	})
}

// A change that the target always refuses blocks only its own lane, until the window is full.
// Skipping the change does not repeat any delivery.
func TestARefusedChangeIsVisibleUntilItIsSkipped(t *testing.T) {
	withStore(t, func(t *testing.T, s *store) {
		var alone atomic.Bool
		x := newTarget(t, func(c Change) error {
			if c.Number != 1 {
				return nil
			}
			alone.Store(c.Alone)
			return errors.New("too large")
		})
		s.open("g0", x.open)
		s.open("g1", x.open)
		s.put("poison")
		advanceTime(10 * time.Second)
		require.False(t, alone.Load())
		s.put(numberedKeys(aheadChanges / 2)...)
		s.put(numberedKeys(aheadChanges / 2)...)
		s.put("beyond")
		turn := s.worker().Turn
		advanceTime(3 * time.Minute)
		w := s.worker()
		require.Equal(t, []any{"too large", turn, uint64(0), true}, []any{w.Error, w.Turn, s.position(), alone.Load()})
		require.Greater(t, x.counts()[0], aheadChanges*3/4)
		require.Zero(t, x.newest["beyond"])

		s.must(&metapb.Command{Op: &metapb.Command_UpdateWorker{UpdateWorker: &metapb.UpdateWorker{BucketId: w.BucketId, Name: w.Name, Skip: 1}}})
		advanceTime(2 * time.Second)
		require.Equal(t, [2]int{aheadChanges + 1, 0}, x.counts())
		require.Equal(t, []any{"", w.Head}, []any{s.worker().Error, s.position()})
	})
}

func TestAnotherGatewayTriesATargetThatTheHolderCannotReach(t *testing.T) {
	withStore(t, func(t *testing.T, s *store) {
		var attempts atomic.Int64
		s.open("g0", newTarget(t, func(Change) error { attempts.Add(1); return errDown }).open)
		s.put("k")
		advanceTime(time.Minute)
		require.InDelta(t, 9, attempts.Load(), 2, "the pauses grow")
		x := newTarget(t, nil)
		s.open("g1", x.open)
		advanceTime(2 * time.Minute)
		require.Equal(t, [2]int{1, 0}, x.counts())
		require.Empty(t, s.worker().Error)
	})
}

func TestTrimmedChangesAreCountedAsLostAndNotSent(t *testing.T) {
	withStore(t, func(t *testing.T, s *store) {
		var down atomic.Bool
		down.Store(true)
		x := newTarget(t, func(Change) error { return map[bool]error{true: errDown}[down.Load()] })
		s.open("g0", x.open)
		s.put(numberedKeys(100)...)
		advanceTime(10 * time.Second)
		s.put("key0")
		now := time.Now().UnixMilli()
		s.must(&metapb.Command{Op: &metapb.Command_TrimFeed{TrimFeed: &metapb.TrimFeed{BucketId: s.bucket.Id, BeforeMs: now, UnsentBeforeMs: now}}})
		advanceTime(time.Second)
		down.Store(false)
		advanceTime(5 * time.Second)
		require.Equal(t, [2]int{1, 0}, x.counts())
		require.Equal(t, []uint64{100, 101}, []uint64{s.worker().Lost, s.position()})
	})
}

func TestSenderHooksAreCalledInOrder(t *testing.T) {
	withStore(t, func(t *testing.T, s *store) {
		var (
			mu     sync.Mutex
			log    []string
			opened atomic.Pointer[Delivery]
			inLane atomic.Int32
		)
		note := func(format string, args ...any) {
			mu.Lock()
			defer mu.Unlock()
			log = append(log, fmt.Sprintf(format, args...))
		}
		noted := func(want ...string) {
			t.Helper()
			advanceTime(3 * time.Second)
			mu.Lock()
			defer mu.Unlock()
			require.Equal(t, want, log)
			log = nil
		}
		work := func() {
			assert.EqualValues(t, 1, inLane.Add(1))
			<-time.After(time.Second / 2)
			inLane.Add(-1)
		}
		s.open("g0", func(_ context.Context, d *Delivery) (Sender, error) {
			if opened.Swap(d) == nil {
				return Sender{}, errors.New("not yet")
			}
			return Sender{
				Configure: func(b *Bucket) error { note("%s of %s", b.Document("rules"), d.Target()); return nil },
				Send:      func(_ context.Context, c Change) error { work(); note("send %s", c.Key); return Ignored },
				Checkpoint: func(_ context.Context, op *metapb.AdvanceWorker) error {
					note("at %d%s", object.PositionNumber(op.Position), op.Error)
					_, err := s.apply(&metapb.Command{Op: &metapb.Command_AdvanceWorker{AdvanceWorker: op}})
					return err
				},
				Close: func() { note("close") },
			}, nil
		})
		advanceTime(1500 * time.Millisecond)
		require.Equal(t, "not yet", s.worker().Error)
		noted("first of target", "at 0")

		s.setRules("second", "target")
		s.put("k")
		require.NoError(t, opened.Load().InLane(t.Context(), "k", func(_ context.Context, lane int) error {
			work()
			note("lane %d", lane)
			return nil
		}))
		noted("second of target", fmt.Sprint("lane ", LaneOf("k")), "send k", "at 1")
		opened.Load().Checkpoint()
		noted("at 1")
		opened.Load().Report(errors.New(" with parked changes"))
		noted("at 1 with parked changes")
		s.setRules("third")
		noted("close")
	})
}
