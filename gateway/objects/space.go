package objects

import (
	"context"
	"math"

	"minikv/internal/errs"
	"minikv/internal/storage/space"
)

// Space tells a gateway about the free space of its store.
type Space interface {
	// Lacking returns how many bytes of a body certainly do not fit, whatever the store frees.
	Lacking(ctx context.Context, size int64) int64
	// MetadataRoom returns by how many bytes the metadata can grow. It must be fast.
	MetadataRoom() int64
}

// UseSpace makes writes take the free space into account.
func (o *Objects) UseSpace(s Space) { o.space.Store(&s) }

// checkFit refuses a large body that cannot fit before it is read, so that it does not push out the
// history in vain.
func (o *Objects) checkFit(ctx context.Context, size int64) error {
	const checkedBytesMin = 16 << 20
	s := o.space.Load()
	if s == nil || size < checkedBytesMin {
		return nil
	}
	if lacking := (*s).Lacking(ctx, size); lacking > 0 {
		return errs.WrapKind("", errs.StorageFull, space.TooLarge{Lacking: lacking})
	}
	return nil
}

// stagingFits reports whether the metadata has room for more staged objects. Each is in the Raft
// log, in tables and in snapshots for some time, also after it was moved.
func (o *Objects) stagingFits() bool {
	const roomMin, copies = 64 << 20, 8
	return o.MetadataRoom() >= roomMin+copies*int64(o.staging.backlogBytes.Load())
}

// MetadataRoom returns by how many bytes the metadata can grow, or math.MaxInt64 if that is
// unknown.
func (o *Objects) MetadataRoom() int64 {
	s := o.space.Load()
	if s == nil {
		return math.MaxInt64
	}
	return (*s).MetadataRoom()
}
