package admin

import (
	"context"
	"fmt"
	"slices"

	"minikv/coordinator"
	"minikv/coordinator/consensus"
	"minikv/coordinator/meta"
	"minikv/internal/layout"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// poolOps returns the handlers for pools. They run only while coord is the leader.
func poolOps(coord *coordinator.Coordinator, v View) []ops.Handler {
	return []ops.Handler{
		ops.Handle(ops.PoolList, func(ctx context.Context, _ *ops.None, _ ops.Progress) (*ops.PoolListAnswer, error) {
			return poolList(ctx, coord, v)
		}),
		ops.Handle(ops.PoolSetReplication, func(ctx context.Context, q *ops.PoolReplicationRequest, _ ops.Progress) (*ops.PoolListAnswer, error) {
			warnings, err := coord.SetReplication(ctx, coordinator.ReplicationChange{
				Pool: q.Pool, Replication: q.Replication, Fewer: q.Yes, Crowded: q.Force,
				Accept: q.Accept, Outage: q.Yes && hasOutage(ctx, v),
			})
			if err != nil {
				return nil, err
			}
			a, err := poolList(ctx, coord, v)
			if err == nil {
				a.Warnings = warnings
			}
			return a, err
		}),
		ops.Handle(ops.PoolAdd, func(ctx context.Context, q *ops.PoolAddRequest, _ ops.Progress) (*ops.PoolListAnswer, error) {
			code, warnings, err := coord.AddPool(ctx, coordinator.PoolRequest{Code: q.Code, Default: q.Default, Confirmed: q.Yes})
			if err != nil {
				return nil, err
			}
			a, err := poolList(ctx, coord, v)
			if err != nil {
				return nil, err
			}
			a.Warnings = warnings
			if !slices.ContainsFunc(a.Pools, func(p ops.Pool) bool { return p.Pool == uint32(code) && p.Default }) {
				a.Warnings = append(a.Warnings, fmt.Sprintf("to store new objects in the pool, run minikv storage set [BUCKET] --code %v", code))
			}
			return a, nil
		}),
		ops.Handle(ops.PoolRemove, func(ctx context.Context, q *ops.PoolRemoveRequest, _ ops.Progress) (*ops.PoolListAnswer, error) {
			if err := coord.RemovePool(ctx, q.Code); err != nil {
				return nil, err
			}
			return poolList(ctx, coord, v)
		}),
	}
}

// hasOutage reports whether a volume that may return does not respond. It asks the volumes, because
// missing heartbeats show only after seconds.
func hasOutage(ctx context.Context, v View) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*statusMax)
	defer cancel()
	l := v.CurrentLayout(ctx)
	return slices.ContainsFunc(statusVolumes(ctx, v, l), func(s ops.StatusVolume) bool { return !s.Up && !declaredLost(l, s.Number) })
}

func poolList(ctx context.Context, coord *coordinator.Coordinator, v View) (*ops.PoolListAnswer, error) {
	l, reports, err := coord.Pools(ctx)
	if err != nil {
		return nil, err
	}
	a := &ops.PoolListAnswer{Pools: []ops.Pool{}}
	if code := coordinator.SuggestCode(l); code != 0 {
		a.Suggested = code.String()
	}
	quorum := layout.QuorumSurvival(l)
	for _, r := range reports {
		code, replicas := object.Code(r.Row.Pool), &reports[0]
		inOtherPool := func(s *metapb.ShardRow) bool { return layout.PoolOf(s.Shard) != r.Row.Pool }
		x := poolOf(r.Row, slices.DeleteFunc(slices.Clone(layout.All(l)), inOtherPool))
		x.Code = code.String()
		x.Default = l.GetCluster().GetDefaultPool() == r.Row.Pool
		x.Overhead = layout.Overhead(r.Row)
		x.Stripes = r.Stats.GetStripes()
		x.Bytes = r.Stats.GetBytes()
		x.UsableBytes = r.Usable
		x.Degraded = r.Present.Degraded
		x.Whole = poolSurvival(r.Whole, l)
		x.Present = poolSurvival(r.Present.Survival, l)
		x.Acknowledged = poolSurvival(r.Whole.Min(quorum), l)
		a.Pools = append(a.Pools, x)
		if r.Whole != r.Code {
			a.Notes = append(a.Notes, fmt.Sprintf("The code %v alone %s. Small blobs and the ends of large objects have only %s; "+
				"%s.", code, survivalText(r.Code, l), ops.CountText(replicas.Row.Replication, "replica"), replicationAdvice(&r, replicas)))
		}
		if code != 0 && !hasSpare(l, code) {
			a.Notes = append(a.Notes, fmt.Sprintf("The pool %v has no spare disk: it is rebuilt only after a lost disk is replaced, "+
				"and new objects are stored as replicas while a disk is away.", code))
		}
	}
	if note := coordinatorNote(coord, l); note != "" {
		a.Notes = append(a.Notes, note)
	}
	if err := limitByMetadata(ctx, a, l, coord, v); err != nil {
		return nil, err
	}
	a.Notes = append(a.Notes, acknowledgementNotes(a, l)...)
	return a, nil
}

func poolSurvival(s layout.Survival, l *metapb.Layout) ops.PoolSurvival {
	return ops.PoolSurvival{Disks: s.Volumes, Nodes: s.Nodes, Zones: s.Zones, Text: survivalText(s, l)}
}

func survivalOf(s ops.PoolSurvival) layout.Survival {
	return layout.Survival{Volumes: s.Disks, Nodes: s.Nodes, Zones: s.Zones}
}

// acknowledgementNotes returns the notes on what a new write survives, if that can be less than
// what its pool survives (I38).
func acknowledgementNotes(a *ops.PoolListAnswer, l *metapb.Layout) (notes []string) {
	if len(a.Pools) == 0 {
		return nil
	}
	if replicas := a.Pools[0]; replicas.Acknowledged != replicas.Whole {
		notes = append(notes, fmt.Sprintf("From its acknowledgement until its last replica is written, a replicated object %s.", replicas.Acknowledged.Text))
	}
	if domain := layout.AwaitedDomain(l); domain != "" {
		notes = append(notes, fmt.Sprintf("A write waits for a second %[1]s, unless that refuses, is full or stays silent for %[2]v. "+
			"Its data then has only one %[1]s until it is repaired, and minikv status says so.", domain, layout.ZoneSilence))
	}
	return notes
}

// replicationAdvice returns advice on how to make the replicated pool survive as many failures as
// an erasure-coded one.
func replicationAdvice(coded, replicas *coordinator.PoolReport) string {
	if need := coded.Code.Volumes + 1; need > int(replicas.Row.Replication) {
		return fmt.Sprintf("minikv pool set-replication %d changes that", need)
	}
	return "they survive as much once minikv rebalance status shows no moves"
}

// coordinatorNote returns a note on how many lost coordinators stop the store, or "" for a store
// with one node.
func coordinatorNote(coord *coordinator.Coordinator, l *metapb.Layout) string {
	members, err := coord.Members()
	voters := len(slices.DeleteFunc(members, func(m consensus.Member) bool { return !m.Voter }))
	switch {
	case err != nil:
	case voters > 1:
		return fmt.Sprintf("The store stops serving when %d of its %d coordinators are lost, whatever its pools survive.", voters-voters/2, voters)
	case slices.ContainsFunc(l.GetVolumes(), func(v *metapb.VolumeRow) bool { return v.Node != l.Volumes[0].Node }):
		return "The store stops serving when its only coordinator is lost, whatever its pools survive."
	}
	return ""
}

// poolOf describes a pool, including how many of its shards are moving or have too few or too many
// replicas.
func poolOf(p *metapb.PoolRow, shards []*metapb.ShardRow) ops.Pool {
	x := ops.Pool{Pool: p.Pool, Replication: p.Replication, Shards: p.Shards, BlobSize: p.BlobSize, State: "steady"}
	for i, row := range shards {
		n := len(row.Members)
		if i == 0 {
			x.MembersMin = n
		}
		x.MembersMin, x.MembersMax = min(x.MembersMin, n), max(x.MembersMax, n)
		switch want := int(p.Replication); {
		case n < want:
			x.TooFew++
		case n > want:
			x.TooMany++
		}
		if meta.Moving(row) {
			x.Moving++
		}
		for _, v := range row.Leaving {
			if !slices.Contains(row.Members, v) {
				x.Kept++
			}
		}
	}
	switch {
	case x.TooFew > 0 && x.TooMany > 0:
		x.State = "changing"
	case x.TooFew > 0:
		x.State = "raising"
	case x.TooMany > 0:
		x.State = "lowering"
	}
	return x
}
