package repair

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/meta"
	"minikv/coordinator/upkeep"
	"minikv/internal/errs"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// Presence is a volume's status, as far as the leader has heard from it in the current term.
type Presence int

// The values of Presence.
const (
	Expected Presence = iota // no recent heartbeat, but its node may still be starting
	Present                  // the volume sends heartbeats
	Down                     // silent for the down-after period, or removed
	Retired                  // an operator has taken the volume's disk out of the store
)

// locateEvery is how often the Locator checks which volumes are present.
const locateEvery = 500 * time.Millisecond

// locateBackoff determines the delay before an incomplete search is repeated.
var locateBackoff = throttle.Backoff{First: 2 * time.Second, Max: 10 * time.Minute}

// Locator searches for the data of a store that was restored from a metadata backup. The backup's
// shard table lacks all later moves, so the Locator asks the volumes which blobs they hold, and
// assigns each shard to the volumes that have its blobs. It then writes missing rows for the blobs
// that the members still lack.
//
// A search runs in each term in which garbage collection is still paused after the restore, and
// again when another volume reports or is given up. The Locator keeps no state beyond the term.
type Locator struct {
	Metadata upkeep.Metadata
	Volumes  Volumes
	Clock    Clock
	Log      *zap.Logger
	// Presences returns the presence of each volume of a layout. complete is false while volumes are
	// still registering.
	Presences func(*metapb.Layout) (all map[uint32]Presence, complete bool)

	mu sync.Mutex // guards the following fields
	// idle is closed when the pending or running search has ended. It is nil if there is no such
	// search.
	idle      chan struct{}
	wake      chan struct{} // nil outside a term
	requested bool          // a search was requested and has not begun
	searched  bool          // the last search of this term succeeded, or none was needed
}

// Start runs the Locator in a goroutine of wg until ctx ends. The context must last for one term of
// the leader.
func (l *Locator) Start(ctx context.Context, wg *sync.WaitGroup) {
	wake := make(chan struct{}, 1)
	l.mu.Lock()
	l.wake, l.idle = wake, make(chan struct{})
	l.mu.Unlock()
	wg.Go(func() {
		l.run(ctx, wake)
		l.mu.Lock()
		l.wake, l.requested = nil, false
		l.mu.Unlock()
		l.end(false)
	})
}

// Searched reports whether the search has finished or was not needed, so that the shard table and
// the missing rows describe where the data is.
func (l *Locator) Searched() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.searched
}

// Request schedules a search, for which Wait then waits. It has no effect in a store that was never
// restored.
func (l *Locator) Request() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.wake == nil {
		return
	}
	l.requested = true
	if l.idle == nil {
		l.idle = make(chan struct{})
	}
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// Wait blocks until no search is pending or running, or the last one has failed.
func (l *Locator) Wait(ctx context.Context) error {
	l.mu.Lock()
	idle := l.idle
	l.mu.Unlock()
	if idle == nil {
		return nil
	}
	select {
	case <-idle:
		return nil
	case <-ctx.Done():
		return errs.Wrap("repair.Wait", ctx.Err())
	}
}

func (l *Locator) begin() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.searched = false
	if l.idle == nil {
		l.idle = make(chan struct{})
	}
}

// end records the result of a search, and wakes the callers of Wait unless another search has been
// requested.
func (l *Locator) end(searched bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.searched = searched
	if l.idle != nil && !l.requested {
		close(l.idle)
		l.idle = nil
	}
}

func (l *Locator) takeRequest() (asked bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	asked, l.requested = l.requested, false
	return asked
}

// locatorState is the state that the Locator keeps between searches within one term.
type locatorState struct {
	due    bool
	awaits bool // a volume that may still report did not respond in the last search
	// seen holds the presence of each volume in the last search. A volume that was Present in any
	// search stays Present.
	seen    map[uint32]Presence
	retryAt time.Time     // when to repeat an incomplete search; zero after a complete one
	pause   time.Duration // the previous delay before a retry
}

func (l *Locator) run(ctx context.Context, wake <-chan struct{}) {
	w := &locatorState{}
	for ctx.Err() == nil {
		var tick <-chan time.Time
		if l.step(ctx, w) {
			tick = l.Clock.After(locateEvery)
		}
		select {
		case <-tick:
		case <-wake:
		case <-ctx.Done():
		}
	}
}

// step runs a search if one is due, and reports whether it must be called again without a request.
func (l *Locator) step(ctx context.Context, w *locatorState) (again bool) {
	t, err := readTopology(ctx, l.Metadata)
	if err != nil {
		return true
	}
	// A store that is paused after a restore gets its first search without a request.
	needsFirstSearch := t.Cluster.Keep && w.seen == nil
	w.due = l.takeRequest() || w.due || needsFirstSearch
	mayNeedSearch := w.due || t.Cluster.Keep || w.awaits || !w.retryAt.IsZero()
	if meta.RestoredAt(t.Cluster) == 0 || !mayNeedSearch {
		w.due = false
		l.end(true)
		return false
	}
	presences, complete := l.Presences(t.Layout)
	retry := !w.retryAt.IsZero() && !l.Clock.Now().Before(w.retryAt)
	w.due = w.due || retry || w.changed(presences)
	if !w.due {
		return true
	}
	l.begin()
	if !complete {
		return true // some live nodes may not have reported yet
	}
	s := &search{Locator: l, t: t, presences: w.keepAnswered(presences)}
	err = s.run(ctx)
	w.due, w.retryAt = false, time.Time{}
	w.recordSearch(s)
	if err != nil && ctx.Err() == nil {
		l.Log.Warn("cannot finish the search for the data of the restored store; it is repeated", zap.Error(err))
	}
	if err != nil || s.incomplete {
		w.pause = locateBackoff.Next(w.pause)
		w.retryAt = l.Clock.Now().Add(w.pause)
	}
	w.awaits = s.awaitsVolumes()
	l.end(err == nil)
	return true
}

// changed reports whether a volume that has not been present in any search of this term has become
// Present, Down or Retired since the last search.
func (w *locatorState) changed(now map[uint32]Presence) bool {
	for v, p := range now {
		if was := w.seen[v]; was != Present && p != was && p != Expected {
			return true
		}
	}
	return false
}

// keepAnswered changes the presence of volumes that were present in an earlier search, and have
// failed since, to Expected. Such volumes belong to the restored store, so the ordinary out-after
// timeout applies to them.
func (w *locatorState) keepAnswered(now map[uint32]Presence) map[uint32]Presence {
	for v, p := range now {
		if w.seen[v] == Present && p != Present {
			now[v] = Expected
		}
	}
	return now
}

func (w *locatorState) recordSearch(s *search) {
	if w.seen == nil {
		w.seen = map[uint32]Presence{}
	}
	for v, p := range s.presences {
		if w.seen[v] != Present {
			w.seen[v] = p
		}
	}
}
