package payload

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"minikv/gateway/payload/frame"
	"minikv/internal/digest/hashlanes"
	"minikv/internal/memlimit"
	"minikv/internal/object"
	"minikv/internal/throttle"
)

// Defaults and limits for uploads and reads.
const (
	budgetBytesDefault   = 256 << 20
	budgetBytesMin       = 16 << 20                             // the least that a memory limit reduces the default to
	reserveBytes         = 8<<20 + chunkSmall                   // the largest blob, plus the rounding of its last chunk
	codingBytesMin       = (object.PiecesMax + 1) * chunkMiddle // enough to decode the widest stripe
	budgetWaitDefault    = 30 * time.Second
	volumeTimeoutDefault = 30 * time.Second
	smallBudgetDivisor   = 16 // small bodies have an extra budget of BudgetBytes divided by this
	blobsInFlight        = 3  // blobs of one upload that are being written while the next is filled
	// stragglerWait is how long a write waits for the remaining replicas after it has a quorum, if
	// they are usually punctual. A replica that takes longer gets a missing row.
	stragglerWait = 250 * time.Millisecond
	// suspectFor is how long a volume that was late stays suspected. Writes do not wait for it beyond
	// their quorum, and reads try it last.
	suspectFor = 5 * time.Second
	hedgeAfter = time.Second // after this long without data, a read also tries the next replica
)

// Store writes request bodies to volumes as blobs, and reads them back. It is safe for concurrent
// use.
type Store struct {
	placing placingTime
	// inFlightBytes is the size of the large blobs that are full, but not yet placed and hashed.
	inFlightBytes atomic.Int64

	placement   Placement
	opt         Options
	writes      *Budget
	smallWrites *Budget // for bodies of at most chunkSmall, when writes is used up
	reads       *Budget
	smallReads  *Budget // for responses of at most chunkSmall, when reads is used up
	documents   *Budget // for bodies and listings that are in memory as a whole; see Held
	// These are the budgets for compressing frames, decompressing frames, and reconstructing
	// erasure-coded pieces.
	framing, unframing, decoding *Budget

	spool *spool // nil if slow clients stay in memory

	codec *frame.Codec
	md5   *hashlanes.Scheduler

	bases baseGenerator
	hints *hintSender
	// stragglers is how long a write waits for the remaining replicas after it has a quorum. It is
	// stragglerWait, except in tests.
	stragglers time.Duration
	// These timeouts have the values of the constants hedgeAfter, stripeWait and stripeHang, except in
	// tests.
	hedge, stripeWait, stripeHang time.Duration
	// follows is a semaphore for the writes that copy blobs because their shards have moved.
	follows chan struct{}

	wg sync.WaitGroup // tracks calls to volumes that may outlive their write or read

	late  lateCalls
	sends sendWindows

	proximity  proximity
	choosing   sync.Mutex // see choosePieces
	readLines  sync.Map   // the *readLine of each volume
	lastRead   atomic.Pointer[readSample]
	successors successors

	suspects expiringSet // volumes that recently responded late
	stalled  expiringSet // volumes on which the write of a piece recently hung
	failing  expiringSet // volumes that recently failed a call or were silent
	full     expiringSet // volumes that recently refused a blob for lack of space
	silences silences
	counts   counts
}

// expiringSet is a set of volume numbers in which each entry expires after a duration.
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

// NewStore returns a Store that uses the volumes of p. The caller must close it.
func NewStore(p Placement, opt Options) *Store {
	var spareReadBytes int64
	if opt.BudgetBytes <= 0 {
		opt.BudgetBytes = max(memlimit.Cap(budgetBytesDefault, 4), budgetBytesMin)
		spareReadBytes = spareReadBytesFor(memlimit.Available())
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
		reads:       NewBudget(opt.BudgetBytes/2+spareReadBytes, 0, opt.BudgetWait),
		smallReads:  NewBudget(opt.BudgetBytes/smallBudgetDivisor, 0, opt.BudgetWait),
		documents:   NewBudget(opt.BudgetBytes/2, 0, opt.BudgetWait),
		proximity:   proximity{distance: opt.Distance},

		framing:   NewBudget(max(opt.BudgetBytes/4, codingBytesMin), 0, opt.BudgetWait),
		unframing: NewBudget(max(opt.BudgetBytes/8, codingBytesMin), 0, opt.BudgetWait),
		decoding:  NewBudget(max(opt.BudgetBytes/8, codingBytesMin), 0, opt.BudgetWait),

		codec: frame.NewCodec(), md5: hashlanes.NewMD5Scheduler(),

		stragglers: stragglerWait, hedge: hedgeAfter, stripeWait: stripeWait, stripeHang: stripeHang,

		follows: make(chan struct{}, followsMax),
		late:    lateCalls{bytesMax: opt.BudgetBytes / lateBudgetDivisor, volumes: map[uint32]*lateVolume{}},
		sends:   sendWindows{windows: map[sendLine]*throttle.Window{}},
	}
	s.reads.headroom, s.reads.spare = readHeadroomDivisor, spareReadBytes
	s.spool = newSpool(opt, s.writes)
	s.hints = newHintSender(p.Volume, opt.VolumeTimeout)
	return s
}

// spareReadBytesFor returns the memory for downloads that have only one small buffer, beyond their
// budget. It is an eighth of what the process may use above 1 GiB, up to a buffer for each of
// 16,384 connections.
func spareReadBytesFor(available int64) int64 {
	return min(max(available-1<<30, 0)/8, 16<<10*chunkSmall)
}

// Close waits for the store's goroutines, except for calls that hang (P7), and sends the queued
// hints. It gives late calls a moment to finish. All writes and reads must have ended, and the
// volumes must still be open.
func (s *Store) Close() {
	defer time.AfterFunc(lateCloseWait, func() { s.late.dropOlder(0) }).Stop()
	s.wg.Wait()
	s.hints.close()
}

// Memory reports the memory that bodies use, and how many stalled requests were interrupted to free
// memory.
type Memory struct {
	Writes, Reads int64  // bytes in use for uploads and documents, and for downloads
	Stalled       uint64 // uploads interrupted for stalling while other requests waited
	StalledReads  uint64 // downloads interrupted for stalling while other requests waited
	Spool         int64  // bytes of disk space that are reserved for the data of slow clients
}

// Memory returns the current memory usage and stall counts.
func (s *Store) Memory() Memory {
	m := Memory{
		Spool:        s.spool.reservedBytes(),
		Writes:       s.writes.Used() + s.smallWrites.Used() + s.framing.Used() + s.documents.Used(),
		Reads:        s.reads.Used() + s.smallReads.Used() + s.unframing.Used() + s.decoding.Used(),
		Stalled:      s.writes.stalls.Load() + s.smallWrites.stalls.Load() + s.framing.stalls.Load() + s.documents.stalls.Load(),
		StalledReads: s.reads.stalls.Load() + s.smallReads.stalls.Load(),
	}
	if s.spool != nil {
		m.Stalled += s.spool.slots.stalls.Load()
	}
	return m
}

// noteSlowRelease records that a slow link has delivered a blob; see Budget.noteSlowRelease.
func (s *Store) noteSlowRelease() {
	s.writes.noteSlowRelease()
	if s.spool != nil {
		s.spool.slots.noteSlowRelease()
	}
}

// acquire takes memory for a blob that is being filled. A small body does not wait behind large
// ones, because it falls back to a separate budget. It needs only one buffer, so it never waits
// while it holds memory.
func (s *Store) acquire(ctx context.Context, b *holder, small bool, n int64) (grant, error) {
	return b.acquireWithFallback(ctx, s.smallWrites, small, n)
}

// acquireWithFallback takes n bytes from the holder's budget. If small is true and the bytes are
// not immediately available, the holder switches to the budget other for good, and waits there.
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

// suspect marks a volume as slow for suspectFor, so that reads and writes avoid waiting for it.
func (s *Store) suspect(volume uint32) { s.suspects.add(volume, suspectFor) }

func (s *Store) suspected(volume uint32) bool { return s.suspects.has(volume) }

// stored records that a volume has confirmed a blob.
func (s *Store) stored(volume uint32) {
	s.stalled.remove(volume)
	s.failing.remove(volume)
	s.full.remove(volume)
	s.silences.end(volume)
}

func (s *Store) isDown(volume uint32) bool { return s.opt.Away != nil && s.opt.Away(volume) }

// avoided reports whether reads try a volume last, because it is slow or down.
func (s *Store) avoided(volume uint32) bool {
	return s.suspected(volume) || s.slow(volume) || s.isDown(volume)
}

func (s *Store) slow(volume uint32) bool { return s.opt.Slow != nil && s.opt.Slow(volume) }

func (s *Store) report(volume uint32, id object.BlobID, err error) {
	if s.opt.OnBadReplica != nil {
		s.opt.OnBadReplica(volume, id, err)
	}
}
