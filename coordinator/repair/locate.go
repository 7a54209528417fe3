package repair

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/meta"
	"minikv/coordinator/upkeep"
	"minikv/internal/errs"
	"minikv/internal/pace"
	"minikv/proto/metapb"
)

// Presence is what the leader has heard of a volume in its term.
type Presence int

// The presences of a volume.
const (
	Expected Presence = iota // not heard of, but its node may still be starting
	Present                  // it sends heartbeats
	Down                     // not heard of for down-after
	Retired                  // an operator has taken its disk out of the store
)

// locateEvery is the time between two looks at which volumes are present.
const locateEvery = 500 * time.Millisecond

// locateBackoff gives the pause after a search that left something undone.
var locateBackoff = pace.Backoff{First: 2 * time.Second, Max: 10 * time.Minute}

// Locator searches for the data of a restored store. The shard table of a backup lacks all later
// moves, so the locator asks the volumes what they hold, and gives each shard to those that have
// its blobs. It then writes missing rows for what the members still lack.
//
// A search runs in each term in which the store is paused, and again when a further volume reports
// or is given up. It keeps no state beyond the term.
type Locator struct {
	Metadata upkeep.Metadata
	Volumes  Volumes
	Clock    Clock
	Log      *zap.Logger
	// Presences returns the presence of each volume of a layout. complete is false while volumes are
	// still registering.
	Presences func(*metapb.Layout) (all map[uint32]Presence, complete bool)

	mu        sync.Mutex    // guards what follows
	idle      chan struct{} // closed when the search that is due or running has ended; nil: there is none
	wake      chan struct{} // nil outside a term
	requested bool          // a search was requested, and has not begun
	searched  bool          // in this term, the last search has ended or none was needed
}

// Start runs the locator in a goroutine of wg until ctx, which is that of one term, ends.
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

// Searched reports whether the shard table and the missing rows describe where the data is.
func (l *Locator) Searched() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.searched
}

// Request asks for a search, which Wait then waits for. A store that was never restored ignores it.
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

// Wait returns when no search is due or running, or the last one has failed.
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

// end lets waiting callers go on, unless another search was requested meanwhile.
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

// locatorState is what the locator remembers within a term.
type locatorState struct {
	due     bool
	awaits  bool                // a volume that may still report did not answer in the last search
	seen    map[uint32]Presence // as of the last search; a volume that has answered stays Present
	retryAt time.Time           // zero: the last search left nothing undone
	pause   time.Duration       // the last one before a retry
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
	w.due = l.takeRequest() || w.due || t.Cluster.Keep && w.seen == nil
	if meta.RestoredAt(t.Cluster) == 0 || !w.due && !t.Cluster.Keep && !w.awaits && w.retryAt.IsZero() {
		w.due = false
		l.end(true)
		return false
	}
	presences, complete := l.Presences(t.Layout)
	retry := !w.retryAt.IsZero() && !l.Clock.Now().Before(w.retryAt)
	if w.due = w.due || retry || w.changed(presences); !w.due {
		return true
	}
	l.begin()
	if !complete {
		return true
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

// changed reports whether a volume that has not answered in this term has another presence than in
// the last search.
func (w *locatorState) changed(now map[uint32]Presence) bool {
	for v, p := range now {
		if was := w.seen[v]; was != Present && p != was && p != Expected {
			return true
		}
	}
	return false
}

// keepAnswered counts the volumes that have failed since they answered as expected. They belong to
// the restored store, and out-after decides about them.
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
