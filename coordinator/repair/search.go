package repair

import (
	"context"
	"slices"
	"sync"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"minikv/coordinator/meta"
	"minikv/coordinator/upkeep"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// reassignsMax is the most shards or groups that are reassigned concurrently, so that their
// commands share log entries.
const reassignsMax = 64

// search holds the state of one search by the Locator for the data of a restored store.
type search struct {
	*Locator
	t         *topology
	presences map[uint32]Presence

	responded map[uint32]bool
	holders   map[uint32][]uint32 // by shard, the volumes that responded and hold any of its blobs

	mu         sync.Mutex // guards the following fields
	changed    int        // the number of reassignments made
	incomplete bool       // repeating the search may achieve more
}

func (s *search) run(ctx context.Context) error {
	s.collectDigests(ctx)
	if slices.ContainsFunc(layout.All(s.t.Layout), s.mayBeMisplaced) {
		if err := s.correctTable(ctx); err != nil {
			return err
		}
	}
	if err := s.removeRetired(ctx); err != nil {
		return err
	}
	w := &Walker{Metadata: s.Metadata, Volumes: s.Volumes, Clock: s.Clock, volumesToCheck: s.answeringMembers}
	did, err := w.Walk(ctx, Scope{}, func(bad []Finding) error {
		_, err := ReportFindings(ctx, s.Metadata, bad)
		return err
	}, func(Walked) error { return ctx.Err() })
	if err != nil {
		return err
	}
	s.incomplete = s.incomplete || did.Unchecked > 0
	s.Log.Info("searched the volumes for the data of the restored store", zap.Int("volumes", len(s.responded)),
		zap.Int("reassigned_shards", s.changed), zap.Int64("missing_replicas", did.Bad))
	return nil
}

// collectDigests finds out which volumes respond, and which shards each of them holds blobs of.
func (s *search) collectDigests(ctx context.Context) {
	s.responded, s.holders = map[uint32]bool{}, map[uint32][]uint32{}
	var wg sync.WaitGroup
	for _, row := range s.t.Volumes {
		if s.presences[row.Number] != Present {
			continue
		}
		wg.Go(func() {
			call, cancel := context.WithTimeout(ctx, callTimeout)
			defer cancel()
			all, err := s.Volumes.Digests(call, row, s.t.Pools[0].Shards)
			s.mu.Lock()
			defer s.mu.Unlock()
			if err != nil {
				s.incomplete = true
				return
			}
			s.responded[row.Number] = true
			for _, d := range all {
				if d.Blobs > 0 {
					s.holders[d.Shard] = append(s.holders[d.Shard], row.Number)
				}
			}
		})
	}
	wg.Wait()
}

// mayBeMisplaced reports whether a shard has a member that is down or retired, or has blobs on a
// volume that is not a member.
func (s *search) mayBeMisplaced(row *metapb.ShardRow) bool {
	return slices.ContainsFunc(row.Members, func(v uint32) bool { return s.presences[v] >= Down }) ||
		slices.ContainsFunc(s.holders[row.Shard], func(v uint32) bool { return !slices.Contains(row.Members, v) })
}

func (s *search) answeringMembers(row *metapb.ShardRow) []uint32 {
	return slices.DeleteFunc(slices.Clone(row.Members), func(v uint32) bool { return !s.responded[v] })
}

// awaitsVolumes reports whether a volume that is neither removed nor retired has not responded to
// the search.
func (s *search) awaitsVolumes() bool {
	return slices.ContainsFunc(s.t.Volumes, func(v *metapb.VolumeRow) bool {
		return v.State != meta.VolumeRemoved && !s.responded[v.Number] && s.presences[v.Number] != Retired
	})
}

// correctTable counts the live blobs of each shard on each volume, and assigns each shard to the
// volumes that have most of its blobs.
func (s *search) correctTable(ctx context.Context) error {
	const op = "repair.search"
	c := newCensus(s.t, s.presences, s.responded)
	w := &Walker{Metadata: s.Metadata, Volumes: s.Volumes, Clock: s.Clock, tally: c.tally}
	w.volumesToCheck = func(row *metapb.ShardRow) []uint32 {
		c.living[row.Shard] = true
		return s.holders[row.Shard]
	}
	did, err := w.Walk(ctx, Scope{}, nil, func(Walked) error { return ctx.Err() })
	if err != nil {
		return err
	}
	if did.Unchecked > 0 {
		return errs.E(op, errs.Unavailable, "a volume has stopped answering")
	}
	// The layout is read again, because running moves may have ended during the walk.
	if c.t, err = readTopology(ctx, s.Metadata); err != nil {
		return err
	}
	plans := c.plan()
	if plans, err = s.clearRows(ctx, c.t, plans); err != nil {
		return err
	}
	var g errgroup.Group
	g.SetLimit(reassignsMax)
	for _, steps := range plans {
		g.Go(func() error { return s.carryOut(ctx, c.t, steps) })
	}
	return g.Wait()
}

// clearRows clears the missing rows that would block the flip of a reassigned replicated shard, and
// returns the plans that remain. The walk at the end of the search writes the rows again. That is
// impossible for a member that does not respond, so if such a member has rows, the plan for its
// shard is dropped.
func (s *search) clearRows(ctx context.Context, t *topology, plans [][]reassignment) ([][]reassignment, error) {
	next := map[uint32][]uint32{}
	for _, steps := range plans {
		if r := steps[0]; !layout.IsSlot(r.shard) {
			next[r.shard] = r.members
		}
	}
	if len(next) == 0 {
		return plans, nil
	}
	stays := map[uint32]bool{}
	for page, err := range metaquery.MissingPages(ctx, s.Metadata.Read, &metapb.MissingQuery{Limit: clearMax}) {
		if err != nil {
			return nil, err
		}
		clear := &metapb.ClearMissing{}
		for _, row := range page.GetRows() {
			switch shard := t.shard(replicaOf(row).blob).Shard; {
			case replicaOf(row).blob.Coded() || !slices.Contains(next[shard], row.Volume):
			case s.responded[row.Volume]:
				clear.Rows = append(clear.Rows, row)
			default:
				stays[shard] = true
			}
		}
		if len(clear.Rows) > 0 {
			if _, err := s.propose(ctx, &metapb.Command{Op: &metapb.Command_ClearMissing{ClearMissing: clear}}); err != nil {
				return nil, err
			}
		}
	}
	return slices.DeleteFunc(plans, func(steps []reassignment) bool { return stays[steps[0].shard] }), nil
}

func (s *search) propose(ctx context.Context, c *metapb.Command) (*metapb.ShardRow, error) {
	r, err := upkeep.Propose(ctx, s.Metadata, "repair.search", c)
	return r.GetShard(), err
}

// carryOut applies the steps for one shard or group in order. If a step is refused with
// errs.Conflict, the layout has changed since the plan was made, and the search is marked as
// incomplete.
func (s *search) carryOut(ctx context.Context, t *topology, steps []reassignment) error {
	rows := map[uint32]*metapb.ShardRow{}
	for _, r := range steps {
		rows[r.shard] = layout.Shard(t.Layout, r.shard)
	}
	for _, r := range steps {
		err := s.reassign(ctx, rows, r)
		if errs.Is(err, errs.Conflict) {
			s.mu.Lock()
			s.incomplete = true
			s.mu.Unlock()
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// reassign changes the members of a shard with the join and flip commands of a move, but copies
// nothing (R6). It keeps the shard's entry in rows up to date.
func (s *search) reassign(ctx context.Context, rows map[uint32]*metapb.ShardRow, r reassignment) error {
	do := func(c *metapb.Command) error {
		row, err := s.propose(ctx, c)
		if err == nil {
			rows[r.shard] = row
		}
		return err
	}
	cancel := func() error {
		return do(&metapb.Command{Op: &metapb.Command_CancelJoin{CancelJoin: &metapb.CancelJoin{Shard: r.shard, Epoch: rows[r.shard].Epoch}}})
	}
	if meta.Moving(rows[r.shard]) {
		if err := cancel(); err != nil {
			return err
		}
	}
	row := rows[r.shard]
	if slices.Equal(row.Members, r.members) {
		return nil
	}
	join := &metapb.JoinShard{
		Shard: r.shard, Epoch: row.Epoch,
		Joining: without(r.members, row.Members), Leaving: without(row.Members, r.members),
	}
	if err := do(&metapb.Command{Op: &metapb.Command_JoinShard{JoinShard: join}}); err != nil {
		return err
	}
	err := do(&metapb.Command{Op: &metapb.Command_FlipShard{FlipShard: &metapb.FlipShard{Shard: r.shard, Epoch: rows[r.shard].Epoch}}})
	s.mu.Lock()
	if err == nil {
		s.changed++
	} else {
		s.incomplete = true
	}
	s.mu.Unlock()
	if errs.Is(err, errs.Unavailable) { // A write or a read has just added a missing row.
		return cancel()
	}
	return err
}

func without(all, some []uint32) []uint32 {
	return slices.DeleteFunc(slices.Clone(all), func(v uint32) bool { return slices.Contains(some, v) })
}

// removeRetired removes the volumes whose disks an operator took out of the store after the backup.
// Volumes that still have shards cannot be removed, and are declared lost instead.
func (s *search) removeRetired(ctx context.Context) error {
	for _, v := range s.t.Volumes {
		if s.presences[v.Number] != Retired {
			continue
		}
		set := func(state uint32) error {
			_, err := s.propose(ctx, &metapb.Command{Op: &metapb.Command_SetVolumeState{SetVolumeState: &metapb.SetVolumeState{
				Number: v.Number, From: v.State, To: state,
			}}})
			return err
		}
		err := set(meta.VolumeRemoved)
		if errs.Is(err, errs.Conflict) && !meta.DeclaredLost(v) {
			err = set(meta.VolumeOut)
		}
		if err != nil && !errs.Is(err, errs.Conflict) {
			return err
		}
	}
	return nil
}

// findCopies checks the blobs on the given volumes, regardless of the shard table. It returns the
// volumes that have an intact copy of each blob, and the volumes that did not respond.
func findCopies(ctx context.Context, volumes Volumes, at []*metapb.VolumeRow, q object.Check) (holders map[object.BlobID][]uint32, silent []uint32) {
	holders = map[object.BlobID][]uint32{}
	var wg sync.WaitGroup
	var mu sync.Mutex // guards holders and silent
	for _, row := range at {
		wg.Go(func() {
			e := &volumeCheck{ids: q.IDs, lengths: q.Lengths}
			answered := e.check(ctx, volumes, row, q.Deep, nil)
			mu.Lock()
			defer mu.Unlock()
			if !answered {
				silent = append(silent, row.Number)
			}
			for i, verdict := range e.verdicts {
				if verdict == object.Good {
					holders[q.IDs[i]] = append(holders[q.IDs[i]], row.Number)
				}
			}
		})
	}
	wg.Wait()
	return holders, silent
}
