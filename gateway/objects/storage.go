package objects

import (
	"context"
	"strings"

	"minikv/gateway/payload"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// destination is what decides how a body is stored.
type destination struct {
	bucket     *metapb.BucketRow
	attributes *metapb.Attributes // of the object
}

// StorageOf is how new objects of a storage class are stored in a bucket. With a nil bucket, it is
// the store's setting.
func (o *Objects) StorageOf(bucket *metapb.BucketRow, class string) object.Storage {
	l := o.meta.Layout()
	fallback := object.Storage{Code: object.Code(l.GetCluster().GetDefaultPool()), Compression: object.CompressOff}
	if l.GetCluster().GetLevel() >= object.LevelPools {
		fallback.Compression = max(o.compression, object.CompressOff)
	}
	return object.StorageOf(l, bucket.GetStorage(), class, fallback)
}

// storage is the code for a body, and whether to compress it.
func (o *Objects) storage(to destination, encrypted bool) (code object.Code, compress bool) {
	s, encoding := o.StorageOf(to.bucket, to.attributes.GetStorageClass()), to.attributes.GetContentEncoding()
	compress = s.Compression == object.CompressEncrypted || s.Compression == object.CompressOn && !encrypted
	// The level is checked because the bucket's row may be newer than the layout.
	return s.Code, compress && (encoding == "" || strings.EqualFold(encoding, "identity")) && o.HasLevel(object.LevelPools)
}

// SetStorage changes a storage rule. It applies to this gateway's next write, and within seconds to
// those of the others.
func (o *Objects) SetStorage(ctx context.Context, op *metapb.SetStorage) error {
	_, _, err := o.propose(ctx, "objects.SetStorage", func() *metapb.Command {
		return &metapb.Command{Op: &metapb.Command_SetStorage{SetStorage: op}}
	})
	if err == nil && op.Bucket != "" {
		_, err = o.bucket(ctx, object.Bucket(op.Bucket)) // replaces the remembered row
	}
	if err != nil {
		return err
	}
	return o.meta.RefreshLayout(ctx)
}

// Counts are this gateway's totals of erasure coding and compression.
func (o *Objects) Counts() payload.Counts { return o.store.Counts() }
