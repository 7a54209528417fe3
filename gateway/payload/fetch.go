package payload

import (
	"context"
	"slices"
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/tracing"
	"minikv/proto/metapb"
)

// fetch reads a piece, verified, into c or into another chunk; c belongs to fetch, and the chunk
// given back to the caller, also with an error. Every replica is asked before it fails; if none
// can give it, the table may be old, so it is refreshed, and the replicas are asked again, as
// often as the shard moves meanwhile. errs.Corrupt: every replica answered, and at least one has
// it damaged. errs.BlobMissing: every replica answered that it has no such blob. errs.Unavailable:
// some did not answer.
func (s *Store) fetch(ctx context.Context, p readOp, c *chunk) (*chunk, error) {
	if p.frames != nil {
		return c, s.fetchFrames(ctx, p.frames, c.buf[:p.wanted])
	}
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
		if t, terr = tableOf(s.placement.Layout()); terr != nil || (refreshed || p.id.Coded()) && t.version(p.id) == version {
			return c, err
		}
	}
}

// fetchFrom asks the replicas of a shard, one after the other, and side by side when one is slow.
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

// orderReplicas begins at the nearest replica, unless it is much busier than others. Among those
// that are equally far it begins at one that depends on the blob and on where in it the piece is,
// so that load spreads, a blob's pieces are read from all of its replicas at the same time, and
// each keeps its own in memory. Suspects are last.
func (s *Store) orderReplicas(l *metapb.Layout, volumes []uint32, p readOp) []uint32 {
	if len(volumes) < 2 {
		return volumes
	}
	out := make([]uint32, 0, len(volumes))
	var late []uint32
	first := int((p.id.Hash()>>32 + uint64(p.off)/chunkLarge) % uint64(len(volumes)))
	for i := range volumes {
		v := volumes[(first+i)%len(volumes)]
		if s.avoided(v) {
			late = append(late, v)
			continue
		}
		out = append(out, v)
	}
	s.proximity.sort(l, out)
	return append(out, late...)
}

// readFrom reads all of a piece from one volume, and opens it.
func (s *Store) readFrom(ctx context.Context, number uint32, p readOp, buf []byte) error {
	dst := buf[p.bufOffset:][:p.n]
	v, ok := s.placement.Volume(number)
	if !ok {
		return errs.E("payload.fetch", errs.Unavailable, "volume %d is not reachable", number)
	}
	ctx, span := tracing.StartBlob(ctx, "blob.read", p.id, number, len(dst))
	vctx := withLazyTimeout(ctx, s.opt.VolumeTimeout)
	reads := s.proximity.readCount(number)
	reads.Add(1)
	n, err := v.ReadAt(vctx, p.id, dst, p.off)
	reads.Add(-1)
	vctx.end()
	if err == nil && n != len(dst) {
		err = errs.E("payload.fetch", errs.Corrupt, "volume %d gave %d of %d bytes", number, n, len(dst))
	}
	if err == nil {
		err = p.decrypt(buf)
	}
	span.End(err)
	if err != nil && ctx.Err() == nil {
		s.report(number, p.id, err)
	}
	return err
}

// replicaResult is one replica's in a race.
type replicaResult struct {
	c   *chunk
	err error
}

// hedgedRead asks the next replica as soon as one fails or is slow, each with a chunk of its own;
// the first good answer wins.
func (s *Store) hedgedRead(ctx context.Context, p readOp, c *chunk, candidates []uint32) (*chunk, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // of the losers
	answers := make(chan replicaResult, len(candidates))
	var running []*chunk // of the replicas that have not answered; they keep them (P7)
	defer func() {
		for _, c := range running {
			c.abandon()
		}
	}()
	last, asked := uint32(0), time.Time{}
	ask := func(c *chunk) {
		number := candidates[0]
		last, asked, candidates, running = number, time.Now(), candidates[1:], append(running, c)
		go func() { answers <- replicaResult{c, s.readFrom(ctx, number, p, c.buf)} }()
	}
	ask(c)
	slow := time.NewTimer(s.hedge)
	defer slow.Stop()
	var v failureCounts
	for {
		select {
		case a := <-answers:
			running = slices.DeleteFunc(running, func(c *chunk) bool { return c == a.c })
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
			s.suspect(last)
			if len(candidates) > 0 && ctx.Err() == nil {
				ask(s.forceChunk(int(c.class)))
			} else if ctx.Err() != nil || time.Since(asked) > s.opt.VolumeTimeout {
				c, running = running[0].replace(), running[1:]
				return c, errs.E("payload.fetch", errs.Unavailable, "no replica of blob %v answered in time", p.id)
			}
			slow.Reset(s.hedge)
		}
	}
}

// forceChunk is a chunk past the budget, for a read whose replica hangs.
func (s *Store) forceChunk(class int) *chunk {
	return newChunk(class, s.reads.forceAcquire(int64(chunkSizes[class])))
}

// failureCounts sums up why no replica could serve a blob.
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
