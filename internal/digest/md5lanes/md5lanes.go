// Package md5lanes computes the MD5 sums of concurrent streams in background goroutines, up to
// eight streams at once in the lanes of SIMD registers.
//
// Each step of MD5 depends on the previous one, so a single stream cannot use SIMD. Eight streams
// in lanes take up to half as long again as one stream takes with crypto/md5. Lanes therefore save
// CPU time, but slow a stream down if it could have had a core of its own. Two rules follow:
//
//   - Each stream gets its own worker, which uses crypto/md5, until half of the cores are hashing.
//     The other half is needed to receive and store the data. Further streams share workers.
//   - A stream waits for others to fill the lanes only if its owner says that the result is not
//     needed yet (Stream.Delay), and only until the owner asks for it.
package md5lanes

import (
	"hash"
	"runtime"
	"slices"
	"sync"
	"time"
)

//go:generate go run -C asmgen . -out ../blocks_amd64.s -pkg md5lanes

const (
	// stepBytes is how much of each stream a worker hashes before it looks for new streams.
	stepBytes = 128 << 10
	// lanesWanted is how many filled lanes end a delay. Further lanes save little for each stream.
	lanesWanted = 4
)

// bestKernel tests the kernels once.
var bestKernel = sync.OnceValue(func() kernel { return choose(supported(), kernel.selfTest) })

// Stream feeds a hash of crypto/md5 in the background. Not for concurrent use.
type Stream struct {
	Hash hash.Hash // must not be used between Feed and Wait

	// Scheduler has the streams with which this one shares workers. If it is nil at the first Feed,
	// the stream gets one of its own.
	Scheduler *Scheduler

	// Delay is how long fed bytes may wait for other streams, because their owner is going to wait
	// for something else anyway.
	Delay time.Duration

	open   bool      // from the first Feed until Close
	pieces []piece   // guarded by Scheduler.mu
	due    time.Time // when its delay ends; guarded by Scheduler.mu
}

type piece struct {
	data   []byte
	hashed chan struct{} // closed when it is hashed; nil: nobody asked
}

// Feed queues p and returns at once. p must not change until Wait or Close has returned.
func (s *Stream) Feed(p []byte) {
	if s.Scheduler == nil {
		s.Scheduler = NewScheduler()
	}
	s.Scheduler.feed(s, p)
}

// Wait returns when everything that was fed is hashed.
func (s *Stream) Wait() { s.Mark()() }

// Mark returns a function that waits until everything fed so far is hashed. Any goroutine may call
// that function, while the stream is fed further.
func (s *Stream) Mark() (wait func()) {
	q := s.Scheduler
	if !s.open {
		return func() {}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(s.pieces) == 0 {
		return func() {}
	}
	last := &s.pieces[len(s.pieces)-1]
	if last.hashed == nil {
		last.hashed = make(chan struct{})
	}
	hashed := last.hashed
	return func() {
		q.mu.Lock()
		select {
		case <-hashed:
		default:
			s.due = time.Time{}
			q.signal()
		}
		q.mu.Unlock()
		<-hashed
	}
}

// Close waits, and stops other streams from waiting for this one. Feed opens the stream again.
func (s *Stream) Close() {
	s.Wait()
	q := s.Scheduler
	if s.open {
		s.open = false
		q.mu.Lock()
		q.open--
		q.signal()
		q.mu.Unlock()
	}
}

// Scheduler distributes streams over workers. A worker ends when it finds nothing to do.
type Scheduler struct {
	kernel kernel
	cores  int // how many workers run before streams share one

	mu      sync.Mutex
	open    int           // streams that may feed more
	busy    int           // streams that have pieces: in queue, or at a worker
	queue   []*Stream     // those that no worker has
	workers int           // goroutines
	hashing int           // workers that have streams
	changed chan struct{} // closed to wake the workers that wait; nil: none does
}

// NewScheduler returns a scheduler that uses half of the cores before streams share workers.
func NewScheduler() *Scheduler {
	cores := min(runtime.GOMAXPROCS(0), runtime.NumCPU())
	return &Scheduler{kernel: bestKernel(), cores: max(1, cores/2)}
}

// signal wakes the workers that wait for more streams. The caller holds mu.
func (q *Scheduler) signal() {
	if q.changed != nil {
		close(q.changed)
		q.changed = nil
	}
}

func (q *Scheduler) feed(s *Stream, p []byte) {
	if len(p) == 0 {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if !s.open {
		s.open = true
		q.open++
	}
	if s.pieces = append(s.pieces, piece{data: p}); len(s.pieces) == 1 {
		s.due = time.Now().Add(s.Delay)
		q.busy++
		q.queue = append(q.queue, s)
		q.startWorkers()
		q.signal()
	}
}

func divideUp(a, b int) int { return (a + b - 1) / b }

// workersWanted is how many workers the busy streams need. The caller holds mu.
func (q *Scheduler) workersWanted() int {
	if q.kernel == scalar {
		return q.busy
	}
	return max(min(q.busy, q.cores), divideUp(q.busy, lanes))
}

func (q *Scheduler) startWorkers() {
	for ; q.workers < q.workersWanted(); q.workers++ {
		go q.work()
	}
}

var scratches = sync.Pool{New: func() any { return new(scratch) }}

func (q *Scheduler) work() {
	memory := scratches.Get().(*scratch)
	defer scratches.Put(memory)
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.queue) > 0 && q.workers <= q.workersWanted() {
		if d := q.delay(); d > 0 {
			q.waitForStreams(d)
		} else {
			q.step(memory, min(lanes, divideUp(len(q.queue), q.workers-q.hashing)))
		}
	}
	q.workers--
	q.signal() // a worker that waits may have to take over
	clear(memory.data[:])
}

// delay is how long the queue may wait for more streams. The caller holds mu.
func (q *Scheduler) delay() time.Duration {
	if q.kernel == scalar || q.open <= q.cores || q.busy >= min(q.open, lanesWanted*q.cores) {
		return 0
	}
	return time.Until(slices.MinFunc(q.queue, func(a, b *Stream) int { return a.due.Compare(b.due) }).due)
}

// waitForStreams waits at most d for a change. It releases mu meanwhile.
func (q *Scheduler) waitForStreams(d time.Duration) {
	if q.changed == nil {
		q.changed = make(chan struct{})
	}
	changed, timer := q.changed, time.NewTimer(d)
	q.mu.Unlock()
	select {
	case <-changed:
	case <-timer.C:
	}
	timer.Stop()
	q.mu.Lock()
}

// step hashes some bytes of the first n streams of the queue. It releases mu meanwhile.
func (q *Scheduler) step(memory *scratch, n int) {
	var (
		streams [lanes]*Stream
		hashes  [lanes]hash.Hash
		pieces  [lanes][]byte
		lengths [lanes]int
	)
	for i, s := range q.queue[:n] {
		lengths[i] = min(len(s.pieces[0].data), stepBytes)
		streams[i], hashes[i], pieces[i] = s, s.Hash, s.pieces[0].data[:lengths[i]]
	}
	q.queue = slices.Delete(q.queue, 0, n)
	q.hashing++
	q.mu.Unlock()
	q.kernel.write(memory, hashes[:n], pieces[:n])
	q.mu.Lock()
	q.hashing--
	for i, s := range streams[:n] {
		first := &s.pieces[0]
		if first.data = first.data[lengths[i]-len(pieces[i]):]; len(first.data) == 0 {
			if first.hashed != nil {
				close(first.hashed)
			}
			s.pieces = slices.Delete(s.pieces, 0, 1)
		}
		if len(s.pieces) > 0 {
			q.queue = append(q.queue, s)
		} else {
			q.busy--
		}
	}
	q.startWorkers()
}
