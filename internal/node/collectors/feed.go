package collectors

import (
	"time"

	"minikv/coordinator/meta"
	"minikv/internal/meta/pairing"
	"minikv/internal/telemetry"
	"minikv/proto/metapb"
)

// feedSamples returns the metrics of the change feeds and their workers. If a deleted bucket still
// has workers and a new bucket has the same name, their values are combined, because label sets
// must be unique.
func feedSamples(n *metapb.StatsAnswer) []telemetry.Sample {
	type name struct{ bucket, worker string }
	type state struct{ changes, seconds, failing, lost float64 }
	states := map[name]state{}
	for _, w := range n.BucketWorkers {
		changes, seconds := meta.WorkerLag(w, time.Now().UnixMilli())
		failing := w.Error != "" || (w.Restored && w.Replication != nil)
		s := states[name{w.Bucket, w.Name}]
		s.changes += float64(changes)
		s.seconds = max(s.seconds, seconds)
		s.failing = max(s.failing, boolValue(failing))
		s.lost += float64(w.Lost)
		states[name{w.Bucket, w.Name}] = s
	}
	out := []telemetry.Sample{telemetry.FeedChanges.Sample(float64(n.FeedChanges)), telemetry.FeedBytes.Sample(float64(n.FeedBytes))}
	for _, w := range n.BucketWorkers {
		if w.Pair != nil {
			out = append(out, telemetry.ReplicationRole.Sample(1, w.Bucket, pairing.RoleName(w.Pair.State.Role)))
		}
	}
	for k, s := range states {
		out = append(out,
			telemetry.WorkerLagChanges.Sample(s.changes, k.bucket, k.worker), telemetry.WorkerLagSeconds.Sample(s.seconds, k.bucket, k.worker),
			telemetry.WorkerFailing.Sample(s.failing, k.bucket, k.worker), telemetry.WorkerLost.Sample(s.lost, k.bucket, k.worker))
	}
	return out
}
