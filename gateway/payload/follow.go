package payload

import (
	"context"
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// Limits for copying the blobs of an undecided write after their shards have moved.
const (
	// followsMax is the number of writes that may copy blobs concurrently. Each holds one blob in
	// memory.
	followsMax = 4
	// followWait is how long a write retries replicas that are unreachable. It is longer than the 30 s
	// after which, by default, a move to a volume that is down is canceled.
	followWait  = 45 * time.Second
	followPause = 250 * time.Millisecond
)

// follower handles shards that move between the prepare and the decision of a write. The body is no
// longer in memory by then, so the follower copies the blobs from the old volumes to the new ones.
type follower struct {
	w            *Write
	stale        staleRetries
	failingSince time.Time // time of the first consecutive failure; zero after a success
}

// follow copies the moved blobs to the replicas that t names. A nil result means that the caller
// should check the write against the current table again: either the copies succeeded, or the
// failure is worth a retry and the layout was refreshed.
func (f *follower) follow(ctx context.Context, t table, moved []*attempt) error {
	a, err := f.w.follow(ctx, t, moved)
	switch {
	case err == nil:
		f.failingSince = time.Time{}
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case errs.Is(err, errs.StorageFull):
		return err
	case errs.Is(err, errs.StaleShardEpoch):
		if !f.stale.shouldRetry(t.shard(a.id)) {
			return errs.WrapKind("", errs.Unavailable, err)
		}
	case f.failingSince.IsZero():
		f.failingSince = time.Now()
	case time.Since(f.failingSince) > followWait:
		return errs.WrapKind("", errs.Unavailable, err)
	}
	if !f.failingSince.IsZero() {
		pause := time.NewTimer(followPause)
		defer pause.Stop()
		select {
		case <-pause.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if err := f.w.s.placement.RefreshLayout(ctx); err != nil {
		return errs.WrapKind("", errs.Unavailable, err)
	}
	return nil
}

// staleRetries limits the retries after volumes have refused a shard epoch as stale. It allows
// staleTriesMax retries for each epoch, so retries continue while the layout has newer epochs.
type staleRetries struct {
	epoch uint64
	tries int
}

func (c *staleRetries) shouldRetry(row *metapb.ShardRow) bool {
	if row.Epoch != c.epoch {
		*c = staleRetries{epoch: row.Epoch}
	}
	c.tries++
	return c.tries <= staleTriesMax
}

// follow copies the moved blobs, one at a time, to the replicas that t names. On failure, it also
// returns the attempt that failed.
func (w *Write) follow(ctx context.Context, t table, moved []*attempt) (*attempt, error) {
	select {
	case w.s.follows <- struct{}{}:
		defer func() { <-w.s.follows }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	for _, a := range moved {
		if err := w.followOne(ctx, t, a); err != nil {
			return a, err
		}
	}
	return nil, nil
}

// followOne reads a blob, verified, from a volume that has it, and prepares it on the current
// replicas of its shard.
func (w *Write) followOne(ctx context.Context, t table, a *attempt) error {
	row := t.shard(a.id)
	w.mu.Lock()
	done := a.isSafeIn(t)
	from := readers(append([]uint32(nil), a.confirmed...), row)
	w.mu.Unlock()
	if done {
		return nil
	}
	size := a.storedLen()
	grant := w.s.reads.forceAcquire(int64(size))
	defer grant.release()
	buf, err := w.reread(ctx, a.id, size, from)
	if err != nil {
		return err
	}
	worst := errs.E("", errs.Unavailable, "too few replicas of shard %d are reachable", row.Shard)
	for _, number := range writers(nil, row) {
		w.mu.Lock()
		had := a.hasConfirmed(number)
		hasMajority := t.hasMajority(row, a.hasConfirmed)
		w.mu.Unlock()
		if had {
			continue
		}
		patience := w.s.opt.VolumeTimeout
		if hasMajority {
			patience = min(patience, layout.ZoneSilence)
		}
		if err := w.copyToVolume(ctx, a, row.Epoch, number, buf, patience); err != nil {
			worst = err
			w.excuseAfter(ctx, t, number, err)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !a.isSafeIn(t) {
		return worst
	}
	return nil
}

// excuseAfter excuses a volume to which a copy has failed with err, if that is the volume's fault.
// A lack of space excuses only a volume that takes no shards.
func (w *Write) excuseAfter(ctx context.Context, t table, volume uint32, err error) {
	if w.relocates || ctx.Err() != nil || isStale(err) {
		return
	}
	if row := layout.Volume(t.l, volume); lacksSpace(err) && row != nil && layout.TakesShards(row) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.excuse(volume)
}

// isStale reports whether a volume has refused a blob because the gateway's layout is outdated.
func isStale(err error) bool {
	return errs.Is(err, errs.StaleShardEpoch) || errs.Is(err, errs.StaleEpoch)
}

// reread reads a whole blob from the first of the volumes that can serve it.
func (w *Write) reread(ctx context.Context, id object.BlobID, size int, from []uint32) (_ []byte, err error) {
	for _, number := range from {
		buf := make([]byte, size) // a new buffer each time, because a hung volume keeps it
		ctx, cancel := context.WithTimeout(ctx, w.s.opt.VolumeTimeout)
		_, err = callOrAbandon(ctx, func() error { return w.s.readFrom(ctx, number, readOp{id: id, n: size}, buf) })
		cancel()
		if err == nil {
			return buf, nil
		}
	}
	return nil, err
}

// copyToVolume prepares a blob on one volume, and records the result in the attempt.
func (w *Write) copyToVolume(ctx context.Context, a *attempt, epoch uint64, number uint32, data []byte, patience time.Duration) error {
	v, ok := w.s.placement.Volume(number)
	if !ok {
		return errs.E("", errs.Unavailable, "volume %d is not reachable", number)
	}
	ctx, end := whileProgressing(ctx, v, patience)
	_, err := callOrAbandon(ctx, func() error { return a.prepareOn(ctx, v, number, epoch, [][]byte{data}) })
	err = end(err)
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case err == nil:
		a.confirmed = append(a.confirmed, number)
		a.hint(number)
	case !isStale(err):
		a.doubtful = append(a.doubtful, number)
	}
	return err
}
