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
	"minikv/internal/layout"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// reassignsMax is how many shards or groups change at once, so that they share entries of the log.
const reassignsMax = 64

// search is one run of the Locator.
type search struct {
	*Locator
	t         *topology
	presences map[uint32]Presence

	responded map[uint32]bool
	holders   map[uint32][]uint32 // by shard: the volumes that answer and hold any blob of it

	mu         sync.Mutex // guards what follows
	changed    int        // shards
	incomplete bool       // a repeated search may achieve more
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

// collectDigests finds out which volumes answer, and of which shards they hold blobs.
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

// mayBeMisplaced reports whether a shard may belong on other volumes.
func (s *search) mayBeMisplaced(row *metapb.ShardRow) bool {
	return slices.ContainsFunc(row.Members, func(v uint32) bool { return s.presences[v] >= Down }) ||
		slices.ContainsFunc(s.holders[row.Shard], func(v uint32) bool { return !slices.Contains(row.Members, v) })
}

func (s *search) answeringMembers(row *metapb.ShardRow) []uint32 {
	return slices.DeleteFunc(slices.Clone(row.Members), func(v uint32) bool { return !s.responded[v] })
}

// awaitsVolumes reports whether a volume that may still report has not answered.
func (s *search) awaitsVolumes() bool {
	return slices.ContainsFunc(s.t.Volumes, func(v *metapb.VolumeRow) bool {
		return v.State != meta.VolumeRemoved && !s.responded[v.Number] && s.presences[v.Number] != Retired
	})
}

// correctTable counts the living blobs of each shard on each volume, and gives the shards to the
// volumes that have most of them.
func (s *search) correctTable(ctx context.Context) error {
	const op = "repair.search"
	c := newCensus(s.t, s.presences, s.responded)
	w := &Walker{Metadata: s.Metadata, Volumes: s.Volumes, Clock: s.Clock, tally: c.tally, volumesToCheck: func(row *metapb.ShardRow) []uint32 {
		c.living[row.Shard] = true
		return s.holders[row.Shard]
	}}
	did, err := w.Walk(ctx, Scope{}, nil, func(Walked) error { return ctx.Err() })
	if err != nil {
		return err
	}
	if did.Unchecked > 0 {
		return errs.E(op, errs.Unavailable, "a volume has stopped answering")
	}
	if c.t, err = readTopology(ctx, s.Metadata); err != nil { // running moves may have ended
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

// clearRows clears the missing rows that would keep replicated shards from changing: the walk that
// ends the search writes them again. It cannot do so for a member that does not answer, so the plan
// of such a shard is dropped.
func (s *search) clearRows(ctx context.Context, t *topology, plans [][]reassignment) ([][]reassignment, error) {
	next := map[uint32][]uint32{}
	for _, steps := range plans {
		if r := steps[0]; !layout.IsSlot(r.shard) {
			next[r.shard] = r.members
		}
	}
	stays := map[uint32]bool{}
	for q := (&metapb.MissingQuery{Limit: clearMax}); len(next) > 0; {
		a, err := s.Metadata.Read(ctx, &metapb.Query{Q: &metapb.Query_Missing{Missing: q}})
		if err != nil {
			return nil, err
		}
		clear := &metapb.ClearMissing{}
		for _, row := range a.GetMissing().GetRows() {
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
		if q.After = a.GetMissing().GetNext(); q.After == nil {
			break
		}
	}
	return slices.DeleteFunc(plans, func(steps []reassignment) bool { return stays[steps[0].shard] }), nil
}

func (s *search) propose(ctx context.Context, c *metapb.Command) (*metapb.ShardRow, error) {
	r, err := upkeep.Propose(ctx, s.Metadata, "repair.search", c)
	return r.GetShard(), err
}

// carryOut makes the changes of one shard or group, in order. If Apply refuses one, the layout has
// changed since the plan.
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

// reassign changes the members of a shard with the commands of a move, but copies nothing (R6). It
// keeps the shard's entry in rows up to date.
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
	join := &metapb.JoinShard{Shard: r.shard, Epoch: row.Epoch, Joining: without(r.members, row.Members), Leaving: without(row.Members, r.members)}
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
	if errs.Is(err, errs.Unavailable) { // a write or a read has just added a missing row
		return cancel()
	}
	return err
}

func without(all, some []uint32) []uint32 {
	return slices.DeleteFunc(slices.Clone(all), func(v uint32) bool { return slices.Contains(some, v) })
}

// removeRetired removes the volumes whose disks were taken out of the store after the backup. Those
// that still have shards are declared lost, as the operator had done.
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

// findCopies asks the given volumes which of the blobs they have good, whatever the shard table
// says. It returns the holders of each blob, and the volumes that did not answer.
func findCopies(ctx context.Context, volumes Volumes, at []*metapb.VolumeRow, q object.Check) (holders map[object.BlobID][]uint32, silent []uint32) {
	holders = map[object.BlobID][]uint32{}
	var wg sync.WaitGroup
	var mu sync.Mutex // guards the results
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
