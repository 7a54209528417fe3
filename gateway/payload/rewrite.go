package payload

import (
	"context"
	"hash"
	"io"
	"maps"
	"sync/atomic"

	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// Rewrite copies the stored bytes of a run to a new run with another code, and reads that back. The
// new run has the same blobs in the same order, so it needs no key. Unlike Write, Rewrite never
// falls back to replicas. It returns errs.Corrupt or errs.BlobMissing if the old run is unreadable.
func (s *Store) Rewrite(ctx context.Context, run *metapb.Run, code object.Code, limit *throttle.Pace) (*Write, error) {
	const op = "payload.Rewrite"
	_, length := object.StoredRun(run)
	source := s.newStoredReader(ctx, run, limit)
	w, err := s.write(ctx, source, WriteOptions{Size: int64(length), Code: code}, run)
	if source.err != nil {
		return nil, errs.Wrap(op, source.err)
	}
	if err == nil {
		if err = w.readBack(ctx, code, source.sum.Sum32()); err != nil {
			w.Abort()
		}
	}
	if errs.Is(err, errs.Corrupt) || errs.Is(err, errs.BlobMissing) { // this is not about the old run
		err = errs.WrapKind(op, errs.Unavailable, err)
	}
	if err != nil {
		return nil, err
	}
	return w, nil
}

func (w *Write) readBack(ctx context.Context, code object.Code, sum uint32) error {
	written, err := w.Written(ctx)
	if err != nil {
		return err
	}
	if _, differs := layout.RecodeFrom(written.Run, code, w.s.opt.CodedBytesMin); differs {
		return errs.E("payload.Rewrite", errs.Unavailable, "this gateway does not know the pool %v", code)
	}
	copied := w.s.newStoredReader(ctx, written.Run, throttle.New(nil, 0))
	buf := make([]byte, min(w.size, chunkLarge))
	discard := struct{ io.Writer }{io.Discard} // hides ReadFrom, which would ignore buf
	if _, err := io.CopyBuffer(discard, copied, buf); err != nil {
		return err
	}
	if copied.sum.Sum32() != sum {
		return errs.E("payload.Rewrite", errs.Corrupt, "the copy of a run differs from the original")
	}
	return nil
}

// storedReader reads the bytes of a run as they are stored, and computes their checksum.
type storedReader struct {
	ctx    context.Context
	s      *Store
	limit  *throttle.Pace
	blobs  runBlobs
	offset uint64
	sum    hash.Hash32
	err    error
}

func (s *Store) newStoredReader(ctx context.Context, run *metapb.Run, limit *throttle.Pace) *storedReader {
	size, length := object.StoredRun(run)
	blobs := runBlobs{base: object.RunBase(run.Base), ranges: run.Ranges, size: uint64(size), length: length}
	return &storedReader{ctx: ctx, s: s, limit: limit, blobs: blobs, sum: crc32c.New()}
}

func (r *storedReader) Read(dst []byte) (n int, _ error) {
	if r.offset == r.blobs.length {
		return 0, io.EOF
	}
	c := r.s.forceChunk(classFor(len(dst)))
	defer func() { c.release() }()
	var p readOp
	if p, r.err = r.blobs.planRead(r.offset, uint64(len(dst)), len(c.buf)); r.err != nil {
		return 0, r.err
	}
	if r.err = r.limit.Wait(r.ctx, int64(p.n), nil); r.err != nil {
		return 0, r.err
	}
	if c, r.err = r.s.fetchBlob(r.ctx, p, c); r.err != nil {
		return 0, r.err
	}
	r.sum.Write(p.bytes(c.buf))
	r.offset += uint64(p.wanted)
	return copy(dst, p.bytes(c.buf)), nil
}

// successorsMax limits the cached successors. A read whose entry was dropped asks for it again.
const successorsMax = 256

// successors caches the runs that have replaced those of reads in flight. The map is never changed,
// so that other reads need no lock.
type successors struct {
	runs atomic.Pointer[map[object.RunBase]*metapb.Run]
}

func (s *successors) get(base object.RunBase) *metapb.Run {
	if known := s.runs.Load(); known != nil {
		return (*known)[base]
	}
	return nil
}

func (s *successors) set(base object.RunBase, successor *metapb.Run) {
	known := map[object.RunBase]*metapb.Run{}
	if old := s.runs.Load(); old != nil && len(*old) < successorsMax {
		known = maps.Clone(*old)
	}
	known[base] = successor
	s.runs.Store(&known)
}

// blobIn returns the blob at an index of a run's successor, or id if there is no successor.
func blobIn(successor *metapb.Run, id object.BlobID, index uint32) object.BlobID {
	if len(successor.GetBase()) == object.BlobIDLen {
		if moved, err := (&runBlobs{base: object.RunBase(successor.Base), ranges: successor.Ranges}).id(uint64(index)); err == nil {
			return moved
		}
	}
	return id
}
