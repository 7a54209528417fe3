package store

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/volume/record"
	"minikv/volume/segment"
)

// rawLog is the baseline for write benchmarks: a minimal log that writes the same bytes in the same
// groups as the store, but has no checksums and no index. With zeros set, it repeatedly overwrites
// a zero-filled, cached file. Otherwise, it writes to newly reserved space, as a growing log does.
// Large records use direct I/O.
type rawLog struct {
	name   string
	direct bool
	zeros  bool
	f      vfs.File
	off    int64
	size   int // size of a record in bytes
	group  int // number of records in a full group
	fsync  Policy
	last   time.Time
	buf    []byte // the data that appendGroups writes

	mu     sync.Mutex
	open   *rawGroup
	rest   *rawGroup
	wake   chan struct{}
	closed chan struct{}
}

// rawGroup collects the records of one group commit of a rawLog.
type rawGroup struct {
	buf  []byte
	used int
	done chan struct{}
}

const rawCapacity = 128 << 20

func newRawLog(b *testing.B, dir string, size, writers int, zeros bool, o Options) *rawLog {
	o = o.withDefaults()
	l, most := record.Layout{Align: segment.Small.Align()}, o.smallGroup()
	r := &rawLog{name: filepath.Join(dir, fmt.Sprintf("raw-%v", zeros)), direct: size >= o.LargeBlob, zeros: zeros, fsync: o.Fsync}
	if r.direct {
		l, most = record.Layout{Align: segment.Large.Align()}, o.largeGroup()
	}
	r.size = l.Size(size)
	r.group = min(writers, most/r.size)
	r.buf = touchPages(vfs.AlignedBuffer(r.group * r.size))
	r.open, r.rest = r.newGroup(), r.newGroup()
	r.wake, r.closed = make(chan struct{}, 1), make(chan struct{})
	r.newFile(b)
	go r.commit(b)
	b.Cleanup(func() {
		close(r.wake)
		<-r.closed
		r.f.Close()
	})
	return r
}

// touchPages writes to all of b so that it has its own physical pages, like the data of a real
// client. Untouched pages would all map to the shared zero page.
func touchPages(b []byte) []byte {
	for i := range b {
		b[i] = byte(i)
	}
	return b
}

func (r *rawLog) newGroup() *rawGroup {
	return &rawGroup{buf: vfs.AlignedBuffer(len(r.buf)), done: make(chan struct{})}
}

// newFile replaces the log's file with a new one.
func (r *rawLog) newFile(b *testing.B) {
	if r.f != nil {
		must(b, r.f.Close())
		must(b, os.Remove(r.name))
	}
	f, err := vfs.OpenFile(vfs.OS(), r.name, os.O_RDWR|os.O_CREATE, 0o600)
	must(b, err)
	must(b, vfs.Preallocate(f, rawCapacity))
	if r.zeros {
		must(b, vfs.ZeroFill(f, 0, rawCapacity, nil))
	}
	must(b, f.Sync())
	if r.direct {
		must(b, f.Close())
		f, _, err = vfs.OpenDirect(vfs.OS(), r.name, os.O_RDWR, 0)
		must(b, err)
	}
	r.f, r.off = f, 0
}

// ensureRoom makes sure that n more records fit into the log's file.
func (r *rawLog) ensureRoom(b *testing.B, n int) {
	switch {
	case r.off+int64(n*r.size) <= rawCapacity:
	case r.zeros:
		r.off = 0
	default:
		r.newFile(b)
	}
}

func (r *rawLog) append(b []byte) {
	_, err := r.f.WriteAt(b, r.off)
	r.off += int64(len(b))
	if err == nil && (r.fsync == Always || (r.fsync == Interval && time.Since(r.last) > 100*time.Millisecond)) {
		err = r.f.SyncData()
		r.last = time.Now()
	}
	if err != nil {
		panic(err)
	}
}

// appendGroups writes n records in full groups from a single goroutine, to measure the disk alone.
func (r *rawLog) appendGroups(n int) {
	for ; n > 0; n -= r.group {
		r.append(r.buf[:r.size*min(n, r.group)])
	}
}

// put appends n records from the given number of writers, each of which waits for its own record.
// This is the best case for a group commit.
func (r *rawLog) put(n, writers int, data []byte) {
	var wg sync.WaitGroup
	for w := range writers {
		mine := n*(w+1)/writers - n*w/writers
		wg.Go(func() {
			for range mine {
				r.putOne(data)
			}
		})
	}
	wg.Wait()
}

func (r *rawLog) putOne(data []byte) {
	r.mu.Lock()
	for r.open.used+r.size > len(r.open.buf) {
		done := r.open.done
		r.mu.Unlock()
		<-done
		r.mu.Lock()
	}
	g := r.open
	copy(g.buf[g.used:], data)
	g.used += r.size
	done := g.done
	r.mu.Unlock()
	wake(r.wake)
	<-done
}

// commit is the rawLog's committer goroutine. It writes and syncs each group, wakes its writers,
// and then yields so that they can append again, as the store does.
func (r *rawLog) commit(b *testing.B) {
	defer close(r.closed)
	for range r.wake {
		for {
			r.mu.Lock()
			g := r.open
			if g.used == 0 {
				r.mu.Unlock()
				break
			}
			r.open = r.rest
			r.mu.Unlock()
			r.append(g.buf[:g.used])
			r.rest = &rawGroup{buf: g.buf, done: make(chan struct{})}
			close(g.done)
			for range maxIdlePolls {
				runtime.Gosched()
			}
		}
	}
}

// blobWriter prepares blobs with consecutive IDs from concurrent goroutines.
type blobWriter struct {
	st   *Store
	data [][]byte
	next uint64
}

func (c *blobWriter) put(n, writers int) {
	var wg sync.WaitGroup
	for w := range writers {
		from, to := c.next+uint64(n*w/writers), c.next+uint64(n*(w+1)/writers)
		wg.Go(func() {
			for id := from; id < to; id++ {
				if _, err := c.st.Prepare(ctx, benchID(id), object.Epochs{Cluster: 1}, c.data); err != nil {
					panic(err)
				}
			}
		})
	}
	wg.Wait()
	c.next += uint64(n)
}

// BenchmarkPut measures prepares, alternating in short turns with a minimal log (rawLog) on the
// same disk. It reports these baselines:
//
//   - limit/s is a bare group commit with as many writers. Small blobs go to previously written
//     space.
//   - new-limit/s, for small blobs only, is the same into newly reserved space.
//   - disk/s is one goroutine that writes and syncs full groups.
//
// The metrics x, x-new and x-disk are the store's time divided by that of each baseline. All rates
// use the lower quartile of the turns' durations, to reduce noise. cpu-ns/put is the CPU time on
// all cores, including background work. Allocations are counted for eight turns.
func BenchmarkPut(b *testing.B) {
	for _, fsync := range []Policy{Always, Interval, Never} {
		for _, size := range []struct {
			name string
			n    int
		}{{"100B", 100}, {"4KiB", 4 << 10}, {"1MiB", 1 << 20}} {
			for _, writers := range []int{1, 4, 16, 64} {
				b.Run(fmt.Sprintf("%s/%s/%d", fsync, size.name, writers), func(b *testing.B) { benchPut(b, fsync, size.n, writers) })
			}
		}
	}
}

// BenchmarkSequential writes blobs of 1 and 4 MiB with direct I/O. The metric x-disk compares the
// store with the bare device; see BenchmarkPut.
func BenchmarkSequential(b *testing.B) {
	for _, writers := range []int{1, 2, 4} {
		b.Run(fmt.Sprintf("1MiB/%d", writers), func(b *testing.B) { benchPut(b, Always, 1<<20, writers) })
		b.Run(fmt.Sprintf("4MiB/%d", writers), func(b *testing.B) { benchPut(b, Always, 4<<20-8192, writers) })
	}
}

// durations holds the durations of a benchmark's turns.
type durations []time.Duration

// lowerQuartile returns the 25th percentile, which represents a turn with little interference from
// other processes.
func (s durations) lowerQuartile() time.Duration {
	slices.Sort(s)
	return s[len(s)/4]
}

// timings holds the wall-clock and CPU times of a benchmark's turns.
type timings struct{ wall, cpu durations }

func (t *timings) measure(do func()) {
	cpu, begin := cpuTime(), time.Now()
	do()
	t.add(time.Since(begin), cpuTime()-cpu)
}

func (t *timings) add(wall, cpu time.Duration) {
	t.wall, t.cpu = append(t.wall, wall), append(t.cpu, cpu)
}

// cpuTime returns the CPU time that this process has used on all cores.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func benchPut(b *testing.B, fsync Policy, size, writers int) {
	dir := benchDir(b)
	o := Options{Reserve: -1, Ballast: -1, ScrubRate: -1, Fsync: fsync}
	st, err := Open(filepath.Join(dir, "v"), o)
	must(b, err)
	defer func() { must(b, st.Close()) }()
	small := size < st.o.LargeBlob
	raw := newRawLog(b, dir, size, writers, small, o)
	grows := raw
	if small {
		grows = newRawLog(b, dir, size, writers, false, o)
	}
	c := &blobWriter{st: st, data: [][]byte{touchPages(make([]byte, size))}}
	turn := max(writers, min(16<<20/size, 16*writers)) // about 16 groups, and at most 16 MiB unless there are many writers
	for range 8 {
		c.put(turn, writers)
		raw.ensureRoom(b, turn)
		raw.put(turn, writers, c.data[0])
		grows.ensureRoom(b, turn)
		grows.put(turn, writers, c.data[0])
	}
	groups := st.Stats().Groups
	var engine, limit, fresh, disk timings
	b.ReportAllocs()
	for b.Loop() {
		for range 8 { // take enough samples even if a slow disk allows few iterations
			engine.measure(func() { c.put(turn, writers) })
			b.StopTimer()
			raw.ensureRoom(b, 2*turn)
			limit.measure(func() { raw.put(turn, writers, c.data[0]) })
			disk.measure(func() { raw.appendGroups(turn) })
			if small {
				grows.ensureRoom(b, turn)
				fresh.measure(func() { grows.put(turn, writers, c.data[0]) })
			}
			b.StartTimer()
		}
	}
	each := func(s durations) float64 { return float64(s.lowerQuartile()) / float64(turn) }
	b.ReportMetric(0, "ns/op") // suppress ns/op, because one iteration is many prepares
	b.ReportMetric(float64(turn*len(engine.wall))/float64(st.Stats().Groups-groups), "puts/group")
	b.ReportMetric(1e9/each(engine.wall), "puts/s")
	b.ReportMetric(1e9/each(limit.wall), "limit/s")
	b.ReportMetric(1e9/each(disk.wall), "disk/s")
	b.ReportMetric(each(engine.wall)/each(limit.wall), "x")
	b.ReportMetric(each(engine.wall)/each(disk.wall), "x-disk")
	if small {
		b.ReportMetric(1e9/each(fresh.wall), "new-limit/s")
		b.ReportMetric(each(engine.wall)/each(fresh.wall), "x-new")
		b.ReportMetric(each(fresh.cpu), "new-limit-cpu-ns/put")
	}
	b.ReportMetric(each(engine.cpu), "cpu-ns/put")
	b.ReportMetric(each(limit.cpu), "limit-cpu-ns/put")
}
