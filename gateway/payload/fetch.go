package payload

import (
	"context"
	"slices"
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/telemetry/tracing"
	"minikv/proto/metapb"
)

// fetch performs the read p, with verification. It takes ownership of c, and returns the chunk that
// the caller owns afterward, even with an error. That chunk holds the data and may differ from c.
//
// fetch tries every replica. If all fail, the shard table may be stale, so it refreshes the table
// and tries again, for as long as the shard keeps moving. It returns errs.Unavailable if a replica
// did not respond. If all responded, it returns errs.Corrupt if at least one has a damaged copy,
// and errs.BlobMissing if none has the blob.
func (s *Store) fetch(ctx context.Context, p readOp, c *chunk) (*chunk, error) {
	if p.frames != nil {
		return c, s.fetchFrames(ctx, p.frames, c.buf[:p.wanted])
	}
	named := p.id
	for p.id = blobIn(s.successors.get(named.Run()), named, p.blob); ; {
		var err error
		if c, err = s.fetchBlob(ctx, p, c); err == nil || ctx.Err() != nil || s.opt.Successor == nil {
			return c, err
		}
		// A conversion may have replaced the run, or a restore may have brought it back.
		failed, successor := p.id, s.opt.Successor(ctx, named.Run())
		if p.id = blobIn(successor, named, p.blob); p.id == failed {
			return c, err
		}
		s.successors.set(named.Run(), successor)
	}
}

// fetchBlob is fetch for one blob, whether or not its run has been replaced.
func (s *Store) fetchBlob(ctx context.Context, p readOp, c *chunk) (*chunk, error) {
	t, err := tableOf(s.placement.Layout())
	if err != nil {
		return c, err
	}
	for refreshed := false; ; refreshed = true {
		if p.id.Coded() {
			c, err = s.fetchStripe(ctx, t.l, p, c)
		} else {
			c, err = s.fetchFrom(ctx, t.l, t.shard(p.id), p, c)
		}
		if err == nil || ctx.Err() != nil {
			return c, err
		}
		version := t.version(p.id)
		if !refreshed {
			if rerr := s.placement.RefreshLayout(ctx); rerr != nil {
				return c, errs.WrapKind("payload.fetch", errs.Unavailable, err)
			}
		}
		var terr error
		if t, terr = tableOf(s.placement.Layout()); terr != nil {
			return c, err
		}
		// Replicas get one more try after the refresh. Any other retry needs a changed placement.
		unchanged := t.version(p.id) == version
		if unchanged && (refreshed || p.id.Coded()) {
			return c, err
		}
	}
}

// fetchFrom reads from the replicas of a shard. It tries them one after another, and concurrently
// when one is slow.
func (s *Store) fetchFrom(ctx context.Context, l *metapb.Layout, row *metapb.ShardRow, p readOp, c *chunk) (*chunk, error) {
	candidates := s.orderReplicas(l, readers(make([]uint32, 0, 4), row), p)
	if len(candidates) == 1 && len(l.Volumes) <= 1 {
		err := s.readFrom(ctx, candidates[0], p, c.buf)
		var v failureCounts
		v.add(err)
		return c, v.error(p.id, err)
	}
	return s.hedgedRead(ctx, p, c, candidates)
}

// orderReplicas returns the volumes in the order in which a read tries them. The nearest comes
// first, unless it is much busier than the others, and volumes that are slow, late or down come
// last. Among equally near volumes, the order depends on the blob. That spreads the load, lets each
// replica cache different blobs, and lets one disk read a blob in one run.
func (s *Store) orderReplicas(l *metapb.Layout, volumes []uint32, p readOp) []uint32 {
	if len(volumes) < 2 {
		return volumes
	}
	out := make([]uint32, 0, len(volumes))
	var late []uint32
	first := int(p.id.Hash() >> 32 % uint64(len(volumes)))
	for i := range volumes {
		v := volumes[(first+i)%len(volumes)]
		if s.avoided(v) || s.late.isUsuallyLate(v) {
			late = append(late, v)
			continue
		}
		out = append(out, v)
	}
	s.proximity.sort(l, out)
	return append(out, late...)
}

// readFrom performs the read p on one volume, and decrypts the result if necessary.
func (s *Store) readFrom(ctx context.Context, number uint32, p readOp, buf []byte) error {
	dst := buf[p.bufOffset:][:p.n]
	v, ok := s.placement.Volume(number)
	if !ok {
		return errs.E("payload.fetch", errs.Unavailable, "volume %d is not reachable", number)
	}
	ctx, span := tracing.StartBlob(ctx, "blob.read", p.id, number, len(dst))
	if p.end > p.off+int64(p.n) {
		ctx = object.WithReadEnd(ctx, p.end)
	}
	vctx := withLazyTimeout(ctx, s.readTimeout(v))
	reads := s.proximity.readCount(number)
	reads.Add(1)
	var n int
	err := s.readInTurn(vctx, v, number, len(dst), func(ctx context.Context) (err error) {
		n, err = v.ReadAt(ctx, p.id, dst, p.off)
		return err
	})
	reads.Add(-1)
	vctx.end()
	switch {
	case err != nil: // traced and reported below, like the other failures
	case n != len(dst):
		err = errs.E("payload.fetch", errs.Corrupt, "volume %d gave %d of %d bytes", number, n, len(dst))
	default:
		err = p.decrypt(buf)
	}
	span.End(err)
	if err != nil && ctx.Err() == nil {
		s.report(number, p.id, err)
	}
	return err
}

// replicaRead is one replica's read in hedgedRead.
type replicaRead struct {
	c     *chunk
	watch *watchedRead
	err   error
}

// hedgedRead reads from the first candidate, and starts a read from the next one whenever a read
// fails or all have stalled. Each concurrent read has its own chunk. The first successful read
// wins.
func (s *Store) hedgedRead(ctx context.Context, p readOp, c *chunk, candidates []uint32) (*chunk, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // cancels the reads that lost
	answers := make(chan *replicaRead, len(candidates))
	var running []*replicaRead // their chunks must not be reused (P7)
	defer func() {
		for _, r := range running {
			r.c.abandon()
		}
	}()
	last := uint32(0)
	ask := func(c *chunk) {
		number := candidates[0]
		candidates = candidates[1:]
		ctx, watch := watchRead(ctx, p.far)
		r := &replicaRead{c: c, watch: watch}
		running, last = append(running, r), number
		go func() {
			r.err = s.readFrom(ctx, number, p, c.buf)
			answers <- r
		}()
	}
	ask(c)
	slow := time.NewTimer(s.hedge)
	defer slow.Stop()
	var v failureCounts
	for {
		select {
		case a := <-answers:
			running = slices.DeleteFunc(running, func(r *replicaRead) bool { return r == a })
			if a.err == nil {
				return a.c, nil
			}
			v.add(a.err)
			if len(candidates) > 0 && ctx.Err() == nil {
				ask(a.c)
				slow.Reset(s.hedge)
			} else if len(running) > 0 {
				a.c.release()
			} else {
				return a.c, v.error(p.id, a.err)
			}
		case <-slow.C:
			state := s.newReadsState()
			for _, r := range running {
				state.add(r.watch)
			}
			if state.patience > 0 && ctx.Err() == nil {
				slow.Reset(state.patience)
				continue
			}
			s.suspect(last)
			if len(candidates) > 0 && ctx.Err() == nil {
				ask(s.forceChunk(int(c.class)))
			} else if ctx.Err() != nil || state.timedOut {
				c, running = running[0].c.replace(), running[1:]
				return c, errs.E("payload.fetch", errs.Unavailable, "no replica of blob %v answered in time", p.id)
			}
			slow.Reset(s.hedge)
		}
	}
}

// forceChunk allocates a chunk even if that exceeds the read budget. It is for a hedged read whose
// first replica is slow.
func (s *Store) forceChunk(class int) *chunk {
	return newChunk(class, s.reads.forceAcquire(int64(chunkSizes[class])))
}

// failureCounts counts the failed reads of a blob's replicas by cause, to choose the kind of the
// combined error.
type failureCounts struct {
	corrupt, missing, unknown int
}

func (v *failureCounts) add(err error) {
	switch {
	case err == nil:
	case errs.Is(err, errs.Corrupt):
		v.corrupt++
	case errs.Is(err, errs.BlobMissing):
		v.missing++
	default:
		v.unknown++
	}
}

func (v *failureCounts) error(id object.BlobID, last error) error {
	const op = "payload.fetch"
	switch {
	case last == nil:
		return nil
	case v.unknown > 0:
		return errs.WrapKind(op, errs.Unavailable, last)
	case v.corrupt > 0:
		return errs.WrapKind(op, errs.Corrupt, last)
	}
	return errs.E(op, errs.BlobMissing, "no replica has blob %v", id)
}
