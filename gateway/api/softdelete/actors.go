package softdelete

import (
	"cmp"
	"slices"
	"strings"

	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// callersMax is the maximum number of callers that a response lists.
const callersMax = 20

// actors counts by caller the changes that a restore has examined. If the restore's filter matches
// no change, the response lists these callers as a hint.
type actors struct {
	matched bool // the restore's filter has matched at least one change
	changes map[string]uint64
}

func (a *actors) add(page *metapb.RestorePlanAnswer) {
	a.merge(&actors{page.Matched, page.Actors}, true)
}

// merge adds other to a. It includes the counts by caller only if withNames is true, and limits the
// number of distinct callers.
func (a *actors) merge(other *actors, withNames bool) {
	a.matched = a.matched || other.matched
	if a.changes == nil {
		a.changes = map[string]uint64{}
	}
	for by, n := range other.changes {
		if withNames && (len(a.changes) < 100*callersMax || a.changes[by] > 0) {
			a.changes[by] += n
		}
	}
}

// callers returns up to callersMax callers, starting with the one that made the most changes.
func (a *actors) callers() (all []ops.ChangingCaller) {
	for by, n := range a.changes {
		c := ops.ChangingCaller{Lifecycle: by == object.LifecycleActor, Changes: n}
		c.AccessKey, c.User = object.CutActor(by)
		all = append(all, c)
	}
	slices.SortFunc(all, func(a, b ops.ChangingCaller) int {
		return cmp.Or(cmp.Compare(b.Changes, a.Changes), strings.Compare(a.AccessKey, b.AccessKey))
	})
	return all[:min(len(all), callersMax)]
}
