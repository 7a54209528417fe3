package softdelete

import (
	"cmp"
	"slices"
	"strings"

	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// callersMax bounds the callers that an answer names.
const callersMax = 20

// actors collects who has made the changes that a restore looks at.
type actors struct {
	matched bool // the restore selects one of them
	changes map[string]uint64
}

func (a *actors) add(page *metapb.RestorePlanAnswer) {
	a.merge(&actors{page.Matched || len(page.Changes) > 0, page.Actors}, true) // an older leader sets only Changes
}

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

// callers returns those who have made the most changes.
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
