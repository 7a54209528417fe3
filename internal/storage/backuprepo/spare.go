package backuprepo

import (
	"context"
	"crypto/rand"

	"minikv/internal/errs"
)

// Nothing is deleted before a head is written (R5). The spare file keeps space for that head, so
// that a full target can be pruned.
const (
	spareName  = "spare"
	spareBytes = 128 << 10
)

// keepSpare creates the spare file, unless it exists, or object lock prevents pruning.
func (w *Writer) keepSpare(ctx context.Context) {
	if _, exists := w.state.files[spareName]; exists || w.o.Lock > 0 {
		return
	}
	noise := make([]byte, spareBytes)
	rand.Read(noise)                             // never fails
	_ = w.r.target.Create(ctx, spareName, noise) // the next commit tries again
}

// createHead is like createOnce, but gives up the spare file if the target is full.
func (r *Repository) createHead(ctx context.Context, name string, stored []byte) error {
	err := r.createOnce(ctx, name, stored)
	if errs.Is(err, errs.StorageFull) && r.target.Delete(ctx, spareName) == nil {
		err = r.createOnce(ctx, name, stored)
	}
	if errs.Is(err, errs.StorageFull) {
		return errs.E("", errs.StorageFull, "no backup can be deleted until the target accepts a file of %d bytes: "+
			"free that space, or raise its quota (%s)", len(stored), errs.Plain(err))
	}
	return err
}
