package admin

import (
	"context"
	"encoding/json"
	"fmt"

	"minikv/coordinator"
	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/ops"
)

// formatOps are the operations on the format level; coord leads while they run.
func formatOps(coord *coordinator.Coordinator) []ops.Handler {
	return []ops.Handler{
		ops.FormatRaise.Handle(func(ctx context.Context, _ *ops.None, _ ops.Progress) (*ops.FormatAnswer, error) {
			from, err := coord.RaiseFormat(ctx)
			return &ops.FormatAnswer{From: from, Level: meta.Level}, err
		}),
	}
}

// raiseCheckingCaller forwards operations to a leader, which may run an older version.
type raiseCheckingCaller struct{ ops.Caller }

func (l raiseCheckingCaller) Operate(ctx context.Context, op ops.Spec, request []byte, sink ops.Sink) ([]byte, error) {
	answer, err := l.Caller.Operate(ctx, op, request, sink)
	if err == nil && op.Name == ops.FormatRaise.Name {
		err = checkRaised(answer)
	}
	return answer, err
}

// checkRaised refuses the answer of a leader that does not know this program's format level: it
// reports success at its own.
func checkRaised(answer []byte) error {
	var a ops.FormatAnswer
	if err := json.Unmarshal(answer, &a); err != nil || a.Level >= meta.Level {
		return err
	}
	return errs.E(ops.FormatRaise.Name, errs.Conflict, "the format level is %d, not %d, because the leader runs an older version of minikv: "+
		"upgrade all nodes first; minikv status shows their versions", a.Level, meta.Level)
}

// formatNotes reports a store that is below the newest format level. Level 0 means that the node
// knows of no cluster.
func formatNotes(level uint32) []string {
	if level == 0 || level >= meta.Level {
		return nil
	}
	return []string{fmt.Sprintf("the metadata has format level %d of %d: when all nodes are upgraded and you will not "+
		"downgrade, run minikv format raise", level, meta.Level)}
}
