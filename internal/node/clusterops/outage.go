package clusterops

import (
	"fmt"
	"slices"
	"strings"

	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// This file describes the problems that absent nodes cause as one event.

// The kinds of problems that the absence of a node causes.
var (
	stops       = []ops.ProblemKind{ops.ProblemNoLeader, ops.ProblemLeaderUnreachable}
	unreadables = []ops.ProblemKind{ops.ProblemShardsUnreadable, ops.ProblemPoolUnreadable, ops.ProblemDataUnreadable}
	// A volume that is full or fails to write causes these as well.
	shortages = []ops.ProblemKind{
		ops.ProblemNoWritableShard, ops.ProblemShardsReadOnly, ops.ProblemDataInOneZone, ops.ProblemDataOnOneNode, ops.ProblemStagingStalled,
	}
	consequences = slices.Concat(stops, unreadables, []ops.ProblemKind{ops.ProblemPoolDegraded, ops.ProblemReplicationLowered})
)

func isOf(p *ops.Problem, kinds ...ops.ProblemKind) bool {
	return slices.ContainsFunc(kinds, func(k ops.ProblemKind) bool { return k.Code == p.Code })
}

// outage has the nodes whose data or vote the store lacks.
type outage struct {
	*report
	a    *ops.StatusAnswer
	l    *metapb.Layout
	down []string
	// renewed has the nodes that run without some of their volumes, or without a vote that is needed.
	renewed []string
}

// describeOutage sets the Outage of a status, and marks the problems that it explains. ownData is
// the only data directory of the answering node's coordinator, or "".
func describeOutage(a *ops.StatusAnswer, l *metapb.Layout, r *report, ownData string) {
	o := &outage{report: r, a: a, l: l}
	for _, p := range r.problems {
		switch {
		case p.Node == "" || slices.Contains(o.nodes(), p.Node):
		case isOf(&p, ops.ProblemVolumeGone), isOf(&p, ops.ProblemCoordinatorUnreachable) && awaitsAdmission(a, p.Node):
			o.renewed = append(o.renewed, p.Node)
		case isSilent(a, p.Node):
			o.down = append(o.down, p.Node)
		}
	}
	if len(o.nodes()) == 0 {
		return
	}
	for i := range r.problems {
		r.problems[i].InOutage = o.explains(&r.problems[i])
	}
	for i, n := range a.Nodes { // the leader misses its heartbeats only seconds later
		a.Nodes[i].Up = n.Up && !slices.Contains(o.down, n.Node)
	}
	a.Outage = &ops.Outage{Nodes: o.nodes(), Text: o.cause() + ": " + o.effect()}
	a.Outage.Steps = slices.Concat(o.stepsIfBack(), o.stepsToResumeWrites(), o.stepsIfLost(ownData))
}

func (o *outage) nodes() []string { return slices.Concat(o.down, o.renewed) }

// isSilent reports whether neither a coordinator nor a volume of a node responds.
func isSilent(a *ops.StatusAnswer, node string) bool {
	return node != a.Node &&
		!slices.ContainsFunc(a.Coordinators, func(c ops.StatusCoordinator) bool { return c.Node == node && c.Up }) &&
		!slices.ContainsFunc(a.Volumes, func(v ops.StatusVolume) bool { return v.Node == node && v.Up })
}

// awaitsAdmission reports whether a node runs an empty coordinator, and no leader can admit it.
func awaitsAdmission(a *ops.StatusAnswer, node string) bool {
	isEmpty := func(c ops.StatusCoordinator) bool { return c.Node == node && c.Up && !c.Voter && c.LastIndex == 0 }
	return a.Leader == "" && slices.ContainsFunc(a.Coordinators, isEmpty)
}

func (o *outage) explains(p *ops.Problem) bool {
	refuses := func(v ops.StatusVolume) bool { return v.Full || v.WriteError != "" }
	lacksVolumes := slices.ContainsFunc(o.a.Volumes, func(v ops.StatusVolume) bool { return !v.Up && slices.Contains(o.nodes(), v.Node) })
	switch {
	case isOf(p, ops.ProblemCoordinatorUnreachable):
		return slices.Contains(o.down, p.Node) || awaitsAdmission(o.a, p.Node)
	case p.Node != "":
		return slices.Contains(o.nodes(), p.Node)
	case isOf(p, stops...):
		return o.lacksMajority()
	case !lacksVolumes:
		return false
	case isOf(p, shortages...):
		return !slices.ContainsFunc(o.a.Volumes, refuses)
	case isOf(p, ops.ProblemReplicasMissing):
		return p.Remedy == ""
	}
	return isOf(p, consequences...)
}

// lacksMajority reports whether the outage has taken half of the voters or more.
func (o *outage) lacksMajority() bool {
	voters, down := 0, 0
	for _, c := range o.a.Coordinators {
		if c.Voter {
			voters++
		}
		if c.Voter && !c.Up && slices.Contains(o.nodes(), c.Node) {
			down++
		}
	}
	return down > 0 && 2*down >= voters
}

// has reports whether the outage explains a problem of the given kinds.
func (o *outage) has(kinds ...ops.ProblemKind) bool {
	return slices.ContainsFunc(o.problems, func(p ops.Problem) bool { return p.InOutage && isOf(&p, kinds...) })
}

func (o *outage) cause() string {
	var causes []string
	switch len(o.down) {
	case 0:
	case 1:
		causes = append(causes, "node "+o.down[0]+" is down")
	default:
		causes = append(causes, "nodes "+strings.Join(o.down, ", ")+" are down")
	}
	for _, node := range o.renewed {
		causes = append(causes, "node "+node+" runs without its former data")
	}
	return strings.Join(causes, ", and ")
}

func (o *outage) effect() string {
	switch {
	case o.has(stops...):
		return "nothing can be read or written"
	case o.has(unreadables...) && o.has(ops.ProblemNoWritableShard):
		return "some objects cannot be read, and large writes fail"
	case o.has(unreadables...):
		return "some objects cannot be read"
	case o.has(ops.ProblemNoWritableShard):
		return "large writes fail, while reads, deletes and small writes go on"
	case o.has(ops.ProblemReplicationLowered):
		return fmt.Sprintf("the store goes on with the replication factor lowered from %d to %d", o.a.LoweredFrom, o.a.Replicas)
	case o.has(ops.ProblemDataInOneZone):
		return "the store has less redundancy, and some data exists in only one zone"
	case o.has(ops.ProblemDataOnOneNode):
		return "the store has less redundancy, and some data exists on only one node"
	}
	return "the store has less redundancy"
}

func (o *outage) stepsIfBack() (steps []ops.Step) {
	for _, node := range o.down {
		steps = append(steps, ops.Step{Text: "if " + node + " returns, start it as before"})
	}
	for _, node := range o.renewed {
		steps = append(steps, ops.Step{Text: "if the former data of " + node + " can be put back, restart the node with it"})
	}
	if o.a.LoweredFrom > 0 {
		last := &steps[len(steps)-1]
		last.Text += ", and then run"
		last.Command = raiseCommand(o.l, o.a.LoweredFrom) + " --wait"
	}
	return steps
}

func (o *outage) stepsToResumeWrites() []ops.Step {
	for _, p := range o.problems {
		if p.InOutage && isOf(&p, ops.ProblemNoWritableShard) {
			return slices.DeleteFunc(slices.Clone(p.Steps), func(s ops.Step) bool { return s.Command == "" })
		}
	}
	return nil
}

func (o *outage) stepsIfLost(ownData string) (steps []ops.Step) {
	switch {
	case o.a.Searching:
		return []ops.Step{{Text: "declare no node lost until the search after the restore has ended"}}
	case o.has(stops...):
		return []ops.Step{o.restoreStep(ownData, "Recover from one coordinator")}
	case o.a.Counts == nil:
		return nil // an election is under way
	case hasUnreadableShards(o.a, o.l):
		return []ops.Step{o.restoreStep(ownData, "Recover without lost volumes", "--lost-volumes", o.absentVolumes())}
	}
	for _, node := range o.down {
		steps = append(steps, stepIfLost(o.a, o.l, node))
	}
	for _, node := range o.renewed {
		steps = append(steps, ops.Step{Text: "if the former data of " + node + " is lost, run", Command: replaceCommand(node)})
	}
	if o.has(ops.ProblemDataUnreadable) {
		for i := range steps {
			steps[i].Text = "this gives up the objects that cannot be read: " + steps[i].Text
		}
	}
	return steps
}

// restoreStep returns the step for a loss that only a restore overcomes. Without --yes, its command
// only reports what would be lost.
func (o *outage) restoreStep(ownData, section string, flags ...string) ops.Step {
	text := fmt.Sprintf("if the loss of %s is permanent, follow %q in docs/guides/recovery.md", strings.Join(o.nodes(), ", "), section)
	if ownData == "" {
		return ops.Step{Text: text}
	}
	dir := errs.ShellWord(ownData)
	words := append([]string{"minikv restore --from-coordinator", dir, "--data", dir}, flags...)
	return ops.Step{Text: text + ": stop all nodes, and begin on " + o.a.Node + " with the preview", Command: strings.Join(words, " ")}
}

func (o *outage) absentVolumes() string {
	var numbers []string
	for _, v := range o.a.Volumes {
		if !v.Up {
			numbers = append(numbers, fmt.Sprint(v.Number))
		}
	}
	return strings.Join(numbers, ",")
}

func replaceCommand(node string) string { return "minikv node replace " + errs.ShellWord(node) }

// stepIfLost returns the step that gives up a node that is down, while all data can be read.
func stepIfLost(a *ops.StatusAnswer, l *metapb.Layout, node string) ops.Step {
	ifLost := "if " + node + " is lost, "
	hasVolume := slices.ContainsFunc(a.Volumes, func(v ops.StatusVolume) bool { return v.Node == node })
	switch {
	case !hasVolume:
		return ops.Step{Text: ifLost + "start its old command on an empty disk"}
	case isDispensable(a, l, node):
		return ops.Step{Text: ifLost + "run", Command: "minikv node remove " + errs.ShellWord(node) + " --force"}
	}
	return ops.Step{Text: ifLost + "start its old command on an empty disk, and then run", Command: replaceCommand(node)}
}

// isDispensable reports whether the nodes that are up give the store its whole redundancy without a
// node that is down.
func isDispensable(a *ops.StatusAnswer, l *metapb.Layout, node string) bool {
	var all, left []uint32
	for _, v := range a.Volumes {
		all = append(all, v.Number)
	}
	nodes := map[string]bool{}
	for _, v := range takers(a, l) {
		left, nodes[v.Node] = append(left, v.Number), true
	}
	for _, p := range layout.Coded(l) {
		if len(left) < object.Code(p.Pool).Pieces() {
			return false
		}
	}
	keepsZones := layout.SpreadOf(l, left, nil) >= layout.SpreadOf(l, all, nil)
	return len(nodes) >= int(max(a.Replicas, a.LoweredFrom)) && keepsZones && !hasRole(a, node, config.RoleCoordinator)
}
