package clusterops

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"minikv/coordinator/meta"
	"minikv/coordinator/redundancy"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/internal/storage/layout"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// probe has what a node finds out about the redundancy of its store. It asks the volumes and
// coordinators themselves, because missing heartbeats show only after seconds.
type probe struct {
	layout       *metapb.Layout
	volumes      []ops.StatusVolume
	replies      []*coordpb.StatusReply
	coordinators []ops.StatusCoordinator

	// The following fields come from the leader.
	known                           *coordpb.NodesReply
	record                          redundancy.Record
	missing                         redundancy.Missing
	nodesErr, recordErr, missingErr error
}

// startProbe fills a probe in goroutines of wg.
func startProbe(ctx context.Context, wg *sync.WaitGroup, v View, cfg *config.Config, l *metapb.Layout) *probe {
	p := &probe{layout: l}
	wg.Go(func() {
		p.replies = v.Coordinators(ctx)
		p.coordinators = statusCoordinators(p.replies, cfg)
	})
	wg.Go(func() { p.volumes = statusVolumes(ctx, v, l) })
	wg.Go(func() { p.known, p.nodesErr = v.Nodes(ctx) })
	wg.Go(func() { p.record, p.recordErr = redundancy.Read(ctx, v.Read, l) })
	wg.Go(func() { p.missing, p.missingErr = redundancy.ReadMissing(ctx, v.Read, time.Now()) })
	return p
}

// assess returns what the store survives, or an error if the leader has not answered.
func (p *probe) assess(stats *metapb.StatsAnswer) (*redundancy.Answer, error) {
	if err := cmp.Or(p.nodesErr, p.recordErr, p.missingErr); err != nil {
		return nil, errs.WrapKind("admin.assess", errs.Unavailable, err)
	}
	f := &redundancy.Facts{Layout: p.layout, Record: p.record, Nodes: p.known.GetNodes(), Missing: p.missing}
	for _, c := range p.coordinators {
		if isMember := c.Voter || c.Address != ""; isMember {
			keepsUp := c.Up && !c.SnapshotRefused && c.KeptFrom == 0
			f.Members = append(f.Members, redundancy.Member{ID: c.Incarnation, Voter: c.Voter, Up: keepsUp})
		}
	}
	for _, v := range p.volumes {
		if v.Up {
			f.Up = append(f.Up, v.Number)
		}
	}
	return new(redundancy.Assess(f, stats)), nil
}

// describeRedundancy adds what the store survives and should survive to a status, if the leader has
// answered. It returns an error if the leader has answered only in part.
func describeRedundancy(a *ops.StatusAnswer, p *probe, stats *metapb.StatsAnswer) error {
	if a.Counts == nil || len(p.layout.GetPools()) == 0 {
		return nil
	}
	r, err := p.assess(stats)
	if err != nil {
		return err
	}
	a.Redundancy = redundancyOf(r, p.layout)
	a.Notes = append(a.Notes, unusedSettingNotes(r, p.known)...)
	return nil
}

func redundancyOf(r *redundancy.Answer, l *metapb.Layout) *ops.Redundancy {
	return &ops.Redundancy{
		Survives: poolSurvival(r.Survives, l), Target: r.Target, Voters: r.Voters, VotersWanted: r.VotersWanted,
	}
}

// unusedSettingNotes returns a note for each value of the setting replication that a node sets, and
// that is not the target.
func unusedSettingNotes(r *redundancy.Answer, known *coordpb.NodesReply) (notes []string) {
	nodes := map[uint32][]string{}
	for _, n := range known.GetNodes() {
		if value := n.Info.GetReplication(); value != 0 && value != r.Target {
			nodes[value] = append(nodes[value], n.Node)
		}
	}
	for _, value := range slices.Sorted(maps.Keys(nodes)) {
		notes = append(notes, fmt.Sprintf("replication is set to %d on %s, without effect: %s",
			value, strings.Join(nodes[value], ", "), whyUnused(r, value)))
	}
	return notes
}

func whyUnused(r *redundancy.Answer, value uint32) string {
	switch {
	case r.Chosen > 0:
		return fmt.Sprintf("minikv pool set-replication has set the factor to %d", r.Chosen)
	case value > r.Target:
		return fmt.Sprintf("the store has volumes on only %s", ops.CountText(r.VolumeNodes, "node"))
	case value < r.Setting:
		return fmt.Sprintf("another node sets %d", r.Setting)
	}
	return fmt.Sprintf("the factor is %d, and only minikv pool set-replication lowers it", r.Target)
}

func setReplicationCommand(factor uint32, flags ...string) string {
	return strings.Join(append([]string{"minikv pool set-replication", fmt.Sprint(factor)}, flags...), " ")
}

// judgeFactor reports a replication factor that is below its target.
func judgeFactor(a *ops.StatusAnswer, l *metapb.Layout, r *report) {
	kind, goal := ops.ProblemReplicationLowered, a.LoweredFrom
	what := fmt.Sprintf("the replication factor was lowered from %d to %d during an outage", goal, a.Replicas)
	if goal == 0 && a.Redundancy != nil {
		kind, goal = ops.ProblemReplicationBelowTarget, a.Redundancy.Target
		what = fmt.Sprintf("the replication factor is %d, although the nodes allow %d", a.Replicas, goal)
	}
	if goal <= a.Replicas {
		return
	}
	raise, accept := raiseCommand(l, goal), setReplicationCommand(a.Replicas, "--accept")
	remedy, when := raise, ""
	switch {
	case !hasVolumesFor(a, l, goal):
		remedy, when = "", " once the volumes are up"
	case a.Rebalance != nil && a.Rebalance.NoRoomForTarget:
		remedy, when = "", " once the disks have room for the copies, which do not fit now"
	}
	r.addWithRemedy(kind, remedy, "%s: run %s%s, or keep it with %s", what, raise, when, accept)
	r.last().Steps = []ops.Step{
		{Text: "to raise the replication factor" + when + ", run", Command: raise},
		{Text: fmt.Sprintf("to stay at %s, run", ops.CountText(a.Replicas, "replica")), Command: accept},
	}
}

// raiseCommand returns the command that gives the store a factor that it had or should have.
func raiseCommand(l *metapb.Layout, factor uint32) string {
	if nodes := len(redundancy.NodesWithVolumes(l)); nodes > 1 && nodes < int(factor) {
		return setReplicationCommand(factor, "--force")
	}
	return setReplicationCommand(factor)
}

// hasVolumesFor reports whether enough volumes and nodes are up for raiseCommand.
func hasVolumesFor(a *ops.StatusAnswer, l *metapb.Layout, factor uint32) bool {
	up := takers(a, l)
	nodes := map[string]bool{}
	for _, v := range up {
		nodes[v.Node] = true
	}
	return len(up) >= int(factor) && len(nodes) >= min(int(factor), len(redundancy.NodesWithVolumes(l)))
}

// takers returns the volumes that are up and take shards.
func takers(a *ops.StatusAnswer, l *metapb.Layout) []*metapb.VolumeRow {
	up := reachable(a, l)
	return slices.DeleteFunc(slices.Clone(l.GetVolumes()), func(v *metapb.VolumeRow) bool { return !up(v.Number) || !meta.TakesShards(v) })
}

// judgeVoters reports a cluster that has enough nodes for three voters, but fewer voters.
func judgeVoters(a *ops.StatusAnswer, r *report) {
	if a.Redundancy == nil {
		return
	}
	joining := 0
	for _, c := range a.Coordinators {
		if !c.Voter && c.Address != "" { // judgeCoordinators reports it
			joining++
		}
	}
	voters := a.Redundancy.Voters
	if voters+joining >= a.Redundancy.VotersWanted {
		return
	}
	const accept = "minikv raft accept"
	add := stepToMoreVoters(a)
	r.add(ops.ProblemTooFewVoters, "the cluster has only %s, so the loss of one stops it: %s. To keep it so, run %s",
		ops.CountText(voters, "voter"), add, accept)
	r.last().Steps = []ops.Step{add, {Text: "to stay at " + ops.CountText(voters, "voter") + ", run", Command: accept}}
}

// stepToMoreVoters returns the shortest way to another voter.
func stepToMoreVoters(a *ops.StatusAnswer) ops.Step {
	var members, others []string
	for _, c := range a.Coordinators {
		if c.Voter {
			members = append(members, c.Address)
		}
	}
	for _, n := range a.Nodes {
		wasRemoved := func(c ops.StatusCoordinator) bool { return c.Node == n.Node && c.Up && !c.Voter }
		if n.Address != "" && slices.ContainsFunc(a.Coordinators, wasRemoved) {
			return ops.Step{Text: "let the coordinator of " + n.Node + " vote again with", Command: "minikv raft add " + errs.ShellWord(n.Address)}
		}
		if n.Up && !slices.Contains(n.Roles, config.RoleCoordinator) {
			others = append(others, n.Node)
		}
	}
	which := "start a new node"
	if len(others) > 0 {
		which = "restart " + strings.Join(others, " or ")
	}
	return ops.Step{Text: fmt.Sprintf("%s with coordinator in --roles, and with --join %s in place of any --cluster", which, strings.Join(members, ","))}
}

// survivalText describes in plain words which failures the data survives.
func survivalText(s layout.Survival, l *metapb.Layout) string {
	switch {
	case s.Volumes < 0:
		return "survives no loss: some data cannot be read, because too many disks are unavailable"
	case s.Volumes == 0:
		return "survives no loss of a disk or node"
	}
	nodes, zones := map[string]bool{}, map[string]bool{}
	for _, v := range l.GetVolumes() {
		if v.State != meta.VolumeRemoved {
			nodes[v.Node], zones[v.Zone] = true, true
		}
	}
	text := "survives the loss of any " + ops.CountText(s.Volumes, "disk")
	if len(nodes) == 1 {
		return text + ", but not of the whole machine"
	}
	alternatives := false
	if s.Nodes > 0 {
		text, alternatives = text+" or any "+ops.CountText(s.Nodes, "node"), s.Nodes < s.Volumes
	}
	if s.Zones > 0 && len(zones) > 1 {
		text, alternatives = text+" or any "+ops.CountText(s.Zones, "zone"), alternatives || s.Zones < s.Volumes
	}
	if alternatives {
		text += " (not at the same time)"
	}
	switch {
	case s.Nodes == 0:
		text += ", but not of a whole node"
	case s.Zones == 0:
		text += ", but not of a whole zone"
	}
	return text
}
