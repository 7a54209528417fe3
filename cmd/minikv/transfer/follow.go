package transfer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"minikv/internal/client/s3client"
	"minikv/internal/throttle"
)

const (
	followPause          = time.Second      // minimum time between two passes
	followReportInterval = 30 * time.Second // minimum time between repeated "in step" events
)

// follow repeats passes until ctx is done.
//
// A full pass compares every property of every object, which takes several requests per object.
// After a full pass, quick passes therefore run for as long as the full pass took. They compare
// only settings, users and listings.
//
// Only a full pass that finds nothing to do shows that both sides are in sync. The "in step" event
// is repeated periodically, because an operator who has stopped the writers waits for an event with
// a later time.
func (r *run) follow(ctx context.Context) error {
	var lastReport, fullDue time.Time // lastReport is zero while the sides are not in sync.
	for attempt := 1; ; {
		began := time.Now()
		full := !began.Before(fullDue)
		err := r.findAndSync(ctx, full)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			mayRecover := s3client.Temporary(err) || errors.Is(err, s3client.ErrGarbled)
			if IsFatal(err) || !mayRecover {
				return err
			}
			r.emit(Event{Kind: "note", Text: "tries again: " + Plain(err)})
			s3client.Pause(ctx, attempt+4)
			attempt++
			continue
		}
		attempt = 1
		took := time.Since(began)
		wait := max(took, followPause) // Spend at most half of the time on listings.
		if full {
			fullDue = time.Now().Add(took)
			wait = min(wait, followReportInterval)
		}
		idle, clientChanges := true, int64(0)
		for _, p := range r.buckets() {
			p.updateSums(func(s *Sums) {
				idle = idle && s.idle()
				clientChanges += s.Changed
			})
		}
		switch {
		case !idle:
			lastReport = time.Time{}
		// The writers may have stopped, so run a full pass next to find out.
		case !full && lastReport.IsZero():
			fullDue = time.Time{}
		case full && time.Since(lastReport) >= followReportInterval:
			r.reportInSync(began, clientChanges)
			lastReport = time.Now()
		}
		if throttle.Sleep(ctx, wait) != nil {
			return nil
		}
	}
}

// findAndSync runs one pass, which includes the buckets that are new at the source.
func (r *run) findAndSync(ctx context.Context, full bool) error {
	if err := r.findBuckets(ctx); err != nil {
		return err
	}
	return r.syncOnce(ctx, full)
}

// reportInSync emits the "in step" event for a pass that found nothing to do, followed by an event
// for each loss.
func (r *run) reportInSync(began time.Time, clientChanges int64) {
	losses, text := r.losses(), "both sides are equal as of "
	if len(losses) > 0 {
		text = "everything but the losses below is copied as of "
	}
	text += began.UTC().Format(time.RFC3339)
	if clientChanges > 0 {
		text += fmt.Sprintf(", but for %d keys that clients changed in the target", clientChanges)
	}
	r.emit(Event{Kind: "in step", Text: text})
	for _, l := range losses {
		r.emit(l.Event())
	}
}
