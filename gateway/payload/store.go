package payload

import (
	"context"
	"sync"
	"time"

	"minikv/gateway/internal/frame"
	"minikv/internal/digest/md5lanes"
	"minikv/internal/object"
)

// Bounds of one upload and of reads.
const (
	budgetBytesDefault   = 256 << 20
	reserveBytes         = 8<<20 + chunkSmall                   // the largest blob and the rounding of its last chunk
	codingBytesMin       = (object.PiecesMax + 1) * chunkMiddle // what decoding the widest stripe takes
	budgetWaitDefault    = 30 * time.Second
	volumeTimeoutDefault = 30 * time.Second
	smallBudgetDivisor   = 16                     // of the budget more is kept for small bodies
	blobsInFlight        = 3                      // prepared while the next one fills
	lagBytesMax          = 8 << 20                // of one replica behind the quorum, per upload
	stragglerWait        = 250 * time.Millisecond // for the last replicas after the quorum; they become missing rows otherwise
	suspectFor           = 5 * time.Second        // nobody waits for a volume that was late, and reads ask it last
	hedgeAfter           = time.Second            // a read asks the next replica when one is this slow
)

// Store turns bodies into blobs and blobs into bodies. Safe for concurrent use.
type Store struct {
	placing placingTime

	placement   Placement
	opt         Options
	writes      *Budget
	smallWrites *Budget // for bodies of at most chunkSmall that find the other one used up
	reads       *Budget
	smallReads  *Budget // for answers of at most chunkSmall that find the other one used up
	// Of frames that are compressed, frames that are decompressed, and pieces that are decoded.
	framing, unframing, decoding *Budget

	codec *frame.Codec
	md5   *md5lanes.Scheduler

	bases baseGenerator
	hints *hintSender
	// stragglers is how long a write gives the last replicas after the quorum:
	// stragglerWait, but in tests.
	stragglers time.Duration
	// hedgeAfter, stripeWait and stripeHang, but in tests.
	hedge, stripeWait, stripeHang time.Duration
	// follows holds a token for each write that brings blobs elsewhere.
	follows chan struct{}

	wg sync.WaitGroup // calls to volumes that may outlive the write or read that made them

	proximity proximity

	suspects expiringSet // volumes that were late
	stalled  expiringSet // volumes on which a piece hung
	counts   counts
}

// expiringSet is a set of volumes, each of which is in it for a while.
type expiringSet struct {
	mu    sync.Mutex
	until map[uint32]time.Time
}

func (m *expiringSet) add(volume uint32, d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.until == nil {
		m.until = map[uint32]time.Time{}
	}
	m.until[volume] = time.Now().Add(d)
}

func (m *expiringSet) remove(volume uint32) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.until, volume)
}

func (m *expiringSet) has(volume uint32) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	until, ok := m.until[volume]
	if ok && time.Now().After(until) {
		delete(m.until, volume)
		ok = false
	}
	return ok
}

// NewStore makes a Store. Close it.
func NewStore(p Placement, opt Options) *Store {
	if opt.BudgetBytes <= 0 {
		opt.BudgetBytes = budgetBytesDefault
	}
	if opt.BudgetWait <= 0 {
		opt.BudgetWait = budgetWaitDefault
	}
	if opt.VolumeTimeout <= 0 {
		opt.VolumeTimeout = volumeTimeoutDefault
	}
	s := &Store{
		placement:   p,
		opt:         opt,
		writes:      NewBudget(opt.BudgetBytes, reserveBytes, opt.BudgetWait),
		smallWrites: NewBudget(opt.BudgetBytes/smallBudgetDivisor, 0, opt.BudgetWait),
		reads:       NewBudget(opt.BudgetBytes/2, 0, opt.BudgetWait),
		smallReads:  NewBudget(opt.BudgetBytes/smallBudgetDivisor, 0, opt.BudgetWait),
		proximity:   proximity{distance: opt.Distance},

		framing:   NewBudget(max(opt.BudgetBytes/4, codingBytesMin), 0, opt.BudgetWait),
		unframing: NewBudget(max(opt.BudgetBytes/8, codingBytesMin), 0, opt.BudgetWait),
		decoding:  NewBudget(max(opt.BudgetBytes/8, codingBytesMin), 0, opt.BudgetWait),

		codec: frame.NewCodec(), md5: md5lanes.NewScheduler(),

		stragglers: stragglerWait, hedge: hedgeAfter, stripeWait: stripeWait, stripeHang: stripeHang,

		follows: make(chan struct{}, followsMax),
	}
	s.reads.headroom = readHeadroomDivisor
	s.hints = newHintSender(p.Volume, opt.VolumeTimeout)
	return s
}

// Close sends the hints that wait, and waits for the goroutines (but see P7). Writes and reads must
// have ended, and the volumes must still be open.
func (s *Store) Close() {
	s.wg.Wait()
	s.hints.close()
}

// Memory is what bodies hold and what became of those that held it for nothing.
type Memory struct {
	Writes, Reads int64  // bytes, coming in and going out
	Stalled       uint64 // uploads that were ended because they stood still while others waited
	StalledReads  uint64 // answers of which the same is true
}

// Memory is the state of now.
func (s *Store) Memory() Memory {
	return Memory{
		Writes:       s.writes.Used() + s.smallWrites.Used() + s.framing.Used(),
		Reads:        s.reads.Used() + s.smallReads.Used() + s.unframing.Used() + s.decoding.Used(),
		Stalled:      s.writes.stalls.Load() + s.smallWrites.stalls.Load() + s.framing.stalls.Load(),
		StalledReads: s.reads.stalls.Load() + s.smallReads.stalls.Load(),
	}
}

// acquire takes memory for a blob that is being filled. Small bodies do not wait behind large ones:
// they have a part of their own for when there is nothing else. They need one buffer each, so that
// none waits for another while it holds memory.
func (s *Store) acquire(ctx context.Context, b *holder, small bool, n int64) (grant, error) {
	return b.acquireWithFallback(ctx, s.smallWrites, small, n)
}

// acquireWithFallback takes memory of the holder's Budget; a small one that finds none there takes
// it of another from then on.
func (h *holder) acquireWithFallback(ctx context.Context, other *Budget, small bool, n int64) (grant, error) {
	if !small {
		return h.budget.acquire(ctx, h, n)
	}
	if g, ok := h.budget.tryAcquire(h, n); ok {
		return g, nil
	}
	h.budget = other
	return h.budget.acquire(ctx, h, n)
}

// suspect makes a volume the last choice for a while.
func (s *Store) suspect(volume uint32) { s.suspects.add(volume, suspectFor) }

func (s *Store) suspected(volume uint32) bool { return s.suspects.has(volume) }

func (s *Store) isDown(volume uint32) bool { return s.opt.Away != nil && s.opt.Away(volume) }

// avoided reports whether reads ask a volume last.
func (s *Store) avoided(volume uint32) bool {
	return s.suspected(volume) || s.slow(volume) || s.isDown(volume)
}

func (s *Store) slow(volume uint32) bool { return s.opt.Slow != nil && s.opt.Slow(volume) }

func (s *Store) report(volume uint32, id object.BlobID, err error) {
	if s.opt.OnBadReplica != nil {
		s.opt.OnBadReplica(volume, id, err)
	}
}
