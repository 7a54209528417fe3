package coordinator_test

import (
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	iofs "io/fs"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"minikv/coordinator"
	"minikv/internal/cluster/metaclient"
	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/testutil/testenv"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// fakeVolumes records the blobs that it is asked to delete. It fails while down is set.
type fakeVolumes struct {
	mu      sync.Mutex
	down    bool
	deleted map[object.BlobID]int
}

func (v *fakeVolumes) Delete(_ context.Context, _ uint32, ids ...object.BlobID) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.down {
		return errs.E("test", errs.Unavailable, "down")
	}
	for _, id := range ids {
		v.deleted[id]++
	}
	return nil
}

// clock is a fake clock that only the test advances. Background loops that wait on it never wake
// up.
type clock struct {
	mu     sync.Mutex
	now    time.Time
	passed time.Duration
}

func (c *clock) Now() time.Time                       { c.mu.Lock(); defer c.mu.Unlock(); return c.now }
func (c *clock) After(time.Duration) <-chan time.Time { return nil }
func (c *clock) Elapsed() time.Duration               { c.mu.Lock(); defer c.mu.Unlock(); return c.passed }

// move advances both the wall clock and the monotonic clock. In contrast, jump changes only the
// wall clock.
func (c *clock) move(d time.Duration) {
	c.mu.Lock()
	c.now, c.passed = c.now.Add(d), c.passed+d
	c.mu.Unlock()
}
func (c *clock) jump(d time.Duration) { c.mu.Lock(); c.now = c.now.Add(d); c.mu.Unlock() }

const testBlobSize = 4 << 20

// writeRun returns a write of a run with n blobs, each confirmed by all members of its shard.
func writeRun(t testing.TB, m *metaclient.Client, n uint32) (*metapb.Written, object.RunBase) {
	t.Helper()
	var random [12]byte
	for i := range random {
		random[i] = byte(rand.Uint32())
	}
	base := object.NewRunBase(0, random)
	l := m.Layout()
	w := &metapb.Written{LowestEpoch: l.Cluster.Epoch, Run: &metapb.Run{
		Base: base[:], BlobSize: testBlobSize, Length: uint64(n) * testBlobSize, Ranges: []*metapb.CounterRange{{Count: n}},
	}}
	byShard := map[uint32][]uint32{}
	for i := range n {
		s := base.Blob(i).Shard(uint32(len(l.Shards)))
		byShard[s] = append(byShard[s], i)
	}
	for s, counters := range byShard {
		w.Shards = append(w.Shards, &metapb.ShardWrite{Shard: s, Epoch: l.Shards[s].Epoch, Confirmations: []*metapb.Confirmation{
			{Volumes: l.Shards[s].Members, Counters: counters},
		}})
	}
	return w, base
}

func putRun(t testing.TB, m *metaclient.Client, b *metapb.BucketRef, key string, blobs uint32) object.RunBase {
	t.Helper()
	w, base := writeRun(t, m, blobs)
	sum := md5.Sum(nil)
	_, err := m.Do(t.Context(), &metapb.Command{Op: &metapb.Command_PutObject{PutObject: &metapb.PutObject{
		Bucket: b, Key: key, Written: w, Object: &metapb.NewObject{Etag: sum[:], Owner: "o", Size: w.Run.Length},
	}}})
	must(t, err)
	return base
}

func deleteKey(t testing.TB, m *metaclient.Client, b *metapb.BucketRef, key string) {
	t.Helper()
	_, err := m.Do(t.Context(), &metapb.Command{Op: &metapb.Command_DeleteObjects{DeleteObjects: &metapb.DeleteObjects{
		Bucket: b, Keys: []*metapb.DeleteKey{{Key: key}},
	}}})
	must(t, err)
}

func states(t testing.TB, c *coordinator.Coordinator, bases ...object.RunBase) []uint32 {
	t.Helper()
	a, err := c.RunStates(t.Context(), bases)
	must(t, err)
	var out []uint32
	for _, s := range a.States {
		out = append(out, s.State)
	}
	return out
}

const (
	none, dying, alive = 0, 1, 2
)

// TestDeletedRunsAreCollectedAfterDelay checks that a deleted run is collected only after the queue
// delay and once its volume has confirmed (T2), and that a live run is never collected.
func TestDeletedRunsAreCollectedAfterDelay(t *testing.T) {
	cfg := testConfig(t, vfs.NewMem(), "/c")
	ck := &clock{now: time.UnixMilli(1_700_000_000_000)}
	v := &fakeVolumes{deleted: map[object.BlobID]int{}}
	cfg.Clock, cfg.Blobs = ck, v
	c := open(t, cfg)
	m := connect(t, c)
	b := createBucket(t, m, "bucket")
	kept, gone := putRun(t, m, b, "kept", 3), putRun(t, m, b, "gone", 300)
	replaced := putRun(t, m, b, "replaced", 1)
	putRun(t, m, b, "replaced", 1)
	deleteKey(t, m, b, "gone")
	check := func(what string, want ...uint32) {
		t.Helper()
		if got := states(t, c, kept, gone, replaced); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("%s: states are %v, not %v", what, got, want)
		}
	}
	collect := func(want int) {
		t.Helper()
		did, err := c.CollectOnce(t.Context())
		if err != nil && !v.down {
			t.Fatal(err)
		}
		if did.Runs != want {
			t.Fatalf("%+v, expected %d runs", did, want)
		}
	}
	check("deleted", alive, dying, dying)
	ck.move(2 * time.Minute) // long enough for the coordinator to sample the applied index again
	collect(0)
	check("before the delay", alive, dying, dying)
	for _, d := range []time.Duration{3 * 24 * time.Hour, -6 * 24 * time.Hour, 3 * 24 * time.Hour} {
		ck.jump(d)
		collect(0)
	}
	check("while the wall clock jumps (I15)", alive, dying, dying)
	ck.jump(-3 * 24 * time.Hour) // a wall clock that is set back must not postpone the collection
	ck.move(16 * time.Minute)
	v.down = true
	collect(0)
	check("while the volume is down", alive, dying, dying)
	v.down = false
	collect(2)
	check("collected", alive, none, none)
	if len(v.deleted) != 301 {
		t.Fatalf("%d blobs were deleted", len(v.deleted))
	}
	collect(0)
}

// TestEpochTicksByMonotonicTimeAcrossRestarts checks that the epoch ticks once it has lasted for
// the interval, regardless of restarts and jumps of the wall clock, and that the horizon follows
// it.
func TestEpochTicksByMonotonicTimeAcrossRestarts(t *testing.T) {
	cfg := testConfig(t, vfs.NewMem(), "/c")
	ck := &clock{now: time.UnixMilli(1_700_000_000_000)}
	cfg.Clock, cfg.HorizonLag = ck, 3
	epoch := func(c *coordinator.Coordinator) *metapb.ClusterRow {
		m := connect(t, c)
		defer m.Close()
		return m.Layout().Cluster
	}
	c := open(t, cfg)
	first := epoch(c).Epoch
	must(t, c.TickIfDue(t.Context()))
	for range 5 { // restart several times, each before the epoch interval has passed
		ck.move(20 * time.Minute)
		must(t, c.Close())
		c = open(t, cfg)
		must(t, c.TickIfDue(t.Context()))
	}
	if got := epoch(c).Epoch; got != first+1 {
		t.Fatalf("after 100 minutes the epoch is %d, it was %d", got, first)
	}
	for range 5 {
		must(t, c.TickOnce(t.Context()))
	}
	row := epoch(c)
	if row.Epoch != first+6 || row.Horizon != row.Epoch-3 || row.HorizonIndex == 0 {
		t.Fatalf("%v", row)
	}
	a, err := c.RunStates(t.Context(), nil)
	must(t, err)
	if a.Horizon != row.Horizon || a.HorizonIndex != row.HorizonIndex {
		t.Fatalf("%v", a)
	}
	// Setting the wall clock must neither cause nor delay a tick (I15), before or after a restart.
	for range 4 * 3 {
		for _, d := range []time.Duration{3 * 24 * time.Hour, -6 * 24 * time.Hour, 3 * 24 * time.Hour} {
			ck.jump(d)
			must(t, c.TickIfDue(t.Context()))
		}
	}
	must(t, c.Close())
	ck.jump(3 * 24 * time.Hour)
	c = open(t, cfg)
	must(t, c.TickIfDue(t.Context()))
	if got := epoch(c).Epoch; got != row.Epoch {
		t.Fatalf("the epoch ticked to %d", got)
	}
	ck.move(time.Hour + time.Minute)
	must(t, c.TickIfDue(t.Context()))
	if got := epoch(c).Epoch; got != row.Epoch+1 {
		t.Fatalf("the epoch is %d after an hour, the clock having been set", got)
	}
}

// TestFullDisk checks that a full disk refuses writes before they are proposed, while deletes and
// new sessions still work (I11). The ballast is released, and is recreated before writes resume.
func TestFullDisk(t *testing.T) {
	fs := vfs.NewMem()
	cfg := testConfig(t, fs, "/c")
	ck := &clock{now: time.UnixMilli(1_700_000_000_000)}
	const ballast = 4 << 20
	free := uint64(100 << 20)
	var mu sync.Mutex
	set := func(n uint64) { mu.Lock(); free = n; mu.Unlock(); ck.move(2 * time.Second) }
	cfg.Clock, cfg.BallastBytes = ck, ballast
	cfg.MinFree = func(uint64) uint64 { return 10 << 20 }
	cfg.Space = func() (uint64, uint64, error) { mu.Lock(); defer mu.Unlock(); return free, 1 << 30, nil }
	hasBallast := func() bool {
		st, err := fs.Stat("/c/BALLAST")
		return err == nil && st.Size() == ballast
	}
	c := open(t, cfg)
	m := connect(t, c)
	b := createBucket(t, m, "bucket")
	must(t, put(t.Context(), m, b, "a"))
	if !hasBallast() {
		t.Fatal("there is no ballast")
	}
	set(9 << 20)
	if err := put(t.Context(), m, b, "b"); !errs.Is(err, errs.StorageFull) {
		t.Fatalf("a write: %v", err)
	}
	if hasBallast() || !c.Status().StorageFull {
		t.Fatal("the ballast is still there")
	}
	deleteKey(t, m, b, "a")
	if exists(t, m, "bucket", "a") {
		t.Fatal("the key was not deleted")
	}
	another := connect(t, c) // a gateway can still open a session, which it needs for deletes
	must(t, another.Close())
	set(12 << 20) // above MinFree, but without room for the ballast
	if err := put(t.Context(), m, b, "b"); !errs.Is(err, errs.StorageFull) || hasBallast() {
		t.Fatalf("without room for the ballast: %v", err)
	}
	set(20 << 20)
	must(t, put(t.Context(), m, b, "b"))
	if !hasBallast() || c.Status().StorageFull {
		t.Fatal("writes came back without the ballast")
	}
	must(t, m.Close())
	must(t, c.Close())
	set(12 << 20) // enough after a restart, because the existing ballast is found
	c = open(t, cfg)
	must(t, put(t.Context(), connect(t, c), b, "c"))
}

// A compaction can end between the check of the disk and the question whether space is being freed.
// Clients do not retry a 507, so it must not come from a cached result.
func TestWriteIsNotRefusedOnceTheDiskHasRoomAgain(t *testing.T) {
	cfg := testConfig(t, vfs.NewMem(), "/c")
	ck := &clock{now: time.UnixMilli(1_700_000_000_000)}
	var free atomic.Uint64
	free.Store(100 << 20)
	cfg.Clock, cfg.BallastBytes = ck, 4<<20
	cfg.MinFree = func(uint64) uint64 { return 10 << 20 }
	cfg.Space = func() (uint64, uint64, error) { return free.Load(), 1 << 30, nil }
	m := connect(t, open(t, cfg))
	b := createBucket(t, m, "bucket")

	free.Store(9 << 20)
	ck.move(2 * time.Second)
	if err := put(t.Context(), m, b, "a"); !errs.Is(err, errs.StorageFull) {
		t.Fatalf("a write to a full disk: %v", err)
	}
	free.Store(100 << 20)
	must(t, put(t.Context(), m, b, "a"))
}

// TestFullDiskReclaimsDeletedInlineData checks that deleting inline objects frees disk space while
// nothing else can be written (I11). That requires flushing the memtables, and replacing the
// snapshots that link to the old tables.
func TestFullDiskReclaimsDeletedInlineData(t *testing.T) {
	fs, dir := vfs.OS(), t.TempDir()
	cfg := testConfig(t, fs, dir)
	var full atomic.Bool
	cfg.QueueDelay = -1
	cfg.Blobs = &fakeVolumes{deleted: map[object.BlobID]int{}}
	cfg.MinFree = func(uint64) uint64 { return 10 }
	cfg.Space = func() (uint64, uint64, error) {
		if full.Load() {
			return 1, 1 << 30, nil
		}
		return 1 << 30, 1 << 30, nil
	}
	c := open(t, cfg)
	m := connect(t, c)
	b := createBucket(t, m, "bucket")
	noise := rand.NewChaCha8([32]byte{1})
	const objects = 300
	for i := range objects {
		d := &metapb.InlineRow{Data: make([]byte, object.InlineMax)}
		_, _ = noise.Read(d.Data)
		d.Crc = crc32c.Checksum(d.Data)
		sum := md5.Sum(d.Data)
		_, err := m.Do(t.Context(), &metapb.Command{Op: &metapb.Command_PutObject{PutObject: &metapb.PutObject{
			Bucket: b, Key: fmt.Sprintf("k%04d", i), Written: &metapb.Written{Inline: d}, Object: &metapb.NewObject{Etag: sum[:], Owner: "o", Size: uint64(len(d.Data))},
		}}})
		must(t, err)
	}
	must(t, c.Snapshot())
	used := func() (n int64) {
		seen := map[uint64]bool{} // inodes, because snapshots hard-link the tables
		must(t, filepath.WalkDir(dir, func(_ string, e iofs.DirEntry, err error) error {
			if err != nil || filepath.Ext(e.Name()) != ".sst" {
				if errors.Is(err, iofs.ErrNotExist) {
					return nil
				}
				return err
			}
			info, err := e.Info()
			if err != nil { // the file was deleted in the meantime
				return nil
			}
			if st := info.Sys().(*syscall.Stat_t); !seen[st.Ino] {
				seen[st.Ino] = true
				n += info.Size()
			}
			return nil
		}))
		return n
	}
	before := used()
	full.Store(true)
	if before < objects*object.InlineMax {
		t.Fatalf("the tables have %d bytes", before)
	}
	var keys []*metapb.DeleteKey
	for i := range objects {
		keys = append(keys, &metapb.DeleteKey{Key: fmt.Sprintf("k%04d", i)})
	}
	_, err := m.Do(t.Context(), &metapb.Command{Op: &metapb.Command_DeleteObjects{DeleteObjects: &metapb.DeleteObjects{Bucket: b, Keys: keys}}})
	must(t, err)
	// If a compaction runs just before the collector, the space returns only with the next one, 30
	// seconds later.
	deadline := time.Now().Add(2 * time.Minute)
	for now := used(); now > before/4; now = used() {
		if time.Now().After(deadline) {
			t.Fatalf("%d bytes before, %d now", before, now)
		}
		deleteKey(t, m, b, "none") // add a log entry, as session renewals and epoch ticks would
		_, err := c.CollectOnce(t.Context())
		must(t, err)
		must(t, c.ReclaimOnce())
	}
}

// TestFullDiskDoesNotBlockClose checks that Close does not wait for a snapshot that is itself
// waiting for disk space.
func TestFullDiskDoesNotBlockClose(t *testing.T) {
	fs := vfs.NewInject(vfs.NewMem(), vfs.Hooks{})
	cfg := testConfig(t, fs, "/c")
	var full atomic.Bool
	cfg.Space = func() (uint64, uint64, error) {
		if full.Load() {
			return 0, 1 << 30, nil
		}
		return 1 << 30, 1 << 30, nil
	}
	c := open(t, cfg)
	m := connect(t, c)
	must(t, put(t.Context(), m, createBucket(t, m, "bucket"), "a"))
	met := make(chan struct{})
	var once sync.Once
	fs.SetHooks(vfs.Hooks{Before: func(op vfs.Op) vfs.Fault {
		if op.Kind != vfs.OpCreate || filepath.Ext(op.Path) != ".sst" {
			return vfs.Fault{}
		}
		once.Do(func() { close(met) })
		return vfs.Fault{Err: syscall.ENOSPC, Delay: time.Millisecond}
	}})
	full.Store(true)
	reclaimed, closed := make(chan error, 1), make(chan error, 1)
	go func() { reclaimed <- c.ReclaimOnce() }()
	<-met
	go func() { closed <- errors.Join(m.Close(), c.Close()) }()
	select {
	case err := <-closed:
		must(t, err)
	case <-time.After(30 * time.Second):
		fs.SetHooks(vfs.Hooks{})
		t.Errorf("it did not end before there was room: %v", <-closed)
	}
	if err := <-reclaimed; err == nil {
		t.Error("there is a snapshot")
	}
	fs.SetHooks(vfs.Hooks{})
	full.Store(false)
	if c = open(t, cfg); !exists(t, connect(t, c), "bucket", "a") {
		t.Error("what was acknowledged is gone")
	}
}

// TestCloseWithWritesInFlight checks that Close returns while writers are active, and that all
// acknowledged writes exist after reopening.
func TestCloseWithWritesInFlight(t *testing.T) {
	fs := vfs.NewMem()
	cfg := testConfig(t, fs, "/c")
	c := open(t, cfg)
	m := connect(t, c)
	b := createBucket(t, m, "bucket")
	var mu sync.Mutex
	acked := 0
	started := make(chan struct{})
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for w := range 16 {
		wg.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				if put(ctx, m, b, fmt.Sprintf("%d-%d", w, i)) != nil {
					return
				}
				mu.Lock()
				if acked++; acked == 200 {
					close(started)
				}
				mu.Unlock()
			}
		})
	}
	<-started
	done := make(chan struct{})
	go func() { c.Close(); close(done) }()
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Fatal("Close hangs")
	}
	cancel()
	wg.Wait()
	must(t, m.Close())
	c = open(t, cfg)
	m = connect(t, c)
	a, err := m.Read(t.Context(), &metapb.Query{Q: &metapb.Query_Stats{Stats: &metapb.StatsQuery{}}})
	must(t, err)
	if n := a.GetStats().Objects; n < uint64(acked) {
		t.Fatalf("%d objects, acknowledged were %d", n, acked)
	}
}

// TestRetryAfterLostResponseTakesEffectOnce checks with the real state machine that a command takes
// effect once, although requests and responses are lost at random (I3).
func TestRetryAfterLostResponseTakesEffectOnce(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := open(t, testConfig(t, vfs.NewMem(), "/c"))
		m := connect(t, lossyCoordinator{c, testenv.Rand(t)})
		b := createBucket(t, m, "bucket")
		var wg sync.WaitGroup
		sum := md5.Sum(nil)
		for w := range 8 {
			wg.Go(func() {
				for i := range 40 {
					_, err := m.Do(t.Context(), &metapb.Command{Op: &metapb.Command_PutObject{PutObject: &metapb.PutObject{
						Bucket: b, Key: fmt.Sprintf("%d-%d", w, i), Object: &metapb.NewObject{Etag: sum[:], Owner: "o"},
						Conditions: &metapb.Conditions{IfNoneMatchAny: true}, // would refuse the write if it were applied twice
					}}})
					if err != nil {
						t.Error(err)
					}
				}
			})
		}
		wg.Wait()
	})
}

// lossyCoordinator loses about a third of the proposals, and a third of the responses.
type lossyCoordinator struct {
	*coordinator.Coordinator
	random *rand.Rand
}

func (l lossyCoordinator) Propose(ctx context.Context, c *metapb.Command) (*metapb.Result, error) {
	if l.random.IntN(6) == 0 {
		return nil, errs.E("test", errs.NotProposed, "lost")
	}
	if l.random.IntN(6) == 0 {
		return nil, errs.E("test", errs.IndeterminateResult, "lost")
	}
	r, err := l.Coordinator.Propose(ctx, c)
	if l.random.IntN(3) == 0 {
		return nil, errs.E("test", errs.IndeterminateResult, "lost")
	}
	return r, err
}

// TestFollowerWithFullDiskReturnsNotLeader checks that a follower does not report its own full
// disk. The caller must find the leader, which may have free space.
func TestFollowerWithFullDiskReturnsNotLeader(t *testing.T) {
	cfg := testConfig(t, vfs.NewMem(), "/c")
	cfg.MinFree = func(uint64) uint64 { return 10 << 20 }
	cfg.Space = func() (uint64, uint64, error) { return 1, 1 << 30, nil }
	cfg.Raft.Transport = func(id raft.ServerID) (raft.Transport, error) {
		_, tr := raft.NewInmemTransport(raft.ServerAddress(id))
		return tr, nil
	}
	c, err := coordinator.Open(t.Context(), cfg)
	must(t, err)
	defer c.Close()
	_, err = c.Propose(t.Context(), &metapb.Command{Op: &metapb.Command_PutObject{PutObject: &metapb.PutObject{}}})
	if !errs.Is(err, errs.NotLeader) {
		t.Fatalf("%v", err)
	}
}
