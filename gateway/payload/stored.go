package payload

import (
	"context"

	"minikv/internal/object"
)

// ReadStored reads a whole blob or stripe as it is stored, without decrypting or decompressing it.
// dst must have the blob's length. The errors are those of fetch. Each call uses up to 1 MiB beyond
// the budget, so the caller must limit their number.
func (s *Store) ReadStored(ctx context.Context, id object.BlobID, dst []byte) (err error) {
	c := s.forceChunk(classFor(len(dst)))
	for off := 0; off < len(dst) && err == nil; {
		n := min(len(dst)-off, len(c.buf))
		if c, err = s.fetchBlob(ctx, readOp{id: id, off: int64(off), n: n, wanted: n, blobLen: len(dst)}, c); err == nil {
			off += copy(dst[off:], c.buf[:n])
		}
	}
	c.release()
	return err
}
