package rebalance

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/meta"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

const (
	// measureEvery is the age at which a measurement is repeated even if the volumes report no change,
	// because deletions do not shrink segments.
	measureEvery   = time.Hour
	measureTimeout = 90 * time.Second
	// The volumes count as changed if their total bytes or blobs differ by more than 1/changeDivisor.
	changeDivisor = 32
)

// measurement holds the measured size of each shard. Volumes must read their whole index for it, so
// it is repeated only when their contents have changed, or after measureEvery.
type measurement struct {
	sizes  []int64          // nil before the first measurement
	pieces map[uint32]int64 // see facts.pieces
	at     time.Duration
	total  usage         // the usage of all volumes at that time; zero if one did not respond
	done   chan struct{} // not nil while a measurement runs; closed at its end
}

type usage struct{ bytes, blobs uint64 }

func (u usage) near(w usage) bool {
	near := func(a, b uint64) bool { return max(a, b)-min(a, b) <= a/changeDivisor }
	return near(u.bytes, w.bytes) && near(u.blobs, w.blobs)
}

func (m *Mover) usageOf(l *metapb.Layout) (u usage) {
	for _, row := range l.Volumes {
		r, _ := m.cfg.Report(row)
		u.bytes, u.blobs = u.bytes+r.GetUsed(), u.blobs+r.GetBlobs()
	}
	return u
}

// canMove reports whether any shard could move: the store has an erasure-coded pool, a shard has
// fewer members than there are volumes in the state VolumeIn, or a volume is draining or out.
// Otherwise there is no need to measure the shards.
func canMove(l *metapb.Layout) bool {
	in := 0
	for _, row := range l.Volumes {
		if row.State == meta.VolumeIn {
			in++
		}
	}
	return len(l.Slots) > 0 || slices.ContainsFunc(l.Shards, func(row *metapb.ShardRow) bool { return len(row.Members) < in }) ||
		slices.ContainsFunc(l.Volumes, func(row *metapb.VolumeRow) bool {
			return row.State == meta.VolumeDraining || row.State == meta.VolumeOut
		})
}

// measureIfDue returns a function that measures the shard sizes, if the last measurement is
// outdated and at least minAge old. The caller must call run unless it is nil. The channel done is
// closed when the sizes are current.
func (m *Mover) measureIfDue(l *metapb.Layout, minAge time.Duration) (run func(context.Context), done <-chan struct{}) {
	total, now := m.usageOf(l), m.cfg.Clock.Elapsed()
	m.mu.Lock()
	defer m.mu.Unlock()
	s := &m.measured
	if s.done != nil {
		return nil, s.done
	}
	finished := make(chan struct{})
	age := now - s.at
	recent := s.sizes != nil && age < measureEvery
	current := recent && (age < minAge || s.total.near(total))
	if m.cfg.Digests == nil || current {
		close(finished)
		return nil, finished
	}
	s.done = finished
	return func(ctx context.Context) {
		defer close(finished)
		sizes, pieces, all := m.measureShards(ctx, l)
		if !all {
			total = usage{}
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		s.done = nil
		if ctx.Err() == nil {
			*s = measurement{sizes: sizes, pieces: pieces, at: m.cfg.Clock.Elapsed(), total: total}
		}
	}, finished
}

// measureShards returns the size of each shard on its largest member. A replicated shard none of
// whose members responded gets the mean of the other shards. all is false if a volume that is up
// did not respond.
func (m *Mover) measureShards(ctx context.Context, l *metapb.Layout) (sizes []int64, pieces map[uint32]int64, all bool) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	sizes = slices.Repeat([]int64{-1}, len(l.Shards)) // -1 until a member responds
	pieces = map[uint32]int64{}
	all = true
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, row := range l.Volumes {
		if row.State == meta.VolumeRemoved || !m.cfg.Up(row.Number) {
			continue
		}
		wg.Go(func() {
			digests, err := m.cfg.Digests(ctx, row, uint32(len(sizes)))
			mu.Lock()
			defer mu.Unlock()
			if err != nil || len(digests) < len(sizes) {
				m.cfg.Log.Debug("cannot measure the shards of a volume", zap.Uint32("volume", row.Number), zap.Error(err))
				all = false
				return
			}
			for _, d := range digests[len(sizes):] { // All slots of a group have the same size.
				if slices.Contains(layout.Shard(l, d.Shard).GetMembers(), row.Number) {
					group := layout.GroupOf(d.Shard)
					pieces[group] = max(pieces[group], int64(min(d.Bytes, 1<<46)))
				}
			}
			for i, d := range digests[:len(sizes)] {
				if slices.Contains(l.Shards[i].Members, row.Number) {
					sizes[i] = max(sizes[i], int64(min(d.Bytes, 1<<46)))
				}
			}
		})
	}
	wg.Wait()
	var sum, known int64
	for _, n := range sizes {
		if n >= 0 {
			sum, known = sum+n, known+1
		}
	}
	for i, n := range sizes {
		if n < 0 {
			sizes[i] = sum / max(known, 1)
		}
	}
	return sizes, pieces, all
}
