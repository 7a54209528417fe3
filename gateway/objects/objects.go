// Package objects implements the gateway's bucket and object operations, independent of any wire
// protocol: both the S3 handlers and the REST API call it. It authorizes each operation, stores
// bodies as blobs on a write quorum, proposes the metadata change to the coordinator, and reads
// objects back.
//
// The operations are methods of [Objects]. A read takes an [Ask], which is an authorization
// request. A write takes a [Permit], which [Objects.Allow] grants for an Ask. Start reading at
// [Objects.Put] in put.go and [Objects.Open] in get.go; permit.go describes how a write is
// authorized.
//
// The package maintains these invariants:
//
//   - O1: A write is proposed only after a quorum has confirmed every blob (durably, if the fsync
//     policy requires that).
//   - O2: Blobs are aborted only if no attempt was proposed or every proposed attempt was refused.
//     Otherwise garbage collection removes any orphans once they are behind the horizon.
//   - O3: No byte is sent before its block was verified. A bad replica is replaced by another one,
//     or else the read fails before it reaches its announced length.
//   - O4: Memory for bodies is bounded: incoming bodies have one budget, and outgoing bodies have
//     another of half that size.
package objects

import (
	"context"
	"io"

	"minikv/gateway/metadata"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Metadata is the gateway's interface to the coordinator.
type Metadata = metadata.Store

// Volume stores blobs. It is implemented by volume.Server and rpc.VolumeClient.
type Volume interface {
	// Prepare stores a blob, and reports whether it has been synced to disk. It is idempotent and does
	// not retain data.
	Prepare(ctx context.Context, id object.BlobID, ep object.Epochs, data [][]byte) (durable bool, err error)
	// Commit notifies the volume that the blobs are referenced. It is only a hint, which the volume
	// writes lazily.
	Commit(ctx context.Context, ids ...object.BlobID) error
	// Abort drops prepared blobs whose write was never proposed or was definitely refused.
	Abort(ctx context.Context, ids ...object.BlobID) error
	// ReadAt fills dst with verified data from the blob. It returns errs.Corrupt if the blob is
	// damaged, and errs.BlobMissing if the volume does not have it.
	ReadAt(ctx context.Context, id object.BlobID, dst []byte, off int64) (int, error)
}

// Volumes finds a volume by its number in the layout.
type Volumes interface {
	Volume(number uint32) (Volume, bool)
}

// Body is the data of a write. Its Reader must return an error, not just io.EOF, if the data does
// not match what was signed or declared.
type Body struct {
	Reader io.Reader
	Size   int64 // in bytes, or -1 if unknown
	// SizeMax limits the size of the body; a larger one is errs.EntityTooLarge. Zero, or a value above
	// object.PartBytesMax, means object.PartBytesMax.
	SizeMax uint64
	// Want lists the checksums to compute besides MD5, as digest.Algorithm numbers.
	Want []uint32
	// Check, if not nil, is called after the body has been read and before the write is proposed, so
	// it may read HTTP trailers. If it returns an error, nothing is stored.
	Check func(Digests) error
	// Account is charged for the body's memory. Interrupt is called to end a stalled body while other
	// requests wait for memory. Both are optional; see payload.WriteOptions.
	Account   string
	Interrupt func()

	to destination
}

// Digests holds the size and the digests of a whole body.
type Digests struct {
	Size      uint64
	MD5       [16]byte
	Checksums []*metapb.Checksum // FULL_OBJECT checksums, in the order of Body.Want
}
