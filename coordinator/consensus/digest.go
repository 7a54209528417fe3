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
	"minikv/internal/throttle"
)

// Digest is a hash of the state machine's rows after the entry at Index. All replicas must have the
// same Hash for the same Index.
type Digest struct {
	Index uint64
	Hash  [32]byte
}

const (
	digestsKept = 4
	// digestShare limits hashing to 1/digestShare of one processor's time.
	digestShare = 10
	// digestPauseMax bounds a single pause. The pause is proportional to the time spent hashing, which
	// includes any time for which the process was suspended.
	digestPauseMax = time.Second
)

// digests computes and keeps the digests of the state after the entries that meta.Compared selects.
// It computes one digest at a time, in the background.
type digests struct {
	log     *zap.Logger
	enabled bool // set if there may be other coordinators to compare with

	mu     sync.Mutex // guards the fields below
	newest []Digest   // newest first
	cancel context.CancelFunc
	// done is closed when the running computation ends. It is nil if none is running.
	done chan struct{}
}

// begin starts to compute the digest of db's current state, unless the previous computation is
// still running.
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

// digestThrottle returns a function that sleeps in proportion to the time since its previous call,
// to limit hashing to the share that digestShare allows.
func digestThrottle(ctx context.Context) func() error {
	began := time.Now()
	return func() error {
		err := throttle.Sleep(ctx, min((digestShare-1)*time.Since(began), digestPauseMax))
		began = time.Now()
		return err
	}
}

// reset cancels the running computation, waits for it, and drops all digests. It must be called
// before the database is closed.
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
