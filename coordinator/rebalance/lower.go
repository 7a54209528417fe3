package rebalance

import (
	"context"
	"slices"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"minikv/coordinator/meta"
	"minikv/coordinator/placement"
	"minikv/internal/errs"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// This file chooses the members that stay when the replication factor is lowered (B7, B12).

// The ranks of the members of a shard that is lowered, from the first to stay to the last.
const (
	rankKept     = iota // responded and accepted writes when the factor was lowered in an outage
	rankRefusing        // responded, but accepted no writes
	rankOther
)

func (f *facts) rankOf(volume uint32) int {
	switch {
	case !slices.Contains(f.goal.Kept, volume):
		return rankOther
	case slices.Contains(f.goal.Refusing, volume):
		return rankRefusing
	}
	return rankKept
}

// lowerReplication chooses the surplus members that leave a shard. All members that stay must be in
// and up, because each matters more when there are fewer. If there are not enough such members, it
// returns no change.
func (p *planner) lowerReplication(shard uint32) (joining, leaving []*volume) {
	stay := p.stayersOf(shard)
	if len(stay) < p.replication {
		return nil, nil
	}
	apart := gain(&volume{}, nil, nil)
	// The remaining members would share a failure domain. If possible, first replace a member that
	// must leave anyway with a volume in another domain.
	if diversity(stay) < apart*len(stay) {
		if joining, leaving = p.replace(shard); len(joining) > 0 && gain(joining[0], p.staying(shard), nil) == apart {
			return joining, leaving
		}
	}
	return nil, replaced(p.members[shard], nil, stay)
}

// stayersOf returns the members that stay in a shard, by their rank and then by placement. While
// the factor counts as lowered, a member that is down keeps its place, so the result may be short.
func (p *planner) stayersOf(shard uint32) (stay []*volume) {
	places := p.replication
	for rank := rankKept; rank <= rankOther && places > 0; rank++ {
		var up []*volume
		awaited := 0
		for _, v := range p.staying(shard) {
			switch {
			case p.rankOf(v.row.Number) != rank:
			case !v.down:
				up = append(up, v)
			case p.goal.IsLowered():
				awaited++
			}
		}
		chosen := p.placed(shard, up, places)
		stay = append(stay, chosen...)
		places -= len(chosen) + awaited
	}
	return stay
}

// placed returns the n volumes that placement ranks first for a shard, or all if there are fewer.
func (p *planner) placed(shard uint32, volumes []*volume, n int) []*volume {
	var candidates []placement.Volume
	for _, v := range volumes {
		candidates = append(candidates, VolumeOf(v.row))
	}
	numbers := placement.Shard(shard, uint32(n), candidates)
	// placement.Shard skips volumes of weight 0, so add them if they are needed.
	for _, v := range candidates {
		if len(numbers) < n && !slices.Contains(numbers, v.Number) {
			numbers = append(numbers, v.Number)
		}
	}
	return p.lookup(numbers)
}

// distanceFromKept returns 0 for a volume that a lowered factor keeps, 1 for another volume of such
// a node, and 2 for the rest. It is the same for all volumes if the factor is not lowered.
func (p *planner) distanceFromKept(v *volume) int {
	switch {
	case !p.goal.IsLowered() || p.rankOf(v.row.Number) == rankKept:
		return 0
	case slices.ContainsFunc(p.lookup(p.goal.Kept), func(kept *volume) bool { return kept.node == v.node }):
		return 1
	}
	return 2
}

// keptHalf returns the members that a lowering keeps, if they are exactly half of a shard's members
// and all up. Then they have every write, but are no majority. Otherwise it returns nil.
func (f *facts) keptHalf(row *metapb.ShardRow) []uint32 {
	var kept []uint32
	factor := int(replicationOf(f.layout, row))
	for rank := rankKept; rank < rankOther && len(kept) < factor; rank++ {
		for _, v := range row.Members {
			if f.rankOf(v) == rank && volumeRows(f.layout.Volumes).state(v) == meta.VolumeIn {
				kept = append(kept, v)
			}
		}
	}
	isDown := func(v uint32) bool { return f.volumes[v].down }
	if len(kept) < factor || 2*len(kept) != len(row.Members) || slices.ContainsFunc(kept, isDown) {
		return nil
	}
	return kept
}

// resumeWrites makes the kept members a majority in each shard of which they are half (B12). That
// copies nothing, so neither the rate limit nor a pause applies.
func (m *Mover) resumeWrites(ctx context.Context, f *facts) error {
	if len(f.goal.Kept) == 0 {
		return nil
	}
	rows := slices.Clone(f.layout.Shards)
	var g errgroup.Group
	g.SetLimit(releasesMax)
	for i, row := range rows {
		kept := f.keptHalf(row)
		if kept == nil {
			continue
		}
		// The member that lacks the most leaves first, because the flip must carry the others' rows.
		others := slices.DeleteFunc(slices.Clone(row.Members), func(v uint32) bool { return slices.Contains(kept, v) })
		lacking := f.missing[row.Shard]
		slices.SortStableFunc(others, func(a, b uint32) int { return int(lacking[b]) - int(lacking[a]) })
		if carried(row, others[0], lacking) > carriedMax {
			continue
		}
		g.Go(func() (err error) {
			rows[i], err = m.dropMember(ctx, f.layout, row, others)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	f.layout.Shards = rows
	return nil
}

// carried returns the number of missing rows of a shard's members other than leaving.
func carried(row *metapb.ShardRow, leaving uint32, lacking map[uint32]uint64) (rows uint64) {
	for _, v := range row.Members {
		if v != leaving {
			rows += lacking[v]
		}
	}
	return rows
}

// dropMember takes the first of others out of a shard at once, and starts an ordinary move for the
// rest. Until that has verified the kept members, no leader releases a volume of the shard.
func (m *Mover) dropMember(ctx context.Context, l *metapb.Layout, row *metapb.ShardRow, others []uint32) (_ *metapb.ShardRow, err error) {
	if meta.Moving(row) {
		if row, err = m.cancel(ctx, row); err != nil {
			return nil, err
		}
	}
	if row, err = m.proposeJoin(ctx, Move{Shard: row.Shard, Epoch: row.Epoch, Leaving: others[:1]}); err != nil {
		return nil, err
	}
	j := &job{m: m, row: row, pool: l.Pools[0], volumes: l.Volumes}
	if row, err = j.flip(ctx, true); err != nil {
		return nil, errs.Wrap("rebalance.dropMember", err)
	}
	m.cfg.Log.Debug("a shard has dropped a member", zap.String("shard", layout.Name(row.Shard)), zap.Uint32("volume", others[0]))
	if len(others) == 1 {
		return row, nil
	}
	return m.proposeJoin(ctx, Move{Shard: row.Shard, Epoch: row.Epoch, Leaving: others[1:]})
}
