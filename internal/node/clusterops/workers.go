package clusterops

import (
	"strings"

	"minikv/internal/client/ldap"
	"minikv/internal/meta/findings"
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
