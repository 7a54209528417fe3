package clusterops

import (
	"context"
	"slices"

	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// workerReasonsMax limits the problems that bucket workers add to a status. Lost changes and
// failures are limited separately.
const workerReasonsMax = 5

// withoutStandby returns the names of the buckets that are not part of a primary and standby pair.
// It returns nil if the store has no pairs at all.
func withoutStandby(ctx context.Context, v View, workers []ops.BucketWorker) (names []string) {
	if !slices.ContainsFunc(workers, func(w ops.BucketWorker) bool { return w.Pair != nil }) {
		return nil
	}
	s, _ := queryStats(ctx, v, &metapb.StatsQuery{Unpaired: true}) // the status reports an unreachable leader elsewhere
	for _, b := range s.GetUnpaired() {
		names = append(names, b.Name)
	}
	return names
}

func judgeBucketWorkers(a *ops.StatusAnswer, r *report) {
	losing, failing := 0, 0
	for _, w := range a.BucketWorkers {
		if w.Lost > 0 {
			if losing++; losing <= workerReasonsMax {
				remedy := "minikv worker ack " + errs.ShellWord(w.Bucket)
				r.addWithRemedy(ops.ProblemChangesLost, remedy, "%d changes of bucket %s were dropped before %s delivered them; acknowledge that with %s",
					w.Lost, w.Bucket, w.Worker, remedy)
			}
		}
		if w.Parked+w.Omitted > 0 {
			if failing++; failing <= workerReasonsMax {
				r.add(ops.ProblemReplicationIncomplete, "the worker %s of bucket %s has parked %d changes and left out %d objects: see minikv replicate status %[2]s",
					w.Worker, w.Bucket, w.Parked, w.Omitted)
			}
		}
		if w.Pair != nil && w.Pair.Stuck() {
			if failing++; failing <= workerReasonsMax {
				r.add(ops.ProblemPairStuck, "the role of bucket %s is %s, and it is %s", w.Bucket, w.Pair.Role, w.Pair.Note())
			}
		} else if w.Error != "" {
			if failing++; failing <= workerReasonsMax {
				r.add(ops.ProblemDeliveryFailing, "the worker %s of bucket %s fails, and %d changes wait: %s", w.Worker, w.Bucket, w.LagChanges, w.Error)
			}
		}
	}
	if max(losing, failing) > workerReasonsMax {
		r.add(ops.ProblemMoreWorkers, "more workers fail or have lost changes: see minikv worker ls")
	}
}
