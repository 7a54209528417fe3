package payload

import (
	"context"
	"slices"
	"sync"
	"time"

	"minikv/internal/errs"
)

// A write returns once its blobs have their quorums. The calls to the other replicas are then late,
// and finish in the background (P10).

const (
	// lateBudgetDivisor limits the blobs of late calls to this fraction of the budget for uploads.
	lateBudgetDivisor = 4
	// lateCallBytesMin is the least that a late call counts, which limits their number.
	lateCallBytesMin = 16 << 10
	// lateCloseWait is how long Store.Close lets late calls finish. Repair copies the others.
	lateCloseWait = time.Second
)

// A write waits up to stragglerWait for a late call, because that saves a missing row, unless the
// volume is usually late. These constants decide that.
const (
	// A call is punctual if it ends at most punctualWithin after the quorum, or half as long as the
	// quorum took.
	punctualWithin = 10 * time.Millisecond
	// Calls count at most once in latenessSampleEvery, so that one pause of a volume counts once.
	latenessSampleEvery = 100 * time.Millisecond
	// Each sample changes a volume's lateness by one. From latenessUsual on, it is usually late.
	latenessUsual = 3
	latenessMax   = 4
)

// moveWaitFactor lengthens stragglerWait for a replica of a moving shard, to more than the longest
// supported round trip and sync. A move ends only at a moment when its replicas lack no blob, so a
// steady load would starve it otherwise.
const moveWaitFactor = 4

// errCallCanceled is the result of a call that the gateway has given up. It does not count against
// the volume.
var errCallCanceled = errs.E("payload.place", errs.Canceled, "the call to the volume was canceled")

// replicaCall is a call that prepares blobs on one of several replicas, and so may become late.
type replicaCall struct {
	volume uint32
	bytes  int64
	began  time.Time
	cancel context.CancelFunc

	// The following fields are guarded by lateCalls.mu.
	lateSince time.Time // zero until the blobs have their quorums
	ended     bool      // the call has returned, or was dropped
}

// lateCalls limits the memory of a store's late calls, and learns which volumes are usually late.
type lateCalls struct {
	bytesMax int64

	mu      sync.Mutex
	bytes   int64
	volumes map[uint32]*lateVolume
}

type lateVolume struct {
	calls    []*replicaCall // oldest first
	bytes    int64
	lateness int
	sampled  time.Time
}

// volume returns the state of a volume. The caller must hold l.mu.
func (l *lateCalls) volume(number uint32) *lateVolume {
	v := l.volumes[number]
	if v == nil {
		v = new(lateVolume)
		l.volumes[number] = v
	}
	return v
}

// add records that no write needs a call any longer. Beyond the limit, it drops the newest calls of
// the volume that is furthest behind. They are the least likely to have sent anything, and a volume
// that hangs then costs the others no replicas.
func (l *lateCalls) add(c *replicaCall) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.ended {
		return
	}
	c.lateSince = time.Now()
	v := l.volume(c.volume)
	v.calls = append(v.calls, c)
	v.bytes += c.bytes
	l.bytes += c.bytes
	for l.bytes > l.bytesMax {
		for _, other := range l.volumes {
			if other.bytes > v.bytes {
				v = other
			}
		}
		l.drop(v.calls[len(v.calls)-1])
	}
}

// drop cancels a late call. The caller must hold l.mu.
func (l *lateCalls) drop(c *replicaCall) {
	l.remove(c)
	c.cancel()
}

// remove forgets a call. The caller must hold l.mu.
func (l *lateCalls) remove(c *replicaCall) {
	c.ended = true
	v := l.volume(c.volume)
	if i := slices.Index(v.calls, c); i >= 0 {
		v.calls = slices.Delete(v.calls, i, i+1)
		v.bytes -= c.bytes
		l.bytes -= c.bytes
	}
}

// dropOlder cancels the calls that have been late for at least age.
func (l *lateCalls) dropOlder(age time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, v := range l.volumes {
		for len(v.calls) > 0 && time.Since(v.calls[0].lateSince) >= age {
			l.drop(v.calls[0])
		}
	}
}

// end records that a call has returned. stored says whether it has succeeded.
func (l *lateCalls) end(c *replicaCall, stored bool) {
	c.cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.remove(c)
	v, now := l.volume(c.volume), time.Now()
	if !stored || now.Sub(v.sampled) < latenessSampleEvery {
		return
	}
	v.sampled = now
	allowed := min(max(c.lateSince.Sub(c.began)/2, punctualWithin), stragglerWait)
	if c.lateSince.IsZero() || now.Sub(c.lateSince) <= allowed {
		v.lateness = max(v.lateness-1, 0)
		return
	}
	v.lateness = min(v.lateness+1, latenessMax)
}

// lateFor returns how long a call has been late, or 0 if a write still needs it.
func (l *lateCalls) lateFor(c *replicaCall) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.lateSince.IsZero() {
		return 0
	}
	return time.Since(c.lateSince)
}

// isRunning reports whether a call has neither returned nor been dropped.
func (l *lateCalls) isRunning(c *replicaCall) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !c.ended
}

// markUsuallyLate records that a write has waited for a volume in vain.
func (l *lateCalls) markUsuallyLate(volume uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.volume(volume).lateness = latenessMax
}

func (l *lateCalls) isUsuallyLate(volume uint32) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.volume(volume).lateness >= latenessUsual
}

// newReplicaCall returns a call for bytes of blobs, and its context.
func newReplicaCall(parent context.Context, volume uint32, bytes int) (context.Context, *replicaCall) {
	ctx, cancel := context.WithCancel(parent)
	return ctx, &replicaCall{volume: volume, bytes: max(int64(bytes), lateCallBytesMin), began: time.Now(), cancel: cancel}
}

// outliving is a context with the values and the deadline of a request, which does not end with it.
type outliving struct {
	context.Context
	request context.Context
}

func outlive(request context.Context) context.Context {
	return &outliving{context.WithoutCancel(request), request}
}

// Deadline implements context.Context. Without a deadline, a call would get that of its method.
func (o *outliving) Deadline() (time.Time, bool) { return o.request.Deadline() }

// waitFor returns how long a write that has its quorums waits for the late calls to a volume.
// holdsUpMove says that a missing row for one of them would keep the move of a shard from ending.
func (s *Store) waitFor(volume uint32, holdsUpMove bool) time.Duration {
	switch {
	case s.suspected(volume):
		return 0
	case holdsUpMove:
		return moveWaitFactor * s.stragglers
	case s.late.isUsuallyLate(volume) || s.slow(volume):
		return 0
	}
	return s.stragglers
}

// holdsUpMove reports whether a volume that stays in the attempt's shard has yet to confirm the
// blob, while that shard moves. The caller must hold w.mu.
func (a *attempt) holdsUpMove(volume uint32) bool {
	isMember := func(v uint32) bool { return slices.Contains(a.row.Members, v) }
	moves := len(a.row.Joining) > 0 || slices.ContainsFunc(a.row.Leaving, isMember)
	return moves && slices.Contains(a.pending, volume) && !slices.Contains(a.row.Leaving, volume)
}

// awaitedInVain records that a volume has not responded within the time of waitFor.
func (s *Store) awaitedInVain(volume uint32) {
	s.late.markUsuallyLate(volume)
	s.suspect(volume)
}

// awaitStragglers waits briefly for the late calls to volumes that are usually punctual, so that
// writes on equal links leave no missing rows.
func (w *Write) awaitStragglers(ctx context.Context) {
	arrived := make(chan struct{})
	w.mu.Lock()
	for _, l := range w.lanes {
		l.wait = w.waitFor(l)
	}
	next := w.shortestWait()
	if next > 0 {
		w.arrived = arrived
	}
	w.mu.Unlock()
	for began := time.Now(); next > 0; next = w.giveUpWaits(next) {
		select {
		case <-arrived:
			return
		case <-ctx.Done():
			return
		case <-time.After(next - time.Since(began)):
		}
	}
}

// giveUpWaits stops awaiting the lanes whose wait is over, and returns the next shortestWait.
func (w *Write) giveUpWaits(waited time.Duration) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, l := range w.lanes {
		if l.isAwaited() && l.wait <= waited {
			l.wait = 0
			w.s.awaitedInVain(l.number)
		}
	}
	return w.shortestWait()
}

// shortestWait returns 0 if no lane is awaited. The caller must hold w.mu.
func (w *Write) shortestWait() time.Duration {
	var shortest time.Duration
	for _, l := range w.lanes {
		if l.isAwaited() && (shortest == 0 || l.wait < shortest) {
			shortest = l.wait
		}
	}
	return shortest
}

// waitFor is Store.waitFor for the calls of a lane. The caller must hold w.mu.
func (w *Write) waitFor(l *lane) time.Duration {
	if l.pending == 0 {
		return 0
	}
	holdsUpMove := func(a *attempt) bool { return a != nil && a.holdsUpMove(l.number) }
	return w.s.waitFor(l.number, slices.ContainsFunc(w.attempts, holdsUpMove))
}

func (l *lane) isAwaited() bool { return l.wait > 0 && l.pending > 0 }

// callEnded wakes whatever waits for the calls of the write. The caller must hold w.mu.
func (w *Write) callEnded() {
	w.outstanding--
	if w.arrived != nil && !slices.ContainsFunc(w.lanes, (*lane).isAwaited) {
		close(w.arrived)
		w.arrived = nil
	}
	if w.outstanding == 0 && w.afterCalls != nil {
		w.afterCalls()
		w.afterCalls = nil
	}
}

// WhileLate calls enter if the write has late calls, and the function that it returns when the last
// of them has ended. That function must not block.
func (w *Write) WhileLate(enter func() (leave func())) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.outstanding > 0 && w.afterCalls == nil {
		w.afterCalls = enter()
	}
}

// lateVolumes returns, in ascending order, the volumes that are still expected to store the blob.
// The caller must hold w.mu.
func (a *attempt) lateVolumes() (volumes []uint32) {
	s := a.w.s
	for _, c := range slices.Concat(a.calls, a.shared) {
		expected := slices.Contains(a.pending, c.volume) && s.late.isRunning(c) && !s.failing.has(c.volume) && !s.isDown(c.volume)
		if expected {
			volumes = append(volumes, c.volume)
		}
	}
	slices.Sort(volumes)
	return volumes
}
