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

// Reporter takes what was found wrong with replicas to the leader.
type Reporter interface {
	Report(ctx context.Context, r *coordpb.ReportRequest) (*coordpb.ReportReply, error)
}

// Bounds of reports. What does not fit is dropped: the next read of the blob tells of it again.
const (
	reportsMax     = 1024 // waiting
	reportedMax    = 8192 // remembered
	reportInterval = time.Minute
	reportLinger   = 200 * time.Millisecond // for company
	reportTimeout  = 10 * time.Second
	reportRetryMax = 3
)

// Reports tells the leader of replicas that gave a reader damaged bytes or none, each at most once
// a minute, in the background. One goroutine, ended by Close.
type Reports struct {
	to   Reporter
	log  *zap.Logger
	wake chan struct{}
	stop context.CancelFunc
	done chan struct{}

	mu         sync.Mutex // guards what follows
	waiting    []*coordpb.Suspect
	reportedAt map[suspect]time.Time
}

type suspect struct {
	blob   object.BlobID
	volume uint32
}

// NewReports makes one; Close it.
func NewReports(to Reporter, log *zap.Logger) *Reports {
	ctx, cancel := context.WithCancel(context.Background())
	r := &Reports{to: to, log: log, wake: make(chan struct{}, 1), stop: cancel, done: make(chan struct{}), reportedAt: map[suspect]time.Time{}}
	go r.run(ctx)
	return r
}

// Bad tells of a replica that failed with err; only errs.Corrupt and errs.BlobMissing are the
// replica's fault, others are left out. It never blocks.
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

// prune makes room: what is old goes, and if nothing is, all.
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
		batch := r.waiting
		r.waiting = nil
		r.mu.Unlock()
		if len(batch) > 0 {
			r.send(ctx, batch)
		}
	}
}

// Flush sends what waits at once, so that a status shows what the last read has found.
func (r *Reports) Flush(ctx context.Context) {
	r.mu.Lock()
	batch := slices.Clone(r.waiting) // they stay: a report may fail, and may be repeated
	r.mu.Unlock()
	if len(batch) > 0 {
		_, _ = r.to.Report(ctx, &coordpb.ReportRequest{Suspects: batch})
	}
}

// send tries some times; what the leader then has not heard is dropped.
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

// Close ends the goroutine; what waits is dropped.
func (r *Reports) Close() {
	r.stop()
	<-r.done
}
