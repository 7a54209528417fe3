package transfer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"minikv/internal/pace"
	"minikv/internal/s3client"
)

const (
	followPause          = time.Second      // the shortest time between two passes
	followReportInterval = 30 * time.Second // and between two that say the same
)

// follow repeats passes until the context ends.
//
// A full pass compares every property of every object, which takes several requests for each. So
// after a long one, quick passes follow for the same time. They compare settings, users and
// listings. Only a full pass that found nothing to do shows that both sides are in step. That is
// repeated now and then: whoever has stopped the writers waits for a later time.
func (r *run) follow(ctx context.Context) error {
	var lastReport, fullDue time.Time // told is zero while the sides are not in step
	for attempt := 1; ; {
		began := time.Now()
		full := !began.Before(fullDue)
		err := r.findBuckets(ctx)
		if err == nil {
			err = r.syncOnce(ctx, full)
		}
		if ctx.Err() != nil {
			return nil
		}
		if err != nil && (isFatal(err) || !s3client.Temporary(err) && !errors.Is(err, s3client.ErrGarbled)) {
			return err
		}
		if err != nil {
			r.emit(Event{Kind: "note", Text: "tries again: " + Plain(err)})
			s3client.Pause(ctx, attempt+4)
			attempt++
			continue
		}
		attempt = 1
		took := time.Since(began)
		wait := max(took, followPause) // at most half of the time goes into listings
		if full {
			fullDue, wait = time.Now().Add(took), min(wait, followReportInterval)
		}
		idle, clientChanges := true, int64(0)
		for _, p := range r.buckets() {
			p.updateSums(func(s *Sums) { idle, clientChanges = idle && s.idle(), clientChanges+s.Changed })
		}
		switch {
		case !idle:
			lastReport = time.Time{}
		case !full && lastReport.IsZero(): // the writers may have stopped
			fullDue = time.Time{}
		case full && time.Since(lastReport) >= followReportInterval:
			r.reportInSync(began, clientChanges)
			lastReport = time.Now()
		}
		if pace.Sleep(ctx, wait) != nil {
			return nil
		}
	}
}

// reportInSync reports that a pass found nothing to do, and then what is lost nevertheless.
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
