package metaclient

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/coordpb"
)

// Reporter sends reports of missing or damaged replicas to the leader.
type Reporter interface {
	Report(ctx context.Context, r *coordpb.ReportRequest) (*coordpb.ReportReply, error)
}

// Limits of Reports. Reports beyond a limit are dropped, which is safe because the next read of the
// blob reports the replica again.
const (
	reportsMax     = 1024 // replicas that wait to be reported
	reportedMax    = 8192 // replicas that are remembered as reported
	reportInterval = time.Minute
	reportLinger   = 200 * time.Millisecond // wait for further replicas to send in the same call
	reportTimeout  = 10 * time.Second
	reportRetryMax = 3
)

// Reports notifies the leader of replicas that a reader found damaged or missing. It reports each
// replica at most once a minute, from a background goroutine that Close stops.
type Reports struct {
	to   Reporter
	log  *zap.Logger
	wake chan struct{}
	stop context.CancelFunc
	done chan struct{}

	mu         sync.Mutex // guards the fields below
	waiting    []*coordpb.Suspect
	reportedAt map[suspect]time.Time
}

type suspect struct {
	blob   object.BlobID
	volume uint32
}

// NewReports returns a Reports that sends to the given Reporter. The caller must close it.
func NewReports(to Reporter, log *zap.Logger) *Reports {
	ctx, cancel := context.WithCancel(context.Background())
	r := &Reports{to: to, log: log, wake: make(chan struct{}, 1), stop: cancel, done: make(chan struct{}), reportedAt: map[suspect]time.Time{}}
	go r.run(ctx)
	return r
}

// Bad queues a report that reading blob from volume failed with err. It ignores errors other than
// errs.Corrupt and errs.BlobMissing, because they do not indicate a bad replica. It never blocks.
func (r *Reports) Bad(volume uint32, blob object.BlobID, err error) {
	damaged := errs.Is(err, errs.Corrupt)
	if !damaged && !errs.Is(err, errs.BlobMissing) {
		return
	}
	now := time.Now()
	s := suspect{blob, volume}
	r.mu.Lock()
	if last, ok := r.reportedAt[s]; (ok && now.Sub(last) < reportInterval) || len(r.waiting) >= reportsMax {
		r.mu.Unlock()
		return
	}
	if len(r.reportedAt) >= reportedMax {
		r.prune(now)
	}
	r.reportedAt[s] = now
	r.waiting = append(r.waiting, &coordpb.Suspect{Blob: blob[:], Volume: volume, Damaged: damaged})
	r.mu.Unlock()
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// prune removes the expired entries of r.reportedAt, or all entries if that frees no room. The
// caller must hold r.mu.
func (r *Reports) prune(now time.Time) {
	for s, at := range r.reportedAt {
		if now.Sub(at) >= reportInterval {
			delete(r.reportedAt, s)
		}
	}
	if len(r.reportedAt) >= reportedMax {
		clear(r.reportedAt)
	}
}

func (r *Reports) run(ctx context.Context) {
	defer close(r.done)
	for {
		select {
		case <-r.wake:
		case <-ctx.Done():
			return
		}
		t := time.NewTimer(reportLinger)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return
		}
		r.mu.Lock()
		batch := slices.Clone(r.waiting) // they stay queued, so that Flush does not miss them
		r.mu.Unlock()
		if len(batch) > 0 {
			r.send(ctx, batch)
		}
		r.mu.Lock()
		r.waiting = slices.Delete(r.waiting, 0, len(batch))
		r.mu.Unlock()
	}
}

// Flush sends the queued reports immediately, so that a status request shows what the last read has
// found.
func (r *Reports) Flush(ctx context.Context) {
	r.mu.Lock()
	batch := slices.Clone(r.waiting) // keep them queued, since this call may fail and repeats are harmless
	r.mu.Unlock()
	if len(batch) > 0 {
		_, _ = r.to.Report(ctx, &coordpb.ReportRequest{Suspects: batch})
	}
}

// send reports a batch to the leader, and drops the batch after reportRetryMax failed attempts.
func (r *Reports) send(ctx context.Context, batch []*coordpb.Suspect) {
	for attempt, wait := 1, (backoff{}); ; attempt++ {
		call, cancel := context.WithTimeout(ctx, reportTimeout)
		_, err := r.to.Report(call, &coordpb.ReportRequest{Suspects: batch})
		cancel()
		if err == nil || ctx.Err() != nil {
			return
		}
		if attempt == reportRetryMax || !wait.sleep(ctx, ctx, time.Now().Add(time.Minute)) {
			r.log.Debug("bad replicas could not be reported", zap.Int("replicas", len(batch)), zap.Error(err))
			return
		}
	}
}

// Close stops the background goroutine. Queued reports are dropped.
func (r *Reports) Close() {
	r.stop()
	<-r.done
}
