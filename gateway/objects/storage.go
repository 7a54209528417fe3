package objects

import (
	"context"
	"strings"

	"minikv/gateway/payload"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// destination holds the bucket and the object attributes that determine a body's erasure code and
// compression.
type destination struct {
	bucket     *metapb.BucketRow
	attributes *metapb.Attributes // the attributes of the new object
}

// StorageOf returns the erasure code and compression for new objects of a storage class in a
// bucket. With a nil bucket, it returns the store's setting.
func (o *Objects) StorageOf(bucket *metapb.BucketRow, class string) object.Storage {
	l := o.meta.Layout()
	fallback := object.Storage{Code: object.Code(l.GetCluster().GetDefaultPool()), Compression: max(o.compression, object.CompressOff)}
	return object.StorageOf(l, bucket.GetStorage(), class, fallback)
}

// storage returns the erasure code for a body, and whether to compress the body.
func (o *Objects) storage(to destination, encrypted bool) (code object.Code, compress bool) {
	s := o.StorageOf(to.bucket, to.attributes.GetStorageClass())
	wanted := s.Compression == object.CompressEncrypted || (s.Compression == object.CompressOn && !encrypted)
	encoding := to.attributes.GetContentEncoding()
	unencoded := encoding == "" || strings.EqualFold(encoding, "identity")
	return s.Code, wanted && unencoded
}

// SetStorage changes a storage rule. The rule applies to this gateway's next write, and within
// seconds to the writes of other gateways.
func (o *Objects) SetStorage(ctx context.Context, op *metapb.SetStorage) error {
	_, _, err := o.propose(ctx, "objects.SetStorage", func() *metapb.Command {
		return &metapb.Command{Op: &metapb.Command_SetStorage{SetStorage: op}}
	})
	if err == nil && op.Bucket != "" {
		_, err = o.bucket(ctx, object.Bucket(op.Bucket)) // refreshes the bucket cache
	}
	if err != nil {
		return err
	}
	return o.meta.RefreshLayout(ctx)
}

// Counts returns this gateway's erasure coding and compression counters.
func (o *Objects) Counts() payload.Counts { return o.store.Counts() }
