package payload

import (
	"context"
	"io"

	"minikv/internal/errs"
)

// NewStreamReader returns a Reader for n bytes from stream, such as the response of another server,
// with buffers from the read budget. Closing the Reader closes stream. If NewStreamReader fails, it
// closes stream itself.
func (s *Store) NewStreamReader(ctx context.Context, stream io.ReadCloser, n uint64, opt ReadOptions) (*Reader, error) {
	const op = "payload.NewStreamReader"
	r := s.newReader(ctx, n, opt)
	r.plan.left, r.stream = n, stream
	if n == 0 {
		return r, nil
	}
	class := r.wantClass()
	paid, err := r.acquireWithFallback(ctx, s.smallReads, n <= chunkSmall, int64(chunkSizes[class]))
	if err != nil {
		stream.Close()
		return nil, errs.Wrap(op, err)
	}
	if r.head = r.start(newChunk(class, paid), chunkSizes[class], true); r.head.err != nil {
		err := r.head.err
		r.Close()
		return nil, errs.Wrap(op, err)
	}
	return r, nil
}

// readStream fills the buffer of f from r.stream. A stream is never read ahead; see readAheadDepth.
func (r *Reader) readStream(f *pendingRead) {
	f.p.n = int(min(uint64(len(f.c.buf)), r.plan.left))
	f.p.wanted = f.p.n
	r.plan.left -= uint64(f.p.n)
	_, f.err = io.ReadFull(r.stream, f.c.buf[:f.p.n])
}
