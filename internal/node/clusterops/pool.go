package clusterops

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"minikv/coordinator"
	"minikv/coordinator/meta"
	"minikv/coordinator/redundancy"
	"minikv/internal/config"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// poolOps returns the handlers for pools. They run only while coord is the leader.
func poolOps(coord *coordinator.Coordinator, v View, cfg *config.Config) []ops.Handler {
	return []ops.Handler{
		ops.Handle(ops.PoolList, func(ctx context.Context, _ *ops.None, _ ops.Progress) (*ops.PoolListAnswer, error) {
			return poolList(ctx, coord, v, cfg)
		}),
		ops.Handle(ops.PoolSetReplication, func(ctx context.Context, q *ops.PoolReplicationRequest, _ ops.Progress) (*ops.PoolListAnswer, error) {
			change := coordinator.ReplicationChange{Pool: q.Pool, Replication: q.Replication, Fewer: q.Yes, Crowded: q.Force, Accept: q.Accept}
			if q.Yes {
				change.Outage = findOutage(ctx, v, cfg)
			}
			warnings, err := coord.SetReplication(ctx, change)
			if err != nil {
				return nil, err
			}
			a, err := poolList(ctx, coord, v, cfg)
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
			a, err := poolList(ctx, coord, v, cfg)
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
			return poolList(ctx, coord, v, cfg)
		}),
	}
}

// findOutage returns nil unless a volume that the store needs does not respond, or only some accept
// no writes.
func findOutage(ctx context.Context, v View, cfg *config.Config) *coordinator.Outage {
	l := statusLayout(ctx, v, cfg)
	ctx, cancel := context.WithTimeout(ctx, cfg.ElectionTimeout.ScaleStatus(2*statusMax))
	defer cancel()
	o, anySilent := new(coordinator.Outage), false
	for _, s := range statusVolumes(ctx, v, l) {
		if !s.Up {
			anySilent = anySilent || s.Shards > 0 || !declaredLost(l, s.Number)
			continue
		}
		o.Responding = append(o.Responding, s.Number)
		if s.Shards > 0 && (s.Full || s.WriteError != "") {
			o.Refusing = append(o.Refusing, s.Number)
		}
	}
	someRefuse := len(o.Refusing) > 0 && len(o.Refusing) < len(o.Responding)
	if !anySilent && !someRefuse {
		return nil
	}
	return o
}

// assessAtLeader returns the layout, and what the store survives.
func assessAtLeader(ctx context.Context, coord *coordinator.Coordinator, v View, cfg *config.Config) (*metapb.Layout, *redundancy.Answer, error) {
	l, err := coord.Layout(ctx)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, cfg.ElectionTimeout.ScaleStatus(2*statusMax))
	defer cancel()
	var wg sync.WaitGroup
	p := startProbe(ctx, &wg, v, cfg, l)
	wg.Wait()
	r, err := p.assess(coord.Counts())
	return l, r, err
}

func poolList(ctx context.Context, coord *coordinator.Coordinator, v View, cfg *config.Config) (*ops.PoolListAnswer, error) {
	l, r, err := assessAtLeader(ctx, coord, v, cfg)
	if err != nil {
		return nil, err
	}
	a := &ops.PoolListAnswer{Pools: []ops.Pool{}}
	if len(r.Pools) == 0 {
		return a, nil
	}
	a.Redundancy = redundancyOf(r, l)
	if code := coordinator.SuggestCode(l); code != 0 {
		a.Suggested = code.String()
	}
	for i, row := range l.Pools {
		x := describePool(l, row, &r.Pools[i])
		stats := meta.StatsOfPool(coord.Counts(), row.Pool)
		x.Stripes, x.Bytes = stats.GetStripes(), stats.GetBytes()
		x.UsableBytes = coord.UsableBytes(l, row.Pool)
		a.Pools = append(a.Pools, x)
		a.Notes = append(a.Notes, codeNotes(l, object.Code(row.Pool), &r.Pools[i])...)
	}
	a.Notes = slices.Concat(a.Notes, voterNotes(r), acknowledgementNotes(a, l))
	return a, nil
}

func describePool(l *metapb.Layout, row *metapb.PoolRow, r *redundancy.Pool) ops.Pool {
	inOtherPool := func(s *metapb.ShardRow) bool { return layout.PoolOf(s.Shard) != row.Pool }
	x := poolOf(row, slices.DeleteFunc(slices.Clone(layout.All(l)), inOtherPool))
	x.Code = object.Code(row.Pool).String()
	x.Default = l.GetCluster().GetDefaultPool() == row.Pool
	x.Overhead = layout.Overhead(row)
	x.Degraded = r.Data.Degraded
	x.Whole = poolSurvival(r.Whole, l)
	x.Present = poolSurvival(r.Present, l)
	x.Acknowledged = poolSurvival(r.Acknowledged, l)
	x.Recoverable = poolSurvival(r.Recoverable, l)
	return x
}

// codeNotes returns the notes on what limits an erasure-coded pool.
func codeNotes(l *metapb.Layout, code object.Code, r *redundancy.Pool) (notes []string) {
	if r.Blobs != r.Own {
		factor := l.Pools[0].Replication
		notes = append(notes, fmt.Sprintf("The code %v alone %s. Small blobs and the ends of large objects have only %s; "+
			"%s.", code, survivalText(r.Own, l), ops.CountText(factor, "replica"), replicationAdvice(r.Own, factor)))
	}
	if code != 0 && !hasSpare(l, code) {
		notes = append(notes, fmt.Sprintf("The pool %v has no spare disk: it is rebuilt only after a lost disk is replaced, "+
			"and new objects are stored as replicas while a disk is away.", code))
	}
	return notes
}

// voterNotes returns the notes on how the coordinators limit what the store survives (I33, I38).
func voterNotes(r *redundancy.Answer) (notes []string) {
	var objectsSurviveMore, objectsSurviveZone bool
	for _, p := range r.Pools {
		objectsSurviveMore = objectsSurviveMore || p.Whole != p.Blobs
		objectsSurviveZone = objectsSurviveZone || p.Blobs.Zones > 0
	}
	switch {
	case !objectsSurviveMore:
	case r.Voters > 1:
		notes = append(notes, fmt.Sprintf("The volumes alone survive more, but the store stops when %d of its %d coordinators are lost. "+
			"It must then be recovered from one of the others.", r.Voters-r.Voters/2, r.Voters))
	default:
		notes = append(notes, fmt.Sprintf("The volumes alone survive more, but the metadata is on %s of 1 node.", ops.CountText(r.ByVoters.Volumes+1, "disk")))
	}
	switch {
	case r.VitalZone == "" || !objectsSurviveZone:
	case r.UnknownZones:
		notes = append(notes, fmt.Sprintf("A coordinator has not reported its zone to this leader, so the store may not survive the loss of zone %s.", r.VitalZone))
	default:
		notes = append(notes, fmt.Sprintf("The store does not survive the loss of zone %s, because no majority of the coordinators would remain. "+
			"They hold the metadata and the small objects: spread them over three zones.", r.VitalZone))
	}
	return notes
}

func poolSurvival(s layout.Survival, l *metapb.Layout) ops.PoolSurvival {
	return ops.PoolSurvival{Disks: s.Volumes, Nodes: s.Nodes, Zones: s.Zones, Text: survivalText(s, l)}
}

// acknowledgementNotes returns the notes on what a new write survives, if that can be less than
// what its pool survives (I38).
func acknowledgementNotes(a *ops.PoolListAnswer, l *metapb.Layout) (notes []string) {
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
func replicationAdvice(coded layout.Survival, factor uint32) string {
	if need := coded.Volumes + 1; need > int(factor) {
		return fmt.Sprintf("minikv pool set-replication %d changes that", need)
	}
	return "they survive as much once minikv rebalance status shows no moves"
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
