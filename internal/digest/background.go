package digest

import (
	"sync"
	"time"

	"minikv/internal/digest/md5lanes"
)

// hashWorker is a goroutine that feeds all digests of a Hasher except MD5,
// beside its owner, who waits for it at the latest in Release.
type hashWorker struct {
	work    chan []byte
	pending sync.WaitGroup // pieces
	ended   chan struct{}
}

// workerQueueLen is how many pieces may wait for a side beside the one that it works on: few,
// so that Wait is short.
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

// FeedBytesMin is the shortest piece that is worth a hand-over, in bytes: 80 us of MD5.
const FeedBytesMin = 64 << 10

// Feed is Write in the background: p must stay as it is until Wait, Write, Sums or Release has
// returned. It shortens a stream's time when a core is idle. CRCs alone are computed at once: they
// are fast while p is in the cache.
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

// Mark splits Wait in two, so that MD5 can go on while more is fed. The bytes fed so far are hashed
// when wait has returned. Any goroutine may call wait, before Release.
func (h *Hasher) Mark() (wait func()) {
	if h.worker != nil {
		h.worker.pending.Wait()
	}
	return h.md5.Mark()
}

// ShareMD5 lets the hasher share the work of MD5 with the other streams of a scheduler. Call it
// before Feed.
func (h *Hasher) ShareMD5(with *md5lanes.Scheduler) { h.md5.Scheduler = with }

// AllowDelay lets the MD5 of fed bytes begin up to d later, unless somebody waits for it. That
// saves CPU time if other streams arrive meanwhile. Call it before Feed.
func (h *Hasher) AllowDelay(d time.Duration) { h.md5.Delay = d }

// Wait returns when all that was fed is hashed.
func (h *Hasher) Wait() { h.Mark()() }
