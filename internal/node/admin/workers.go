package admin

import (
	"fmt"
	"strings"

	"minikv/gateway/objects"
	"minikv/internal/config"
	"minikv/internal/findings"
	"minikv/internal/ldap"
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
		case w.Name == ldap.Worker:
			r.add(ops.ProblemLDAPFailing, "users are not being checked against the LDAP directory: %s", w.Error)
		default:
			r.add(ops.ProblemWorkerFailing, "the background worker %s fails: %s", w.Name, w.Error)
		}
	}
}

// describeStaging records in a status whether this node stages small objects. It adds a note if
// staging is turned on but the format level is too low.
func describeStaging(a *ops.StatusAnswer, c *metapb.ClusterRow, cfg *config.Config) {
	asked := cfg.StagingMode == "on"
	a.Staging = objects.Staging{NewStores: cfg.StagesNewStores(), AllStores: asked}.On(c)
	if asked && !a.Staging && a.Level > 0 {
		a.Notes = append(a.Notes, fmt.Sprintf("staging.mode on has no effect below format level %d: run minikv format raise", object.LevelWorkers))
	}
}

// judgeFinding reports the damage that a verification has recorded. Package findings stores it in
// the same rows as failing workers. judgeFinding returns false if w is a real worker.
func judgeFinding(w *ops.StatusWorker, r *report) bool {
	command := "minikv verify --deep"
	if !strings.HasPrefix(w.Name, findings.Prefix) {
		return false
	} else if w.Name == findings.References {
		command = "minikv verify"
	}
	r.addWithRemedy(ops.ProblemObjectsWrong, command, "a verification has found objects whose data is gone or wrong: %s. "+
		"Upload them again or delete them, and then run %s", w.Error, command)
	return true
}

// describeCompression adds a note if compression is configured but the format level is too low for
// it.
func describeCompression(a *ops.StatusAnswer, cfg *config.Config) {
	if c, _ := object.ParseCompression(cfg.Compression); c > object.CompressOff && a.Level > 0 && a.Level < object.LevelPools {
		a.Notes = append(a.Notes, fmt.Sprintf("compression %s has no effect below format level %d: run minikv format raise", c, object.LevelPools))
	}
}
