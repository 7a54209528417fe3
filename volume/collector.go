package volume

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
)

// pageBlobs is the number of blobs whose runs are looked up in one request, which costs one
// metadata read on the leader.
const pageBlobs = 1024

// Collected counts the work of the garbage collector.
type Collected struct {
	Asked     int64 // blobs whose run was looked up on the leader
	Dropped   int64 // blobs deleted because no run references them
	Relearned int64 // blobs marked as committed after their commit hint was lost
}

// InDoubt counts the prepared blobs of which this volume does not know whether they were published:
// blobs of running writes, blobs whose commit hint was lost, and orphans. Each round of the garbage
// collector resolves the old ones and counts the rest.
type InDoubt struct {
	Blobs  int64
	Oldest uint64    // lowest epoch of these blobs, or 0 if there are none
	At     time.Time // time of the count; zero if there was none since Open
}

func (d *InDoubt) add(epoch uint64) {
	if d.Blobs == 0 || epoch < d.Oldest {
		d.Oldest = epoch
	}
	d.Blobs++
}

// InDoubt returns the unresolved blobs that the garbage collector counted in its last round.
func (s *Server) InDoubt() InDoubt {
	if d := s.inDoubt.Load(); d != nil {
		return *d
	}
	return InDoubt{}
}

type totals struct{ asked, dropped, relearned atomic.Int64 }

// Collected returns the garbage collector's totals since the volume was opened.
func (s *Server) Collected() Collected {
	return Collected{s.totals.asked.Load(), s.totals.dropped.Load(), s.totals.relearned.Load()}
}

// collect runs a round of garbage collection every Config.CollectEvery until ctx is canceled.
func (s *Server) collect(ctx context.Context, runs Runs, stopped chan<- struct{}) {
	defer close(stopped)
	t := time.NewTimer(s.cfg.CollectEvery)
	defer t.Stop()
	failing := false
	schedule := sweepSchedule{usedAt: time.Now()}
	pages := func(horizon uint64) int { return schedule.pagesDue(s.Load(), horizon, time.Now()) }
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
		_, err := s.collectRound(ctx, runs, pages)
		if fails := err != nil && ctx.Err() == nil; fails != failing {
			failing = fails
			if logf := s.cfg.Store.Logf; logf != nil && fails {
				logf("garbage collection is postponed: %v", err)
			}
		}
		t.Reset(s.cfg.CollectEvery)
	}
}

// Collect runs one round of garbage collection. It asks the leader about every uncommitted blob
// that is below the horizon or at least Config.RelearnAfter epochs old, and about one page of
// committed blobs.
func (s *Server) Collect(ctx context.Context, runs Runs) (done Collected, err error) {
	return s.collectRound(ctx, runs, func(uint64) int { return 1 })
}

// collectRound is like Collect, and calls pages for the number of pages of committed blobs.
func (s *Server) collectRound(ctx context.Context, runs Runs, pages func(horizon uint64) int) (done Collected, err error) {
	const op = "volume.Collect"
	_, horizon, err := runs.RunStates(ctx, nil)
	if err != nil {
		return done, errs.Wrap(op, err)
	}
	s.SetHorizon(horizon)
	if done, err = s.sweepPages(ctx, runs, horizon, pages(horizon)); err != nil {
		return done, errs.Wrap(op, err)
	}
	below := max(horizon, s.NewestEpoch()+1-min(s.cfg.RelearnAfter, s.NewestEpoch()+1))
	var after object.BlobID
	doubt := InDoubt{At: time.Now()}
	for {
		page, err := s.TallyPrepared(after, pageBlobs, below, doubt.add)
		if err != nil {
			return done, errs.Wrap(op, err)
		}
		if len(page) > 0 {
			after = page[len(page)-1].ID
			some, err := s.resolve(ctx, runs, page, &doubt)
			done.add(some)
			if err != nil {
				return done, errs.Wrap(op, err)
			}
		}
		if len(page) < pageBlobs {
			s.inDoubt.Store(&doubt)
			return done, nil
		}
	}
}

func (c *Collected) add(more Collected) {
	c.Asked += more.Asked
	c.Dropped += more.Dropped
	c.Relearned += more.Relearned
}

// sweepPages calls sweepCommitted for several pages, but not beyond the last blob.
func (s *Server) sweepPages(ctx context.Context, runs Runs, horizon uint64, pages int) (done Collected, err error) {
	s.sweepMu.Lock()
	defer s.sweepMu.Unlock()
	for range pages {
		some, err := s.sweepCommitted(ctx, runs, horizon)
		done.add(some)
		if err != nil || s.sweepCursor == (object.BlobID{}) {
			return done, err
		}
	}
	return done, nil
}

// sweepCommitted takes the next page of all blobs, and checks those that are committed and below
// the horizon with the leader. If a prepare and its commit hint arrive after the run was deleted,
// they leave a committed blob that nothing else would ever delete. The caller must hold sweepMu.
func (s *Server) sweepCommitted(ctx context.Context, runs Runs, horizon uint64) (done Collected, err error) {
	page, err := s.List(s.sweepCursor, pageBlobs)
	if err != nil {
		return done, err
	}
	var next object.BlobID // an empty page starts the sweep again
	if len(page) > 0 {
		next = page[len(page)-1].ID
	}
	page = slices.DeleteFunc(page, func(b object.BlobInfo) bool {
		return b.State != object.BlobCommitted || b.Epochs.Cluster >= horizon
	})
	if len(page) > 0 {
		done, err = s.resolve(ctx, runs, page, &InDoubt{})
	}
	if err == nil {
		s.sweepCursor = next
	}
	return done, err
}

// resolve asks the leader about the runs of a page of blobs, commits the published blobs and
// deletes the orphans. It counts the remaining blobs in left.
func (s *Server) resolve(ctx context.Context, runs Runs, page []object.BlobInfo, left *InDoubt) (done Collected, err error) {
	bases := basesOf(page)
	states, horizon, err := runs.RunStates(ctx, bases)
	if err != nil {
		return done, err
	}
	if len(states) != len(bases) {
		return done, errs.E("", errs.Other, "%d answers to %d questions", len(states), len(bases))
	}
	commit, drop := decide(page, bases, states, horizon)
	s.SetHorizon(horizon) // set first, so that no prepare can bring a deleted blob back
	if err := s.Commit(ctx, commit...); err != nil && !errs.Is(err, errs.BlobMissing) && !errs.Is(err, errs.Aborted) {
		return done, err
	}
	if err := s.Delete(ctx, drop...); err != nil {
		return done, err
	}
	c, d := commit, drop // both lists are in the order of page
	for _, b := range page {
		switch {
		case len(c) > 0 && c[0] == b.ID:
			c = c[1:]
		case len(d) > 0 && d[0] == b.ID:
			d = d[1:]
		default:
			left.add(b.Epochs.Cluster)
		}
	}
	done = Collected{int64(len(page)), int64(len(drop)), int64(len(commit))}
	s.totals.asked.Add(done.Asked)
	s.totals.dropped.Add(done.Dropped)
	s.totals.relearned.Add(done.Relearned)
	return done, nil
}

// basesOf returns the distinct runs of the given blobs, sorted.
func basesOf(page []object.BlobInfo) []object.RunBase {
	bases := make([]object.RunBase, len(page))
	for i := range page {
		bases[i] = page[i].ID.Run()
	}
	slices.SortFunc(bases, compareBases)
	return slices.Compact(bases)
}

func compareBases(a, b object.RunBase) int { return slices.Compare(a[:], b[:]) }

// decide returns the uncommitted blobs that were published, and the blobs below the horizon that no
// run references. states[i] is the state of the run bases[i], and bases must be sorted.
func decide(page []object.BlobInfo, bases []object.RunBase, states []object.RunState, horizon uint64) (commit, drop []object.BlobID) {
	for _, b := range page {
		i, found := slices.BinarySearchFunc(bases, b.ID.Run(), compareBases)
		if !found {
			continue
		}
		switch life := states[i].Of(b.ID); {
		case life == object.RunAlive && b.State != object.BlobCommitted:
			commit = append(commit, b.ID)
		case life == object.RunNone && b.Epochs.Cluster < horizon:
			drop = append(drop, b.ID)
		}
	}
	return commit, drop
}
