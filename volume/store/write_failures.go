package store

import (
	"context"
	"sync/atomic"
	"time"

	"minikv/internal/errs"
	"minikv/volume/record"
)

const (
	// failuresInARow is the number of failed groups from which a log counts as failing. A single
	// failure only ends a segment.
	failuresInARow = 2
	// retryFailingEvery is the time between two test writes to a failing log.
	retryFailingEvery = 10 * time.Second
)

// writeHealth tracks whether the writes of a log keep failing for another reason than space.
type writeHealth struct {
	failures int                         // only the owner of the log uses it
	failing  atomic.Pointer[failedWrite] // nil unless the log is failing
}

type failedWrite struct {
	cause string
	at    time.Time
}

// record notes the result of a group.
func (h *writeHealth) record(err error) {
	switch {
	case err == nil:
		h.failures = 0
		h.failing.Store(nil)
	case !errs.Is(err, errs.StorageFull):
		h.failures++
		if h.failures >= failuresInARow {
			h.failing.Store(&failedWrite{errs.Plain(err), time.Now()})
		}
	}
}

// writeError returns the last error of a failing log, or "".
func (st *Store) writeError() string {
	for _, l := range []*log{st.small, st.large} {
		if f := l.health.failing.Load(); f != nil {
			return f.cause
		}
	}
	return ""
}

// retryFailingLogs writes a mark record to each failing log, so that a volume that gets no prepares
// notices when its disk works again.
func (st *Store) retryFailingLogs(ctx context.Context) {
	for _, l := range []*log{st.small, st.large} {
		if f := l.health.failing.Load(); f != nil && time.Since(f.at) >= retryFailingEvery {
			_, _ = l.put(ctx, item{h: record.Header{Type: record.Mark}, wait: waitSynced}) // the log records the result
		}
	}
}
