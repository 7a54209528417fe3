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

// formatOps returns the handlers for the format level. They run only while coord is the leader.
func formatOps(coord *coordinator.Coordinator) []ops.Handler {
	return []ops.Handler{
		ops.Handle(ops.FormatRaise, func(ctx context.Context, _ *ops.None, _ ops.Progress) (*ops.FormatAnswer, error) {
			from, err := coord.RaiseFormat(ctx)
			return &ops.FormatAnswer{From: from, Level: meta.Level}, err
		}),
	}
}

// raiseCheckingCaller forwards operations to the leader. It checks the result of ops.FormatRaise,
// because the leader may run an older release.
type raiseCheckingCaller struct{ ops.Caller }

func (l raiseCheckingCaller) Operate(ctx context.Context, op ops.Spec, request []byte, sink ops.Sink) ([]byte, error) {
	answer, err := l.Caller.Operate(ctx, op, request, sink)
	if err == nil && op.Name == ops.FormatRaise.Name {
		err = checkRaised(answer)
	}
	return answer, err
}

// checkRaised returns an error if the leader has raised the format to a lower level than this
// release supports. An older leader reports success when it reaches its own highest level.
func checkRaised(answer []byte) error {
	var a ops.FormatAnswer
	if err := json.Unmarshal(answer, &a); err != nil || a.Level >= meta.Level {
		return err
	}
	return errs.E(ops.FormatRaise.Name, errs.Conflict, "the format level is %d, not %d, because the leader runs an older version of minikv: "+
		"upgrade all nodes first; minikv status shows their versions", a.Level, meta.Level)
}

// formatNotes returns a note if the store is below the newest format level. Level 0 means that the
// node does not know of a cluster yet.
func formatNotes(level uint32) []string {
	if level == 0 || level >= meta.Level {
		return nil
	}
	return []string{fmt.Sprintf("the metadata has format level %d of %d: when all nodes are upgraded and you will not "+
		"downgrade, run minikv format raise", level, meta.Level)}
}
