package payload

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"minikv/internal/digest"
	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/telemetry/tracing"
	"minikv/proto/metapb"
)

// individualWritesMax is the number of blobs of a WriteMany that are written concurrently when each
// needs its own calls to volumes.
const individualWritesMax = 64

// BatchVolume is a Volume that can prepare many blobs of at most 64 KiB in one call. After an
// error, any of the blobs may or may not be stored.
type BatchVolume interface {
	PrepareMany(ctx context.Context, ids []object.BlobID, epochs []object.Epochs, data [][]byte) (durable bool, err error)
}

// SmallMax returns the size of the largest body that Small accepts. Even when encrypted, such a
// body is a single blob of at most 64 KiB.
func (s *Store) SmallMax() int {
	t, err := tableOf(s.placement.Layout())
	if err != nil {
		return 0
	}
	return int(object.SealableLen(uint64(min(t.pool.BlobSize, chunkSmall))))
}

// Small is like Write for a body of at most SmallMax bytes that is already in memory. The Write may
// retain body, so the caller must not modify it. The body is inline until WriteMany stores it on
// volumes. Only the Digests and Key fields of opt are used.
func (s *Store) Small(body []byte, opt WriteOptions) (*Write, error) {
	w := &Write{s: s, size: uint64(len(body)), inline: body}
	h := digest.NewHasher(opt.Digests)
	h.Write(body)
	w.Sums = h.Sums()
	h.Release()
	if opt.Key == nil || len(body) == 0 {
		return w, nil
	}
	var err error
	if w.cipherParams, w.cipher, err = opt.Key.New(); err != nil {
		return nil, errs.Wrap("payload.Small", err)
	}
	w.inline = make([]byte, object.SealedLen(w.size))
	copy(w.inline, body)
	w.cipher.Seal(w.inline, 0, 0)
	return w, nil
}

// Stored is like Small for the data of an inline object from the metadata. Encrypted data is used
// as it is, so no key is needed. Stored returns errs.Corrupt if the data fails its checksum.
func (s *Store) Stored(row *metapb.InlineRow) (*Write, error) {
	w := &Write{s: s, inline: object.InlineBytes(row), cipherParams: row.GetCipher(), relocates: true}
	if len(w.inline) == 0 || crc32c.Checksum(w.inline) != row.Crc {
		return nil, errs.E("payload.Stored", errs.Corrupt, "the inline bytes are damaged")
	}
	w.size = uint64(len(w.inline))
	if w.cipherParams != nil {
		w.size = object.SealableLen(w.size)
	}
	return w, nil
}

// volumeCall holds the blobs of a WriteMany that are sent to one volume.
type volumeCall struct {
	attempts []*attempt
	lanes    []*lane // lanes[i] belongs to the write of attempts[i]
	call     *replicaCall
	done     chan struct{}
}

// WriteMany prepares each body from Small or Stored on a write quorum (P1), as a run of one blob,
// with one call to each volume. A blob that does not reach a quorum that way is retried
// individually, as in Write. WriteMany returns the same errors as Write, and aborts all the writes
// if one fails.
func (s *Store) WriteMany(ctx context.Context, writes []*Write) error {
	const op = "payload.WriteMany"
	if len(writes) == 0 {
		return nil
	}
	t, err := tableOf(s.placement.Layout())
	if err != nil {
		return errs.Wrap(op, err)
	}
	first := writes[0]
	first.ctx, first.cancel = context.WithCancel(outlive(ctx)) // for all writes; canceled only if they fail
	attempts, calls := make([]*attempt, 0, len(writes)), map[uint32]*volumeCall{}
	for _, w := range writes {
		a, err := w.firstAttempt(first.ctx, t)
		if err != nil {
			return errs.Wrap(op, err) // nothing has been sent, so there is nothing to abort
		}
		attempts = append(attempts, a)
		for _, l := range a.lanes {
			c := calls[l.number]
			if c == nil {
				c = &volumeCall{done: make(chan struct{})}
				calls[l.number] = c
			}
			c.attempts, c.lanes = append(c.attempts, a), append(c.lanes, l)
		}
	}
	for number, c := range calls {
		s.startVolumeCall(first.ctx, number, c)
	}
	if err := settleMany(ctx, attempts); err != nil {
		first.cancel()
		for _, w := range writes {
			w.Abort()
		}
		return errs.Wrap(op, err)
	}
	s.awaitStragglersMany(ctx, calls, first.relocates)
	return nil
}

// startVolumeCall sends the blobs of c to their volume in the background.
func (s *Store) startVolumeCall(ctx context.Context, volume uint32, c *volumeCall) {
	bytes := 0
	for _, a := range c.attempts {
		bytes += a.b.stored
	}
	ctx, c.call = newReplicaCall(ctx, volume, bytes)
	for _, a := range c.attempts {
		a.w.mu.Lock()
		a.shared = append(a.shared, c.call)
		a.w.mu.Unlock()
	}
	s.wg.Go(func() {
		defer close(c.done)
		s.late.end(c.call, s.prepareMany(ctx, c))
	})
}

// firstAttempt turns an inline body into a blob, and chooses the blob's id and thus its shard.
func (w *Write) firstAttempt(ctx context.Context, t table) (*attempt, error) {
	w.t = t
	w.base = w.s.bases.next(poolNumber)
	w.epoch = t.epoch()
	w.blobBytes = int(t.pool.BlobSize)
	if w.cipherParams != nil {
		w.blobBytes = int(object.SealableLen(uint64(w.blobBytes)))
	}
	w.ctx = ctx
	b := &blob{size: int(w.size), stored: len(w.inline), refs: 1}
	b.w, b.data = w, append(b.oneData[:0], w.inline)
	w.inline = nil
	return w.choose(t, b)
}

// prepareMany sends the blobs of c to their volume, and reports the result to each attempt. It
// returns whether a single call has stored them all.
func (s *Store) prepareMany(ctx context.Context, c *volumeCall) bool {
	first, l := c.attempts[0], c.lanes[0]
	v, ok := l.volume.(BatchVolume)
	if !ok {
		var wg sync.WaitGroup
		slots := make(chan struct{}, individualWritesMax)
		for i, a := range c.attempts {
			slots <- struct{}{}
			wg.Go(func() { a.prepare(ctx, c.lanes[i], nil, a.b.data); <-slots })
		}
		wg.Wait()
		return false
	}
	n, bytes := len(c.attempts), 0
	ids := make([]object.BlobID, n)
	epochs := make([]object.Epochs, n)
	data := make([][]byte, n)
	for i, a := range c.attempts {
		ids[i] = a.id
		epochs[i] = object.Epochs{Cluster: a.epoch, Shard: a.row.Epoch}
		data[i] = a.b.data[0]
		bytes += len(data[i])
	}
	callCtx, end := whileProgressing(ctx, l.volume, s.opt.VolumeTimeout)
	callCtx, span := tracing.StartBlob(callCtx, "blob.write", first.id, l.number, bytes)
	_, err := callOrAbandon(callCtx, func() error {
		durable, err := v.PrepareMany(callCtx, ids, epochs, data)
		if err == nil && first.t.durable && !durable && !s.opt.Unsynced {
			err = errs.E("payload.place", errs.Unavailable, "volume %d did not sync", l.number)
		}
		return err
	})
	err = end(err)
	span.Int("minikv.blobs", int64(n)).End(err)
	err = s.recordCall(ctx, l.number, first.id, err)
	for i, a := range c.attempts {
		if err != nil { // the volume may have stored this blob even though the call failed
			a.w.mu.Lock()
			a.doubtful = append(a.doubtful, l.number)
			a.w.mu.Unlock()
		}
		a.finish(c.lanes[i], err)
	}
	return err == nil
}

// settleMany waits until each attempt has reached a quorum or failed. It retries the failed blobs
// individually, under new ids.
func settleMany(ctx context.Context, attempts []*attempt) error {
	retries, retryCtx := errgroup.WithContext(ctx)
	retries.SetLimit(individualWritesMax)
	for _, a := range attempts {
		select {
		case err := <-a.verdict:
			if err == nil {
				continue
			}
		case <-retryCtx.Done():
			if err := retries.Wait(); err != nil {
				return err
			}
			return ctx.Err()
		}
		a.abandon()
		retries.Go(func() error {
			_, err := a.w.settle(retryCtx, a.b, a)
			if err == nil {
				a.w.awaitStragglers(retryCtx)
			}
			return err
		})
	}
	return retries.Wait()
}

// awaitStragglersMany is Write.awaitStragglers for the calls of a WriteMany. No client waits for
// data that relocates, so that also waits for the volumes that are usually late.
func (s *Store) awaitStragglersMany(ctx context.Context, calls map[uint32]*volumeCall, relocates bool) {
	for _, c := range calls {
		s.late.add(c.call)
	}
	began := time.Now()
	for number, c := range calls {
		wait := s.waitFor(number, c.holdsUpMove(number))
		if relocates && !s.suspected(number) {
			wait = max(wait, s.stragglers)
		}
		if wait == 0 {
			continue
		}
		select {
		case <-c.done:
		case <-ctx.Done():
			return
		case <-time.After(wait - time.Since(began)):
		}
		if s.late.isRunning(c.call) {
			s.awaitedInVain(number)
		}
	}
}

// holdsUpMove is attempt.holdsUpMove for any blob of the call.
func (c *volumeCall) holdsUpMove(volume uint32) bool {
	return slices.ContainsFunc(c.attempts, func(a *attempt) bool {
		a.w.mu.Lock()
		defer a.w.mu.Unlock()
		return a.holdsUpMove(volume)
	})
}
