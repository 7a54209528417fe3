package operate

import (
	"fmt"

	"minikv/gateway/objects"
	"minikv/internal/config"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

func statusWorkers(rows []*metapb.WorkerRow) (workers []ops.StatusWorker) {
	for _, w := range rows {
		workers = append(workers, ops.StatusWorker{Name: w.Name, Node: w.Node, Error: w.Error})
	}
	return workers
}

func judgeWorkers(a *ops.StatusAnswer, r *report) {
	for _, w := range a.FailingWorkers {
		switch {
		case judgeFinding(&w, r):
		case w.Name == object.Mover:
			r.add(ops.ProblemStagingStalled, "staged objects cannot be moved to volumes, and stay in the metadata: %s", w.Error)
		default:
			r.add(ops.ProblemWorkerFailing, "the background worker %s fails: %s", w.Name, w.Error)
		}
	}
}

// describeStaging says whether this node stages small objects, and why not if it is asked to.
func describeStaging(a *ops.StatusAnswer, c *metapb.ClusterRow, cfg *config.Config) {
	asked := cfg.StagingMode == "on"
	a.Staging = objects.Staging{NewStores: cfg.StagesNewStores(), AllStores: asked}.On(c)
	if asked && !a.Staging && a.Level > 0 {
		a.Notes = append(a.Notes, fmt.Sprintf("staging.mode on has no effect below format level %d: run minikv format raise", object.LevelWorkers))
	}
}
