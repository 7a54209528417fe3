package digest

import (
	"sync"
	"time"

	"minikv/internal/digest/hashlanes"
)

// hashWorker is a background goroutine that computes all digests of a Hasher except MD5. Release
// waits for it to exit.
type hashWorker struct {
	work    chan []byte
	pending sync.WaitGroup // counts the submitted buffers that are not hashed yet
	ended   chan struct{}
}

// workerQueueLen is the number of buffers that may wait for a hashWorker while it hashes another.
// It is small, so that Wait returns soon.
const workerQueueLen = 1

func newHashWorker(write func(p []byte)) *hashWorker {
	s := &hashWorker{work: make(chan []byte, workerQueueLen), ended: make(chan struct{})}
	go func() {
		defer close(s.ended)
		for p := range s.work {
			write(p)
			s.pending.Done()
		}
	}()
	return s
}

func (s *hashWorker) submit(p []byte) {
	s.pending.Add(1)
	s.work <- p
}

func (s *hashWorker) stop() {
	close(s.work)
	<-s.ended
}

// FeedBytesMin is the smallest buffer, in bytes, for which Feed is worth the cost of handing it to
// another goroutine.
const FeedBytesMin = 64 << 10

// Feed is like Write, but hashes in the background, which speeds up a stream if a core is idle. p
// must not be modified until Wait, Write, Sums or Release has returned. If the digests other than
// MD5 are all cheap, such as CRCs, Feed computes those immediately, while p is in the CPU cache.
func (h *Hasher) Feed(p []byte) {
	h.n += uint64(len(p))
	if h.opt.MD5 {
		h.md5.Feed(p)
	}
	if !h.hasSlowHash() {
		h.blocks(p, false)
		return
	}
	if h.worker == nil {
		h.worker = newHashWorker(func(p []byte) { h.blocks(p, false) })
	}
	h.worker.submit(p)
}

// Mark waits for all digests except MD5, and returns a function that waits for the MD5 of the data
// fed so far. More data can be fed in the meantime. Any goroutine may call wait, but only before
// Release.
func (h *Hasher) Mark() (wait func()) {
	if h.worker != nil {
		h.worker.pending.Wait()
	}
	return h.md5.Mark()
}

// ShareMD5 lets the hasher compute its MD5 in SIMD lanes together with the other streams of a
// scheduler. Call it before Feed.
func (h *Hasher) ShareMD5(with *hashlanes.Scheduler) { h.md5.Scheduler = with }

// AllowDelay lets the MD5 of fed data start up to d later, unless a caller waits for it. That saves
// CPU time if other streams arrive in the meantime and share the SIMD lanes. Call it before Feed.
func (h *Hasher) AllowDelay(d time.Duration) { h.md5.Delay = d }

// Wait blocks until all data passed to Feed is hashed.
func (h *Hasher) Wait() { h.Mark()() }
