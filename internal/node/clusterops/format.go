package clusterops

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"minikv/coordinator"
	"minikv/coordinator/meta"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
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

// formatNotes says when the store reaches the newest format level, if it is at the floor.
func formatNotes(a *ops.StatusAnswer, c *metapb.ClusterRow, known *coordpb.NodesReply, cfg *config.Config) []string {
	if a.Level != object.LevelFloor {
		return nil
	}
	when := "when you run minikv format raise"
	if wait, isPlanned := untilRaise(a, known, cfg); isPlanned {
		condition := "if all nodes keep running"
		if c.GetKeep() || c.GetIsolated() {
			condition = "but not before minikv resume"
		}
		when = fmt.Sprintf("in %s %s, or %s; format.raise manual holds it", ops.PeriodText(uint32(wait/time.Second)), condition, when)
	}
	return []string{fmt.Sprintf("the store can go back to minikv 0.6.0 until its format level rises from %d to %d, %s", a.Level, meta.Level, when)}
}

// untilRaise returns how long the nodes must still run, in whole hours or minutes. isPlanned is
// false if one of them holds the level.
func untilRaise(a *ops.StatusAnswer, known *coordpb.NodesReply, cfg *config.Config) (wait time.Duration, isPlanned bool) {
	for _, n := range known.GetNodes() {
		if n.Info.GetRaiseAfterMs() == 0 {
			return 0, false
		}
		wait = max(wait, time.Duration(n.Info.RaiseAfterMs-n.Info.UptimeMs)*time.Millisecond)
	}
	if len(known.GetNodes()) == 0 && len(a.Nodes) > 0 { // A single process need not send heartbeats.
		wait = cfg.FormatRaise - time.Duration(a.Nodes[0].Uptime)*time.Second
	}
	if wait > 2*time.Hour {
		return wait.Round(time.Hour), cfg.FormatRaise != 0
	}
	return max(time.Minute, wait.Round(time.Minute)), cfg.FormatRaise != 0
}

// reportOldNodes names the nodes that the leader refuses. Their volumes may still answer.
func reportOldNodes(a *ops.StatusAnswer, known *coordpb.NodesReply) {
	for _, name := range known.GetTooOld() {
		message := fmt.Sprintf("node %s is refused, because its version lacks format level %d: upgrade it", name, a.Level)
		a.AddProblem(ops.Problem{Code: ops.ProblemNodeTooOld.Code, Health: ops.ProblemNodeTooOld.Health, Message: message})
	}
}
