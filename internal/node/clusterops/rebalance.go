package clusterops

import (
	"context"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"minikv/coordinator/rebalance"
	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// rebalance changes the settings of shard moves and reports their progress.
func (n nodeOperator) rebalance(ctx context.Context, change *metapb.SetRebalance) (*ops.RebalanceAnswer, error) {
	row, p, err := n.coord.Rebalance(ctx, change)
	if errs.Is(err, errs.Unsupported) && proto.Equal(change, &metapb.SetRebalance{}) { // a single process with one disk has nothing to move
		return &ops.RebalanceAnswer{State: "idle", Percent: 100, LimitBytes: rebalance.BytesPerSecondDefault, Shards: []ops.RebalanceShard{}}, nil
	}
	if err != nil {
		return nil, err
	}
	a := &ops.RebalanceAnswer{
		LimitBytes: row.GetBytesPerSecond(), Moving: p.Moving, Planned: p.Planned, Blocked: p.Blocked, Moved: p.Moved, CopiedBytes: p.CopiedBytes,
		RemainingBytes: p.RemainingBytes, BytesPerSecond: p.BytesPerSecond, Percent: p.Percent,
		ETASeconds: p.ETA.Round(time.Second).Seconds(), Shards: []ops.RebalanceShard{},
		Auto: p.Auto, Load: p.Load, Rebuilds: p.Rebuilds, Notes: p.Notes, Volumes: rebalanceVolumes(p.Volumes),
		NoRoomForTarget: p.NoRoomForTarget,
	}
	for i := range a.Volumes {
		a.Volumes[i].LastCopies = n.coord.LastCopies(a.Volumes[i].Volume)
	}
	for _, r := range p.Reasons {
		a.Reasons = append(a.Reasons, ops.RebalanceReason{Reason: r.Kind, Detail: r.Detail, Moves: r.Moves})
	}
	for _, b := range p.Blocks {
		a.Blocks = append(a.Blocks, ops.RebalanceBlock{Cause: b.Kind, Detail: b.Detail, Moves: b.Moves, Rebuilds: b.Rebuilds})
	}
	if a.LimitBytes == 0 {
		a.LimitBytes = rebalance.BytesPerSecondDefault
	}
	switch {
	case row.GetPaused():
		a.State = movesPaused
	case p.Planning:
		a.State = "planning"
	case row.GetRunning():
		a.State = "rebalancing"
	case p.Moving+p.Planned+p.Blocked > 0:
		a.State = "moving"
	default:
		a.State = "idle"
	}
	for _, s := range p.Shards {
		a.Shards = append(a.Shards, ops.RebalanceShard{
			Shard: s.Shard, Joining: slices.Clone(s.Joining), Leaving: slices.Clone(s.Leaving),
			Phase: s.Phase, Bytes: s.Bytes, TotalBytes: s.TotalBytes,
			Reason: s.Reason.Kind, Detail: s.Reason.Detail,
		})
	}
	return a, nil
}

// plan previews a rebalancing.
func (n nodeOperator) plan(ctx context.Context, _ *ops.None, _ ops.Progress) (*ops.RebalancePlanAnswer, error) {
	p, err := n.coord.RebalancePlan(ctx)
	if err != nil {
		return nil, err
	}
	a := &ops.RebalancePlanAnswer{
		Moves: []ops.RebalanceMove{}, Blocked: p.Blocked, Bytes: p.Bytes, ETASeconds: p.ETA.Seconds(),
		Notes: p.Notes, Volumes: rebalanceVolumes(p.Volumes),
	}
	for _, m := range p.Moves {
		a.Moves = append(a.Moves, ops.RebalanceMove{
			Shard: m.Shard, Joining: m.Joining, Leaving: m.Leaving, Bytes: m.Bytes, Reason: m.Reason.Kind, Detail: m.Reason.Detail,
		})
	}
	return a, nil
}

func rebalanceVolumes(volumes []rebalance.VolumeProgress) []ops.RebalanceVolume {
	out := []ops.RebalanceVolume{}
	for _, v := range volumes {
		out = append(out, ops.RebalanceVolume{
			Volume: v.Row.Number, Node: v.Row.Node, Shards: v.Shards, PlannedShards: v.PlannedShards, Bytes: v.Bytes, PlannedBytes: v.PlannedBytes,
			DiskPercent: percent(v.Fill), BusyPercent: percent(v.Busy), Slow: v.Slow, Overloaded: v.Overloaded,
			SharePercent: 100 - 10*int(v.Row.LoadSteps),
		})
	}
	return out
}

// percent converts a fraction to a percentage with one decimal.
func percent(fraction float64) float64 { return math.Round(1000*fraction) / 10 }

// askMoves requests the state of the shard moves from the leader, without waiting for an election.
// It returns nil for a single process with one disk, or if no leader responds.
func askMoves(ctx context.Context, d *ops.Dispatcher) *ops.RebalanceAnswer {
	a, err := ops.Call(ctx, d.Once(), ops.RebalanceStatus, &ops.None{}, nil)
	if err != nil || (d.Remote == nil && len(a.Volumes) == 0) {
		return nil
	}
	return a
}

// describeMoves adds the moves, their notes and the slow volumes to a status.
func describeMoves(a *ops.StatusAnswer, moves *ops.RebalanceAnswer) {
	a.Rebalance = moves
	if moves == nil {
		return
	}
	a.Notes = append(a.Notes, moves.Notes...)
	for i := range a.Volumes {
		v := &a.Volumes[i]
		v.Slow = slices.ContainsFunc(moves.Volumes, func(r ops.RebalanceVolume) bool { return r.Volume == v.Number && r.Slow })
	}
}
