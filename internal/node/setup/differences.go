package setup

import (
	"context"
	"fmt"
	"time"

	"minikv/internal/errs"
	"minikv/internal/ops"
)

// difference is a declaration that the store does not meet. As an error, it explains why a step was
// not taken.
type difference struct {
	text   string
	remedy string // a complete command, or ""
}

func (d difference) Error() string {
	if d.remedy == "" {
		return d.text
	}
	return d.text + ", or run " + d.remedy
}

// notApplied returns the error of a step that needs an operator's decision.
func notApplied(remedy, format string, args ...any) error {
	return difference{fmt.Sprintf(format, args...) + "; undo the change in the declaration", remedy}
}

func unexplained(it *item, source string, found state) difference {
	how := "differs from the store"
	if found == absent {
		how = "is missing in the store"
	}
	return difference{fmt.Sprintf("%s: %s %s, and no record shows which is newer; change or remove its declaration", source, it.itemID, how), it.remedy}
}

func madeByHand(key *item, source string) difference {
	return difference{text: fmt.Sprintf("%s: %s was not applied: a command has made that key, with another secret or owner; "+
		"declare another access key", source, key.itemID)}
}

func leftOver(id itemID, source, remedy string) difference {
	return difference{fmt.Sprintf("%s: %s is in the store, but is not declared; declare it", source, id), remedy}
}

func failed(s step, err error) difference {
	d, isExplained := err.(difference) //nolint:errorlint // Steps return it unwrapped.
	if !isExplained {
		d.text = errs.Plain(err)
	}
	verb := "applied"
	if s.item == nil {
		verb = "withdrawn"
	}
	d.text = fmt.Sprintf("%s: %s was not %s: %s", s.source, s.entry.itemID, verb, d.text)
	return d
}

const (
	recheckTimeout = 3 * time.Second
	differencesMax = 50 // keeps the status readable
)

// AddProblems adds the differences to a status. It first looks whether they have been resolved.
func (w *Worker) AddProblems(ctx context.Context, st *ops.StatusAnswer) {
	if len(w.knownDifferences()) > 0 && st.Counts != nil && w.applying.TryLock() {
		// The request's context has its caller, and the plan is applied as root.
		own, cancel := context.WithTimeout(context.Background(), recheckTimeout)
		stop := context.AfterFunc(ctx, cancel)
		_ = w.apply(own) //nolint:contextcheck // After a failure, the known differences stay.
		stop()
		cancel()
		w.applying.Unlock()
	}
	all := w.knownDifferences()
	for _, d := range all[:min(len(all), differencesMax)] {
		kind := ops.ProblemSetupDiffers
		st.AddProblem(ops.Problem{Code: kind.Code, Health: kind.Health, Message: d.Error(), Remedy: d.remedy})
	}
}

func (w *Worker) knownDifferences() []difference {
	if all := w.differences.Load(); all != nil {
		return *all
	}
	return nil
}
