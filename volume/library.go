package volume

import (
	"minikv/internal/errs"
	"minikv/internal/object"
)

// These aliases let other modules name types from internal packages, which they cannot import.
type (
	// BlobID identifies a blob. It may be any 16 bytes that are not all zero, such as random ones. An
	// ID must never be reused, even after its blob is deleted.
	BlobID   = object.BlobID
	BlobInfo = object.BlobInfo
	// Epochs are the cluster and shard epochs of a prepare. Use the zero value if there is no
	// coordinator.
	Epochs = object.Epochs
	// Kind classifies an error. The documentation of the methods refers to the constants below as
	// errs.BlobMissing and so on.
	Kind = errs.Kind
)

// The kinds of errors that a volume returns.
const (
	Invalid        = errs.Invalid
	EntityTooLarge = errs.EntityTooLarge
	Unavailable    = errs.Unavailable
	StorageFull    = errs.StorageFull
	Corrupt        = errs.Corrupt
	Conflict       = errs.Conflict
	StaleEpoch     = errs.StaleEpoch
	BlobMissing    = errs.BlobMissing
	Unsupported    = errs.Unsupported
	Canceled       = errs.Canceled
	Timeout        = errs.Timeout
	Aborted        = errs.Aborted
)

// KindOf returns the kind of err.
func KindOf(err error) Kind { return errs.KindOf(err) }
