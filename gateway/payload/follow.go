package payload

import (
	"context"
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Bounds of following shards.
const (
	followsMax = 4 // writes that bring blobs to where their shards have moved; each holds one blob
	// followWait is for replicas that can't be reached: a move to a volume that is down is given up
	// after 30 s by default.
	followWait  = 45 * time.Second
	followPause = 250 * time.Millisecond
)

// follower brings the blobs of a write to where their shards have moved between the prepare and the
// decision, when the body has left the memory.
type follower struct {
	w            *Write
	stale        staleRetries
	failingSince time.Time // of the first failure in a row; zero: none
}

// follow brings blobs to the replicas that a table names. nil says as well that there is a newer
// table to begin anew with.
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

// staleRetries says how long to go on when replicas call a shard's epoch stale: as long as there
// are newer ones, and a few times more.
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

// follow brings blobs to the replicas of a table, one after the other; it gives the one that
// failed.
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

// followOne prepares a blob on the replicas that its shard has now. The bytes come from a replica
// that has them, verified.
func (w *Write) followOne(ctx context.Context, t table, a *attempt) error {
	row := t.shard(a.id)
	has := func(v uint32) bool { return contains(a.confirmed, v) }
	w.mu.Lock()
	done := t.hasQuorum(row, has)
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
		had := has(number)
		w.mu.Unlock()
		if had {
			continue
		}
		if err := w.copyToVolume(ctx, a, row.Epoch, number, buf); err != nil {
			worst = err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !t.hasQuorum(row, has) {
		return worst
	}
	return nil
}

// reread reads a blob from the first volume that can give all of it.
func (w *Write) reread(ctx context.Context, id object.BlobID, size int, from []uint32) (_ []byte, err error) {
	for _, number := range from {
		buf := make([]byte, size) // a volume that hangs keeps it
		ctx, cancel := context.WithTimeout(ctx, w.s.opt.VolumeTimeout)
		_, err = callOrAbandon(ctx, func() error { return w.s.readFrom(ctx, number, readOp{id: id, n: size}, buf) })
		cancel()
		if err == nil {
			return buf, nil
		}
	}
	return nil, err
}

// copyToVolume prepares a blob on one volume and books its confirmation.
func (w *Write) copyToVolume(ctx context.Context, a *attempt, epoch uint64, number uint32, data []byte) error {
	v, ok := w.s.placement.Volume(number)
	if !ok {
		return errs.E("", errs.Unavailable, "volume %d is not reachable", number)
	}
	ctx, cancel := context.WithTimeout(ctx, w.s.opt.VolumeTimeout)
	_, err := callOrAbandon(ctx, func() error { return a.prepareOn(ctx, v, number, epoch, [][]byte{data}) })
	cancel()
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case err == nil:
		a.confirmed = append(a.confirmed, number)
		a.hint(number)
	case !errs.Is(err, errs.StaleShardEpoch) && !errs.Is(err, errs.StaleEpoch):
		a.doubtful = append(a.doubtful, number)
	}
	return err
}
