package rebalance

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// missingByShard holds the number of missing rows, by shard and then by volume.
type missingByShard map[uint32]map[uint32]uint64

func (m *Mover) missingCounts(ctx context.Context) (missingByShard, error) {
	a, err := m.metadata.Read(ctx, &metapb.Query{Q: &metapb.Query_MissingCounts{MissingCounts: &metapb.MissingCountsQuery{}}})
	if err != nil {
		return nil, err
	}
	out := missingByShard{}
	for _, c := range a.GetMissingCounts().GetCounts() {
		if out[c.Shard] == nil {
			out[c.Shard] = map[uint32]uint64{}
		}
		out[c.Shard][c.Volume] = c.Count
	}
	return out, nil
}

// release lets the volumes that have left a shard drop its blobs, once the horizon has passed the
// flip and no member lacks a blob. Removed volumes are released immediately. A volume that is short
// of space does not wait for the horizon.
func (m *Mover) release(ctx context.Context, f *facts) error {
	l, missing := f.layout, f.missing
	removed := map[uint32]bool{}
	for _, v := range l.Volumes {
		removed[v.Number] = v.State == meta.VolumeRemoved
	}
	var unverified []*metapb.ShardRow
	var g errgroup.Group
	g.SetLimit(releasesMax)
	for _, row := range layout.All(l) {
		volumes := formerMembers(row)
		if len(volumes) == 0 || meta.Moving(row) {
			continue
		}
		whole := !slices.ContainsFunc(row.Members, func(v uint32) bool { return missing[row.Shard][v] > 0 })
		// The move that verifies the kept members of a lowered shard is still to come (B12).
		whole = whole && len(row.Members) <= int(replicationOf(l, row))
		if m.awaitsVerification(f, row) {
			whole, unverified = false, append(unverified, row)
		}
		early := false
		if l.GetCluster().GetHorizon() <= row.FlippedEpoch || !whole {
			short := func(v uint32) bool { return f.volumes[v].disk.Short() }
			early = whole && slices.ContainsFunc(volumes, short)
			volumes = slices.DeleteFunc(volumes, func(v uint32) bool { return !removed[v] && !(early && short(v)) })
		}
		if len(volumes) == 0 {
			continue
		}
		g.Go(func() error {
			_, err := m.propose(ctx, &metapb.Command{Op: &metapb.Command_ReleaseShard{ReleaseShard: &metapb.ReleaseShard{
				Shard: row.Shard, Epoch: row.Epoch, Volumes: volumes, Early: early,
			}}})
			if errs.Is(err, errs.Conflict) || errs.Is(err, errs.Unavailable) { // The shard has changed, so a later step tries again.
				return nil
			}
			return err
		})
	}
	m.startVerifying(ctx, l, unverified)
	return g.Wait()
}

// notReplica reports whether a volume is neither a member of a shard nor joining it.
func notReplica(l *metapb.Layout, shard, volume uint32) bool {
	row := layout.Shard(l, shard)
	return row != nil && !slices.Contains(row.Members, volume) && !slices.Contains(row.Joining, volume)
}

// obsoleteRows returns the missing rows whose volumes are no longer replicas of the blob's shard.
func obsoleteRows(l *metapb.Layout, rows []*metapb.MissingRow) (out []*metapb.MissingRow) {
	for _, x := range rows {
		if id, err := object.BlobIDFrom(x.Blob); err == nil && notReplica(l, id.Shard(uint32(len(l.Shards))), x.Volume) {
			out = append(out, x)
		}
	}
	return out
}

// clearObsoleteRows clears the missing rows of volumes that are no longer replicas, at most
// clearPages pages in each step.
//
// The layout must be read after the rows. With an older layout, the rows of a volume that has just
// joined would be cleared, although its move must wait for them. A volume that joins after the
// layout was read is safe, because the blobs were published before the join, so the move copies
// them.
func (m *Mover) clearObsoleteRows(ctx context.Context, l *metapb.Layout, missing missingByShard) error {
	some := false
	for shard, volumes := range missing {
		for v := range volumes {
			some = some || notReplica(l, shard, v)
		}
	}
	if !some {
		return nil
	}
	for range clearPages {
		q := &metapb.MissingQuery{After: m.clearCursor, Limit: clearPage}
		a, err := m.metadata.Read(ctx, &metapb.Query{Q: &metapb.Query_Missing{Missing: q}})
		if err != nil {
			return err
		}
		rows := obsoleteRows(l, a.GetMissing().GetRows())
		if len(rows) > 0 {
			if l, err = metaquery.Layout(ctx, m.metadata.Read); err != nil {
				return err
			}
			rows = obsoleteRows(l, rows)
		}
		if len(rows) > 0 {
			cmd := &metapb.Command{Op: &metapb.Command_ClearMissing{ClearMissing: &metapb.ClearMissing{Rows: rows}}}
			if _, err := m.propose(ctx, cmd); err != nil {
				return err
			}
		}
		if m.clearCursor = a.GetMissing().GetNext(); m.clearCursor == nil {
			return nil
		}
	}
	return nil
}
