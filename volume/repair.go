package volume

import (
	"context"
	"sync"

	"golang.org/x/sync/semaphore"

	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/volume/store"
)

// Source is another volume from which Fetch reads blobs.
type Source interface {
	// ReadAt reads verified bytes of a blob into dst. It reads fewer than len(dst) bytes only at the
	// end of the blob.
	ReadAt(ctx context.Context, id object.BlobID, dst []byte, off int64) (int, error)
}

// One Fetch copies many blobs concurrently, so that they share round trips and the log's syncs.
const (
	fetchBytesMax = 16 << 20 // the memory of the concurrent copies
	// A blob of up to fetchSharedMax bytes is read over a connection that others share. A larger one
	// needs its own, so fewer of those are copied at once.
	fetchSharedMax  = 64 << 10
	fetchesSmallMax = 64
	fetchesLargeMax = 16
)

// fetchCost returns the share of fetchBytesMax that a copy takes. A piece may need k others.
func fetchCost(w *object.Want) int64 {
	bytes := w.Length * int64(max(1, w.ID.Code().Data()))
	if bytes <= fetchSharedMax {
		return fetchBytesMax / fetchesSmallMax
	}
	return min(max(bytes, fetchBytesMax/fetchesLargeMax), fetchBytesMax)
}

// blobBufferPools hold buffers for whole blobs. Each buffer grows to the largest blob that it was
// used for, so the many concurrent copies of small blobs have pools of their own.
var blobBufferPools = [...]sync.Pool{{New: newBlobBuffer}, {New: newBlobBuffer}, {New: newBlobBuffer}}

func newBlobBuffer() any { return new([]byte) }

func blobBufferPoolFor(n int64) *sync.Pool {
	switch {
	case n <= fetchSharedMax:
		return &blobBufferPools[0]
	case n <= fetchBytesMax/fetchesLargeMax:
		return &blobBufferPools[1]
	}
	return &blobBufferPools[2]
}

func blobBuffer(n int64) *[]byte {
	b := blobBufferPoolFor(n).Get().(*[]byte)
	if int64(cap(*b)) < n {
		*b = make([]byte, n)
	}
	*b = (*b)[:n]
	return b
}

// Fetch copies blobs from other volumes, unless this volume already has an intact copy. A damaged
// local copy is replaced. The blobs are prepared but not committed, so the garbage collector later
// commits them, or deletes them if their run is gone. An erasure-coded piece of which no copy is
// found is reconstructed from the other pieces of its stripe.
func (s *Server) Fetch(ctx context.Context, wants []object.Want, source func(number uint32) (Source, error)) []object.Fetched {
	out := make([]object.Fetched, len(wants))
	var wg sync.WaitGroup
	memory := semaphore.NewWeighted(fetchBytesMax)
	for i := range wants {
		cost := fetchCost(&wants[i])
		if err := memory.Acquire(ctx, cost); err != nil {
			out[i] = object.Fetched{Own: true, Err: errs.Wrap("volume.Fetch", err)}
			continue
		}
		wg.Go(func() {
			defer memory.Release(cost)
			out[i] = s.fetch(ctx, &wants[i], source)
		})
	}
	wg.Wait()
	return out
}

func (s *Server) fetch(ctx context.Context, w *object.Want, source func(number uint32) (Source, error)) (f object.Fetched) {
	const op = "volume.Fetch"
	if w.Length < 1 || w.Length > int64(s.blobMax()) {
		return object.Fetched{Own: true, Err: errs.E(op, errs.Invalid, "a blob of %d bytes", w.Length)}
	}
	if w.DryRun {
		if _, f.Err = s.rebuild(ctx, w, source, &f); f.Err == nil {
			f.Outcome = object.FetchHad
		}
		return f
	}
	buf := blobBuffer(w.Length)
	defer blobBufferPoolFor(w.Length).Put(buf)
	var v object.Verdict
	var err error
	s.WhileLanded(w.ID, func() { v, err = s.readAndVerify(ctx, w.ID, *buf) })
	switch {
	case v == object.Good:
		return object.Fetched{Outcome: object.FetchHad}
	case err != nil:
		return object.Fetched{Own: true, Err: errs.Wrap(op, err)}
	}
	f.Err = errs.E(op, errs.BlobMissing, "blob %s has no source", w.ID)
	for _, number := range w.From {
		err := s.read(ctx, w.ID, *buf, number, source)
		if err == nil {
			return s.storeFetched(ctx, w, *buf, f)
		}
		f.Err = errs.Wrap(op, err)
		if lacks(err) {
			f.Lacking = append(f.Lacking, number)
		} else {
			f.Away = append(f.Away, number)
		}
		if ctx.Err() != nil {
			break
		}
	}
	if len(w.Siblings) == 0 {
		return f
	}
	piece, err := s.rebuild(ctx, w, source, &f)
	if err != nil {
		f.Err = errs.Wrap(op, err)
		return f
	}
	return s.storeFetched(ctx, w, piece, f)
}

// read fills buf with a whole blob from the volume with the given number, and verifies it if it is
// an erasure-coded piece.
func (s *Server) read(ctx context.Context, id object.BlobID, buf []byte, number uint32, source func(uint32) (Source, error)) error {
	from, err := source(number)
	if err != nil {
		return err
	}
	n, err := from.ReadAt(ctx, id, buf, 0)
	if err != nil {
		return err
	}
	if n != len(buf) {
		return errs.E("", errs.Corrupt, "volume %d has %d of the %d bytes of blob %s", number, n, len(buf), id)
	}
	return checkPiece(id, buf)
}

// storeFetched prepares a fetched or reconstructed blob on this volume, and returns f updated with
// the outcome.
func (s *Server) storeFetched(ctx context.Context, w *object.Want, data []byte, f object.Fetched) object.Fetched {
	if w.Replacing {
		ctx = store.IntoReserve(ctx)
	}
	durable, err := s.Prepare(ctx, w.ID, w.Epochs, [][]byte{data})
	if err == nil && !durable && s.cfg.Store.Fsync == store.Always {
		err = errs.E("volume.Fetch", errs.Unavailable, "blob %s was not synced", w.ID)
	}
	if err != nil {
		f.Own, f.Err = true, err
		return f
	}
	f.Outcome, f.Err = object.FetchCopied, nil
	return f
}

func (s *Server) blobMax() int {
	if s.cfg.Store.BlobMax > 0 {
		return s.cfg.Store.BlobMax
	}
	return blobMaxDefault
}

const blobMaxDefault = 8 << 20 // the default of store.Options.BlobMax

// readAndVerify reads the whole local blob into buf, whose length must be the blob's expected
// length, and returns its condition. An error means that the condition could not be determined.
func (s *Server) readAndVerify(ctx context.Context, id object.BlobID, buf []byte) (object.Verdict, error) {
	length, _, err := s.Held(id)
	if err != nil {
		return verdictOfFailure(err)
	}
	if length != int64(len(buf)) {
		return object.OtherLength, nil
	}
	if _, err := s.ReadAt(ctx, id, buf, 0); err != nil {
		return verdictOfFailure(err)
	}
	if err := checkPiece(id, buf); err != nil {
		s.MarkBad(id, err)
		return verdictOfFailure(err)
	}
	return object.Good, nil
}

// verdictOfFailure returns the condition of a blob that err proves, or err if it proves none.
func verdictOfFailure(err error) (object.Verdict, error) {
	switch {
	case errs.Is(err, errs.BlobMissing):
		return object.Missing, nil
	case errs.Is(err, errs.Corrupt):
		return object.Damaged, nil
	}
	return 0, err
}

// Check reports, for each of the given blobs, whether this volume has it intact. A deep check reads
// the data, and adds damaged blobs to the list that Repairs returns. The whole call fails if ctx is
// canceled, the volume is closed, or the index cannot be read.
func (s *Server) Check(ctx context.Context, c object.Check) (object.Checked, error) {
	const op = "volume.Check"
	out := object.Checked{Verdicts: make([]object.Verdict, len(c.IDs))}
	if len(c.Lengths) != len(c.IDs) {
		return out, errs.E(op, errs.Invalid, "%d lengths of %d blobs", len(c.Lengths), len(c.IDs))
	}
	if c.Acknowledge {
		if err := s.AcknowledgeDamage(); err != nil {
			return out, errs.Wrap(op, err)
		}
	}
	if c.Deep && len(c.IDs) == 0 { // a deep verification sends each volume one check without IDs
		if err := s.RescueUnlinked(ctx); err != nil {
			return out, errs.Wrap(op, err)
		}
	}
	if c.Deep {
		if err := s.RepairHeaders(c.IDs); err != nil {
			return out, errs.Wrap(op, err)
		}
	}
	algorithm := digest.Algorithm(c.Algorithm)
	if c.Deep && algorithm.Valid() {
		out.Sums = make([][]byte, len(c.IDs))
	}
	for i, id := range c.IDs {
		var err error
		if c.Deep {
			out.Verdicts[i], err = s.checkDeep(ctx, id, c.Lengths[i], algorithm, out.Sums, i)
		} else {
			out.Verdicts[i], err = s.checkShallow(id, int64(c.Lengths[i]))
		}
		if err == nil && i%1024 == 0 {
			err = ctx.Err()
		}
		if err != nil {
			return out, errs.Wrap(op, err)
		}
	}
	return out, nil
}

// checkShallow returns a blob's condition from the index and the repair list, without reading its
// data.
func (s *Server) checkShallow(id object.BlobID, want int64) (object.Verdict, error) {
	length, bad, err := s.Held(id)
	switch {
	case errs.Is(err, errs.BlobMissing):
		return object.Missing, nil
	case err != nil:
		return 0, err
	case length != want:
		return object.OtherLength, nil
	case bad:
		return object.Damaged, nil
	}
	return object.Good, nil
}

func (s *Server) checkDeep(ctx context.Context, id object.BlobID, length uint32, a digest.Algorithm, sums [][]byte, i int) (object.Verdict, error) {
	if int64(length) > int64(s.blobMax()) {
		return object.OtherLength, nil
	}
	buf := blobBuffer(int64(length))
	defer blobBufferPoolFor(int64(length)).Put(buf)
	v, err := s.readAndVerify(ctx, id, *buf)
	if v == object.Good && sums != nil {
		sum := digest.Of(a, *buf)
		sums[i] = sum.Bytes()
	}
	return v, err
}
