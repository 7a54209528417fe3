package store

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/testutil/testenv"
	"minikv/internal/vfs"
)

var (
	crashRounds = flag.Int("crash.rounds", 400, "reopenings in each of the random crash tests")
	crashEvery  = flag.Int("crash.every", 11, "TestCrashScripted crashes at one of so many operations")
)

// oracle records what the store has acknowledged for every blob, to verify the store after a crash.
type oracle struct {
	mu    sync.Mutex
	blobs map[object.BlobID]*promise
}

type promise struct {
	n, length int
	acked     bool // Prepare returned durable
	committed bool // Commit was called
	dropping  bool // Abort or Delete was called
	deleted   bool // Delete of an acknowledged blob succeeded
}

func newOracle() *oracle { return &oracle{blobs: map[object.BlobID]*promise{}} }

// note calls change to update the oracle's record of blob n.
func (o *oracle) note(n int, change func(p *promise)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	id := testID(n)
	p := o.blobs[id]
	if p == nil {
		p = &promise{n: n}
		o.blobs[id] = p
	}
	change(p)
}

func (o *oracle) snapshot() map[object.BlobID]promise {
	o.mu.Lock()
	defer o.mu.Unlock()
	c := make(map[object.BlobID]promise, len(o.blobs)+1)
	c[testID(extraBlob)] = promise{n: extraBlob, length: extraBlobLength}
	for id, p := range o.blobs {
		c[id] = *p
	}
	return c
}

// verify checks I9: a reopened store has every acknowledged blob, any unacknowledged blob that it
// has is complete, and it reports no damage.
func verify(st *Store, promises map[object.BlobID]promise) error {
	if d := st.Damage(); len(d) > 0 {
		return fmt.Errorf("a crash passes for damage: %+v", d)
	}
	listed := map[object.BlobID]object.BlobInfo{}
	all, err := st.List(object.BlobID{}, 1<<20)
	if err != nil {
		return err
	}
	for _, b := range all {
		listed[b.ID] = b
		if _, ok := promises[b.ID]; !ok {
			return fmt.Errorf("blob %s was never prepared", b.ID)
		}
	}
	buf := make([]byte, 64<<10+1)
	for id, p := range promises {
		info, ok := listed[id]
		switch {
		case ok && p.deleted:
			return fmt.Errorf("blob %d is back after its delete was acknowledged", p.n)
		case !ok && p.acked && !p.dropping:
			return fmt.Errorf("blob %d of %d bytes is lost", p.n, p.length)
		case ok && info.State == object.BlobCommitted && !p.committed:
			return fmt.Errorf("blob %d was never committed", p.n)
		}
		n, err := st.ReadAt(ctx, id, buf, 0)
		switch {
		case !ok && !errs.Is(err, errs.BlobMissing):
			return fmt.Errorf("reading blob %d, which is not listed: %v", p.n, err)
		case ok && (err != nil || !bytes.Equal(buf[:n], testData(p.n, p.length))):
			return fmt.Errorf("blob %d of %d bytes: %d bytes differ, %v", p.n, p.length, n, err)
		}
	}
	return nil
}

// crasher simulates power failures. After operations that change the disk, it clones the disk as a
// crash would leave it, and opens and verifies the clone.
type crasher struct {
	t      *testing.T
	mem    *vfs.Mem
	o      Options
	oracle *oracle
	every  int // crash after one in this many operations, on average
	limit  int // number of reopenings after which the test ends

	mu  sync.Mutex // serializes the simulated crashes
	ops int

	rngMu  sync.Mutex // guards rng and opened
	rng    *rand.Rand
	opened int
}

// randomInt returns a random number in [0, n).
func (c *crasher) randomInt(n int) int {
	c.rngMu.Lock()
	defer c.rngMu.Unlock()
	return c.rng.IntN(n)
}

// seeded returns s, which selects the unsynced data that survives a crash, with a new random seed.
func (c *crasher) seeded(s vfs.Survival) vfs.Survival {
	c.rngMu.Lock()
	defer c.rngMu.Unlock()
	s.Seed = c.rng.Uint64()
	return s
}

func newCrasher(t *testing.T, seed uint64, o Options, limit int) *crasher {
	mem := vfs.NewMem()
	o.FS = mem
	return &crasher{t: t, mem: mem, o: o, oracle: newOracle(), every: 1, limit: limit, rng: rand.New(rand.NewPCG(seed, 7))}
}

// fs returns the file system for the store under test, which simulates crashes after its changes.
func (c *crasher) fs() vfs.FS {
	return vfs.NewInject(c.mem, vfs.Hooks{After: func(op vfs.Op, _ error) {
		if op.Kind.Changes() {
			c.crash(op)
		}
	}})
}

func (c *crasher) crash(op vfs.Op) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ops++
	if c.randomInt(c.every) != 0 || c.t.Failed() {
		return
	}
	for _, s := range vfs.Survivals {
		s = c.seeded(s)
		promises := c.oracle.snapshot()
		clone := c.mem.CrashClone(s)
		if err := c.reopen(clone, promises, 2); err != nil {
			c.t.Errorf("after operation %d (%v of %s) with %+v: %v", c.ops, op.Kind, op.Path, s, err)
			return
		}
	}
}

// reopen opens the store on a crashed disk and verifies it. Sometimes it simulates another crash
// during or after the recovery, up to depth levels deep.
func (c *crasher) reopen(mem *vfs.Mem, promises map[object.BlobID]promise, depth int) error {
	c.rngMu.Lock()
	c.opened++
	c.rngMu.Unlock()
	o := c.o
	o.FS = mem
	var again sync.Mutex
	var nested error // guarded by the mutex again
	if depth > 0 && c.randomInt(8) == 0 {
		o.FS = vfs.NewInject(mem, vfs.Hooks{After: func(op vfs.Op, _ error) {
			again.Lock()
			defer again.Unlock()
			if op.Kind.Changes() && nested == nil && c.randomInt(4) == 0 {
				s := c.seeded(vfs.Survivals[c.randomInt(len(vfs.Survivals))])
				if err := c.reopen(mem.CrashClone(s), promises, depth-1); err != nil {
					nested = fmt.Errorf("crashed again after %v of %s with %+v: %w", op.Kind, op.Path, s, err)
				}
			}
		}})
	}
	st, err := Open("/v", o)
	if err != nil {
		return err
	}
	err = verify(st, promises)
	if err == nil && depth > 0 && c.randomInt(16) == 0 {
		err = c.writeAndCrashAgain(st, mem, promises, depth)
	}
	err = cmp.Or(err, st.Close())
	again.Lock()
	defer again.Unlock()
	if nested != nil {
		err = nested
	}
	return err
}

// extraBlob and extraBlobLength describe a blob that writeAndCrashAgain adds to a recovered store.
const extraBlob, extraBlobLength = 1 << 20, 3000

// writeAndCrashAgain prepares blobs on a recovered store, and checks that both the earlier and the
// new acknowledgements survive another crash.
func (c *crasher) writeAndCrashAgain(st *Store, mem *vfs.Mem, promises map[object.BlobID]promise, depth int) error {
	more := map[object.BlobID]promise{}
	for id, p := range promises {
		// A repeated prepare of a recovered blob is an acknowledgement too, so that blob must survive.
		if p.dropping {
			more[id] = p
			continue
		}
		durable, err := st.Prepare(ctx, id, object.Epochs{Cluster: 5}, [][]byte{testData(p.n, p.length)})
		if err != nil {
			return fmt.Errorf("preparing blob %d again: %w", p.n, err)
		}
		if !durable && st.o.Fsync == Always {
			return fmt.Errorf("preparing blob %d again: not durable", p.n)
		}
		p.acked = p.acked || durable
		more[id] = p
	}
	if err := st.Tidy(ctx); err != nil {
		return err
	}
	for _, s := range vfs.Survivals {
		s = c.seeded(s)
		if err := c.reopen(mem.CrashClone(s), more, depth-1); err != nil {
			return fmt.Errorf("after going on and %+v: %w", s, err)
		}
	}
	return nil
}

func (c *crasher) enough() bool {
	c.rngMu.Lock()
	defer c.rngMu.Unlock()
	return c.opened >= c.limit || c.t.Failed()
}

// worker runs operations on the store, and records each in the oracle before and after it.
type worker struct {
	o   *oracle
	st  *Store
	rng *rand.Rand
}

var crashLengths = []int{0, 1, 40, 500, 3000, 4096, 8191, 8192, 9000, 20000, 60000}

func (w *worker) prepare(n int) error {
	length, dropped := crashLengths[n%len(crashLengths)], false
	w.o.note(n, func(p *promise) { p.length, dropped = length, p.dropping })
	if dropped {
		return nil // the ID of a dropped blob must not be reused
	}
	data := testData(n, length)
	durable, err := w.st.Prepare(ctx, testID(n), object.Epochs{Cluster: 5, Shard: 1}, [][]byte{data})
	clear(data) // the caller may reuse the buffer after Prepare returns
	if err == nil && durable {
		w.o.note(n, func(p *promise) { p.acked = true })
	}
	return err
}

func (w *worker) commit(n int) error {
	w.o.note(n, func(p *promise) { p.committed = true })
	return w.st.Commit(ctx, testID(n))
}

func (w *worker) abort(n int) error {
	w.o.note(n, func(p *promise) { p.dropping = true })
	return w.st.Abort(ctx, testID(n))
}

func (w *worker) delete(n int) error {
	w.o.note(n, func(p *promise) { p.dropping = true })
	err := w.st.Delete(ctx, testID(n))
	// Deleting a blob that was never acknowledged guarantees nothing. Recovery may still find the
	// blob, and the garbage collector would then delete it.
	if err == nil {
		w.o.note(n, func(p *promise) { p.deleted = p.acked })
	}
	return err
}

// step runs one random operation on a random blob in [base, base+span). Contradictory sequences,
// such as a commit after an abort, are intended.
func (w *worker) step(base, span int) error {
	n := base + w.rng.IntN(span)
	var err error
	switch r := w.rng.IntN(20); {
	case r < 11:
		err = w.prepare(n)
	case r < 14:
		err = w.commit(n)
	case r < 15:
		err = w.abort(n)
	case r < 19:
		err = w.delete(n)
	default:
		err = w.st.Tidy(ctx)
	}
	switch errs.KindOf(err) {
	case errs.Aborted, errs.BlobMissing, errs.Conflict:
		return nil
	}
	return err
}

// TestCrashScripted runs a fixed sequence of prepares, commits, aborts and deletes, and simulates
// crashes after its file operations (I1).
func TestCrashScripted(t *testing.T) {
	c := newCrasher(t, 1, tinyOptions(nil), 1<<30)
	c.every = *crashEvery
	o := c.o
	o.FS = c.fs()
	st, err := Open("/v", o)
	must(t, err)
	w := &worker{o: c.oracle, st: st}
	for n := range 24 { // enough blobs for several small and large segments
		must(t, w.prepare(n))
	}
	must(t, w.commit(1))
	must(t, w.abort(2))
	for n := 3; n < 20; n++ {
		must(t, w.delete(n))
	}
	must(t, st.Tidy(ctx))
	must(t, st.Close())
	c.crashNow(t)
	st, err = Open("/v", o)
	must(t, err)
	w.st = st
	for n := 24; n < 34; n++ {
		must(t, w.prepare(n))
	}
	for n := 20; n < 34; n++ {
		must(t, w.delete(n))
	}
	must(t, st.Tidy(ctx))
	must(t, st.Close())
	c.crashNow(t)
	t.Logf("%d operations, %d reopenings", c.ops, c.opened)
}

func (c *crasher) crashNow(t *testing.T) {
	t.Helper()
	for _, s := range vfs.Survivals {
		must(t, c.reopen(c.mem.CrashClone(s), c.oracle.snapshot(), 0))
	}
}

// TestCrashRandom simulates crashes during random workloads (I1). It covers one and several
// writers, every fsync policy, spare segments, zero filling, timers and clean restarts.
func TestCrashRandom(t *testing.T) {
	plain := tinyOptions(nil)
	busy := tinyOptions(nil)
	busy.noSpares, busy.noFill = false, false
	busy.Certify, busy.LazyFlush, busy.Tidy = time.Millisecond, time.Millisecond, time.Millisecond
	interval := busy
	interval.Fsync, interval.FsyncInterval = Interval, time.Millisecond
	never := tinyOptions(nil)
	never.Fsync = Never
	for name, x := range map[string]struct {
		o       Options
		writers int
	}{
		"one writer": {plain, 1}, "four writers": {plain, 4}, "four writers and timers": {busy, 4}, "interval": {interval, 3}, "never": {never, 2},
	} {
		t.Run(name, func(t *testing.T) {
			seed := testenv.Seed(t)
			ops, opened := 0, 0
			for opened < *crashRounds/5 && !t.Failed() {
				c := newCrasher(t, seed+uint64(ops), x.o, min(600, *crashRounds/5-opened))
				c.every = 5 // crash less often, so that each store runs more operations
				for base := 0; !c.enough(); {
					runCrash(t, c, x.o, x.writers, &base)
				}
				ops, opened = ops+c.ops, opened+c.opened
			}
			t.Logf("%d operations, %d reopenings", ops, opened)
		})
	}
}

// runCrash opens the store, runs a random workload with simulated crashes, and closes the store.
func runCrash(t *testing.T, c *crasher, o Options, writers int, base *int) {
	o.FS = c.fs()
	st, err := Open("/v", o)
	must(t, err)
	var wg sync.WaitGroup
	for i := range writers {
		w := &worker{o: c.oracle, st: st, rng: rand.New(rand.NewPCG(uint64(i), uint64(*base)))}
		from := *base + 100*i
		wg.Go(func() {
			for range 40 {
				if c.enough() {
					return
				}
				if err := w.step(from, 30); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	*base += 100 * writers
	must(t, st.Close())
	if o.Fsync != Always { // Close has synced all blobs, so they now count as acknowledged
		c.oracle.mu.Lock()
		for id, p := range c.oracle.blobs {
			if e, ok, _ := st.index.Get(id); ok && e.State() < 3 {
				p.acked = true
			}
		}
		c.oracle.mu.Unlock()
	}
}
