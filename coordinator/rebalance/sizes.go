package rebalance

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/meta"
	"minikv/internal/layout"
	"minikv/proto/metapb"
)

const (
	measureEvery   = time.Hour // also if the volumes report no change: deletions do not shrink segments
	measureTimeout = 90 * time.Second
	changeDivisor  = 32 // the volumes have changed if their bytes or blobs differ by this part
)

// measurement is the size of each shard. Volumes read their whole index for it, so it is repeated
// only when they have changed.
type measurement struct {
	sizes  []int64          // nil: not measured
	pieces map[uint32]int64 // see facts
	at     time.Duration
	total  usage         // of the volumes at that time; zero if a volume did not answer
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

// canMove reports whether some volume lacks some shard. If none does, sizes decide nothing.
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

// measureIfDue measures the shards if the last measurement is at least minAge old and outdated. The
// caller that gets a function must call it. The channel is closed when the sizes are current.
func (m *Mover) measureIfDue(l *metapb.Layout, minAge time.Duration) (run func(context.Context), done <-chan struct{}) {
	total, now := m.usageOf(l), m.cfg.Clock.Elapsed()
	m.mu.Lock()
	defer m.mu.Unlock()
	s := &m.measured
	if s.done != nil {
		return nil, s.done
	}
	finished := make(chan struct{})
	if age := now - s.at; m.cfg.Digests == nil || s.sizes != nil && age < measureEvery && (age < minAge || s.total.near(total)) {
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

// measureShards takes the size of a shard from its largest member. Shards of which no member
// answered get the mean of the others. all is false if a volume that is up did not answer.
func (m *Mover) measureShards(ctx context.Context, l *metapb.Layout) (sizes []int64, pieces map[uint32]int64, all bool) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	sizes, pieces, all = slices.Repeat([]int64{-1}, len(l.Shards)), map[uint32]int64{}, true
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
			for _, d := range digests[len(sizes):] { // all slots of a group are of one size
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
