package node

import (
	"context"
	"crypto/rand"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator"
	"minikv/coordinator/membership"
	"minikv/internal/cluster/metaclient"
	"minikv/internal/object"
	"minikv/internal/throttle"
	"minikv/proto/coordpb"
)

var (
	_ metaclient.Reporter = (*membership.Leader)(nil)
	_ metaclient.Reporter = (*coordinator.Coordinator)(nil)
)

// The intervals and limits of a volume's reports to the leader.
const (
	// reportKeepalive is the longest time between two reports, so that every new leader learns how
	// long the volume has been running.
	reportKeepalive = 30 * time.Second
	reportRepeat    = 5 * time.Minute // before a blob that is still damaged is reported again
	reportMax       = 1024            // blobs per report
	reportTimeout   = 10 * time.Second
)

// reportVolume reports a volume's uptime and damaged blobs to the leader, until ctx is canceled.
func reportVolume(ctx context.Context, to metaclient.Reporter, v *localVolume, every time.Duration, log *zap.Logger) {
	own := &volumeReporter{v: v, to: to, log: log, opened: time.Now(), boot: make([]byte, 16), reportedAt: map[object.BlobID]time.Time{}}
	rand.Read(own.boot)
	own.run(ctx, every)
}

// volumeReporter holds the state of the reports that a local volume sends to the leader.
type volumeReporter struct {
	v      *localVolume
	to     metaclient.Reporter
	log    *zap.Logger
	opened time.Time
	boot   []byte // random ID by which the leader recognizes a restart of the volume

	lastReport time.Time                   // time of the last successful report
	reportedAt map[object.BlobID]time.Time // when each damaged blob was last reported
}

func (o *volumeReporter) run(ctx context.Context, every time.Duration) {
	t := throttle.NewTicker(every)
	defer t.Stop()
	for {
		if number := o.v.number.Load(); number != 0 && !o.v.failed() {
			if err := o.report(ctx, number); err != nil && ctx.Err() == nil {
				o.log.Debug("cannot report damaged blobs to the leader", zap.Error(err))
			}
		}
		select {
		case <-t.C:
		case <-o.v.started:
		case <-ctx.Done():
			return
		}
	}
}

// report sends the damaged blobs that are due to the leader. If there are none, it sends an empty
// report once per reportKeepalive.
func (o *volumeReporter) report(ctx context.Context, number uint32) error {
	now := time.Now()
	bad := o.blobsToReport(now)
	if len(bad) == 0 && now.Sub(o.lastReport) < reportKeepalive {
		return nil
	}
	q := &coordpb.ReportRequest{Volume: number, Boot: o.boot, UptimeMs: now.Sub(o.opened).Milliseconds()}
	for i := range bad {
		q.Suspects = append(q.Suspects, &coordpb.Suspect{Blob: bad[i][:], Volume: number, Damaged: true})
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	if _, err := o.to.Report(ctx, q); err != nil {
		return err
	}
	o.lastReport = now
	for _, id := range bad {
		o.reportedAt[id] = now
	}
	return nil
}

// blobsToReport returns up to reportMax damaged blobs that have not been reported within
// reportRepeat.
func (o *volumeReporter) blobsToReport(now time.Time) (bad []object.BlobID) {
	if o.v.Stats().Bad == 0 {
		clear(o.reportedAt)
		return nil
	}
	still := map[object.BlobID]bool{}
	for _, b := range o.v.Repairs() {
		still[b.ID] = true
		if last, ok := o.reportedAt[b.ID]; len(bad) < reportMax && (!ok || now.Sub(last) >= reportRepeat) {
			bad = append(bad, b.ID)
		}
	}
	for id := range o.reportedAt {
		if !still[id] {
			delete(o.reportedAt, id)
		}
	}
	return bad
}
