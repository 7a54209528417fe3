package consensus

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/kv"
	"minikv/coordinator/meta"
	"minikv/internal/pace"
)

// Digest stands for the state machine's rows as they were after an entry. Replicas have the same
// one of the same entry.
type Digest struct {
	Index uint64
	Hash  [32]byte
}

const (
	digestsKept = 4
	// digestShare of one processor's time goes into a digest at most; a million objects take 0.8 s
	// of it.
	digestShare    = 10
	digestPauseMax = time.Second // at once; a process may have stood still
)

// digests are made in the background, one at a time, of the entries that meta.Compared names.
type digests struct {
	log     *zap.Logger
	enabled bool // there may be other coordinators to compare with

	mu     sync.Mutex // guards what follows
	newest []Digest   // last comes first
	cancel context.CancelFunc
	done   chan struct{} // closed when the running one has ended; nil: none runs
}

// begin makes the digest of db as it is, unless the one before still takes its time.
func (d *digests) begin(db *kv.DB, index uint64) {
	if !d.enabled {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.done != nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	d.cancel, d.done = cancel, done
	s := db.Snapshot()
	go func() {
		defer close(done)
		defer cancel()
		h, err := meta.HashOf(s, digestThrottle(ctx))
		err = cmp.Or(err, s.Close())
		if err != nil && ctx.Err() == nil {
			d.log.Warn("cannot read the metadata to compare coordinators", zap.Uint64("index", index), zap.Error(err))
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		d.done = nil
		if err == nil {
			d.newest = append([]Digest{{index, h}}, d.newest[:min(len(d.newest), digestsKept-1)]...)
		}
	}()
}

// digestThrottle rests for the greater part of the time.
func digestThrottle(ctx context.Context) func() error {
	began := time.Now()
	return func() error {
		err := pace.Sleep(ctx, min((digestShare-1)*time.Since(began), digestPauseMax))
		began = time.Now()
		return err
	}
}

// reset ends what reads the state, which is about to be closed, and drops what was said of it.
func (d *digests) reset() {
	d.mu.Lock()
	done := d.done
	if done != nil {
		d.cancel()
	}
	d.mu.Unlock()
	if done != nil {
		<-done
	}
	d.mu.Lock()
	d.newest = nil
	d.mu.Unlock()
}

func (d *digests) all() []Digest {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.newest)
}
