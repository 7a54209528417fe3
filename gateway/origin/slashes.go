package origin

import (
	"context"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// SetLeadingSlashes sets whether a bucket drops the leading slashes of keys, or with an empty name
// whether new buckets do. It returns errs.InvalidBucketState if the bucket has such a name. The
// coordinator checks all names but those at an origin.
func (s *Store) SetLeadingSlashes(ctx context.Context, bucket string, drop bool) error {
	propose := func(ref *metapb.BucketRef) error {
		op := &metapb.SetLeadingSlashes{Bucket: ref, Drop: drop}
		_, err := s.Do(ctx, &metapb.Command{By: object.ActorOf(ctx), Op: &metapb.Command_SetLeadingSlashes{SetLeadingSlashes: op}})
		return err
	}
	if bucket == "" {
		if err := propose(nil); err != nil {
			return err
		}
		return s.RefreshLayout(ctx)
	}
	return errs.RetryIfStale(func() error {
		d, b, err := s.document(ctx, bucket)
		if err != nil || b.DropsSlashes == drop {
			return err
		}
		// MinIO's folder cannot have such a key.
		if hasServer := d != nil && d.Deployment == ""; drop && hasServer {
			src, err := s.server(ctx, b)
			if err != nil {
				return err
			}
			if err := src.checkNoLeadingSlash(ctx, bucket); err != nil {
				return err
			}
		}
		return propose(&metapb.BucketRef{Name: b.Name, Id: b.Id, Revision: b.Revision, Alias: b.Alias})
	})
}

// checkNoLeadingSlash returns errs.InvalidBucketState if a key at the origin begins with a slash.
func (s *server) checkNoLeadingSlash(ctx context.Context, bucket string) error {
	key, err := s.firstKey(ctx, "", "/")
	if err != nil || key == "" {
		return err
	}
	return errs.E("origin", errs.InvalidBucketState, "bucket %q cannot drop leading slashes while its origin has the key %q: "+
		"rename it there, or use minikv bucket %[1]s --leading-slashes keep", bucket, key)
}
