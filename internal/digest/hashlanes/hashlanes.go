// Package hashlanes computes the MD5 or SHA-256 sums of concurrent streams in background
// goroutines, up to eight streams in parallel in the lanes of SIMD registers. A Stream is one
// computation, and a Scheduler assigns streams to workers; begin with Stream.Feed.
//
// Each step of such a hash depends on the previous one, so a single stream cannot use SIMD. Eight
// streams in lanes take up to 1.5 times as long as one stream takes with the standard library.
// Lanes therefore save CPU time, but slow a stream down if it could have had a core of its own. Two
// rules follow:
//
//   - Each stream gets its own worker, which uses no lanes, until half of the cores are hashing.
//     The other half is needed to receive and store the data. Further streams share workers.
//   - A stream waits for others to fill the lanes only if its user does not need the result yet
//     (Stream.Delay), and only until the user waits for the result.
package hashlanes

import (
	"hash"
	"runtime"
	"slices"
	"sync"
	"time"
)

//go:generate go run -C asmgen . -out ../blocks_amd64.s -pkg hashlanes

const (
	// stepBytes is how much of each stream a worker hashes before it looks for new streams.
	stepBytes = 128 << 10
	// lanesWanted is the number of busy streams for each worker at which streams are no longer
	// delayed. Filling more lanes saves little for each stream.
	lanesWanted = 4
)

// These return the fastest kernel that passes its self-test. The tests run only once.
var (
	bestMD5    = sync.OnceValue(func() kernel { return choose(supportedMD5(), kernel.selfTest) })
	bestSHA256 = sync.OnceValue(func() kernel {
		if hasSHAExtensions() {
			return scalar
		}
		return choose(supportedSHA256(), kernel.selfTest)
	})
)

// Stream writes data to a hash in the background. The hash must be from crypto/md5 or
// crypto/sha256, whichever its Scheduler is for. A Stream is not safe for concurrent use.
type Stream struct {
	Hash hash.Hash // must not be used between Feed and Wait

	// Scheduler runs this stream together with others. If it is nil at the first Feed, the stream gets
	// its own scheduler for MD5.
	Scheduler *Scheduler

	// Delay is how long fed data may wait for other streams to fill the lanes. Set it if the caller
	// will be waiting that long for something else anyway.
	Delay time.Duration

	open   bool      // true from the first Feed until Close
	pieces []piece   // guarded by Scheduler.mu
	due    time.Time // when the stream's delay ends; guarded by Scheduler.mu
}

type piece struct {
	data   []byte
	hashed chan struct{} // closed when data is hashed; nil unless Mark has created it
}

// Feed queues p for hashing and returns immediately. p must not be modified until Wait or Close has
// returned.
func (s *Stream) Feed(p []byte) {
	if s.Scheduler == nil {
		s.Scheduler = NewMD5Scheduler()
	}
	s.Scheduler.feed(s, p)
}

// Wait blocks until all data passed to Feed is hashed.
func (s *Stream) Wait() { s.Mark()() }

// Mark returns a function that waits until all data fed so far is hashed. Any goroutine may call
// that function, even while more data is being fed.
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

// Close waits until all data is hashed, and stops other streams from waiting for this one. A later
// Feed reopens the stream.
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

// Scheduler distributes streams over worker goroutines. A worker exits when it has nothing to do.
type Scheduler struct {
	kernel kernel
	cores  int // number of workers that run before streams begin to share them

	mu      sync.Mutex
	open    int           // number of streams that may still feed data
	busy    int           // number of streams with unhashed data, queued or at a worker
	queue   []*Stream     // the busy streams that no worker is hashing
	workers int           // number of worker goroutines
	hashing int           // number of workers that are hashing
	changed chan struct{} // closed to wake the waiting workers; nil if none is waiting
}

// NewMD5Scheduler returns a scheduler for hashes from crypto/md5.
func NewMD5Scheduler() *Scheduler { return newScheduler(bestMD5()) }

// NewSHA256Scheduler returns a scheduler for hashes from crypto/sha256, or nil if lanes would not
// be faster on this processor.
func NewSHA256Scheduler() *Scheduler {
	if bestSHA256() == scalar {
		return nil
	}
	return newScheduler(bestSHA256())
}

// newScheduler returns a scheduler that uses half of the cores before streams share workers.
func newScheduler(k kernel) *Scheduler {
	cores := min(runtime.GOMAXPROCS(0), runtime.NumCPU())
	return &Scheduler{kernel: k, cores: max(1, cores/2)}
}

// signal wakes the workers that are waiting for more streams. The caller must hold q.mu.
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

// workersWanted returns the number of workers that the busy streams need. The caller must hold
// q.mu.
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
	q.signal() // a waiting worker may have to take over the queue
	clear(memory.data[:])
}

// delay returns how long the queued streams may wait for more streams to fill the lanes. The caller
// must hold q.mu.
func (q *Scheduler) delay() time.Duration {
	if q.kernel == scalar || q.open <= q.cores || q.busy >= min(q.open, lanesWanted*q.cores) {
		return 0
	}
	return time.Until(slices.MinFunc(q.queue, func(a, b *Stream) int { return a.due.Compare(b.due) }).due)
}

// waitForStreams waits for a signal, but no longer than d. It releases q.mu while it waits.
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

// step hashes up to stepBytes of each of the first n queued streams. It releases q.mu while it
// hashes.
func (q *Scheduler) step(memory *scratch, n int) {
	var (
		streams [lanes]*Stream
		hashes  [lanes]hash.Hash
		pieces  [lanes][]byte
		lengths [lanes]int
	)
	for i, s := range q.queue[:n] {
		lengths[i] = min(len(s.pieces[0].data), stepBytes)
		streams[i] = s
		hashes[i] = s.Hash
		pieces[i] = s.pieces[0].data[:lengths[i]]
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
