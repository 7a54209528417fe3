package volume

import (
	"context"
	"sync"
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/stripe"
	"minikv/internal/throttle"
)

// siblingTimeout limits the silence of another volume, as in the read of a sibling piece, so that
// a hanging volume leaves time to try others.
const siblingTimeout = 15 * time.Second

// checkPiece verifies a whole erasure-coded piece against the checksums that its writer embedded in
// it (I24), and returns errs.Corrupt if they do not match. It accepts every replicated blob.
func checkPiece(id object.BlobID, data []byte) error {
	if !id.Code().Valid() {
		return nil
	}
	shape, err := stripe.OfPiece(id.Code(), len(data))
	if err != nil {
		return errs.WrapKind("", errs.Corrupt, err)
	}
	return shape.Check(id.Slot(), data)
}

// rebuild reconstructs a piece from k other pieces of its stripe, and verifies it against the
// writer's checksums (I24). It records in f which pieces it could not read.
func (s *Server) rebuild(ctx context.Context, w *object.Want, source func(uint32) (Source, error), f *object.Fetched) ([]byte, error) {
	code := w.ID.Code()
	shape, err := stripe.OfPiece(code, int(w.Length))
	if err != nil || len(w.Siblings) != code.Pieces() {
		return nil, errs.E("", errs.Invalid, "%s with %d bytes and %d siblings is no piece", w.ID, w.Length, len(w.Siblings))
	}
	var slots []int // the order depends on the stripe, to spread the load
	for i := range w.Siblings {
		if slot := (i + int(w.ID.Hash()>>40)) % len(w.Siblings); slot != w.ID.Slot() && w.Siblings[slot] != 0 {
			slots = append(slots, slot)
		}
	}
	pieces := make([][]byte, code.Pieces())
	failed := make([]error, code.Pieces())
	have := 0
	err = errs.E("", errs.BlobMissing, "fewer than %d siblings of piece %s are available", code.Data(), w.ID)
	for len(slots) > 0 && ctx.Err() == nil {
		// Read only as many pieces as are still needed, or one more after a failed reconstruction.
		batch := slots[:min(len(slots), max(1, code.Data()-have))]
		slots = slots[len(batch):]
		var wg sync.WaitGroup
		for _, slot := range batch {
			buf := blobBuffer(w.Length)
			defer blobBufferPoolFor(w.Length).Put(buf)
			wg.Go(func() {
				call, cancel := throttle.WithSilenceLimit(ctx, siblingTimeout)
				defer cancel()
				if failed[slot] = s.read(call, w.ID.Sibling(slot), *buf, w.Siblings[slot], source); failed[slot] == nil {
					pieces[slot] = *buf
				}
			})
		}
		wg.Wait()
		for _, slot := range batch {
			switch {
			case failed[slot] == nil:
				have++
			case lacks(failed[slot]):
				f.LackingSlots = append(f.LackingSlots, uint32(slot))
			default:
				f.Away = append(f.Away, w.Siblings[slot])
			}
		}
		if have >= code.Data() {
			var piece []byte
			if piece, err = shape.Rebuild(w.ID.Slot(), pieces); err == nil {
				return piece, nil
			}
		}
	}
	if ctx.Err() != nil { // the context ended, so some siblings may not have been tried
		f.Own = true
		return nil, ctx.Err()
	}
	return nil, err
}

// lacks reports whether err means that a source volume responded but has no intact copy of the
// blob.
func lacks(err error) bool { return errs.Is(err, errs.BlobMissing) || errs.Is(err, errs.Corrupt) }
