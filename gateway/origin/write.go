package origin

import (
	"context"
	"math"

	"golang.org/x/sync/errgroup"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// bringersMax is how many objects one command brings at once.
const bringersMax = 8

// Do proposes a command. What it needs of keys that are still at the origin is brought first.
func (s *Store) Do(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	if s.some.Load() {
		if err := s.prepare(ctx, cmd); err != nil {
			return nil, err
		}
	}
	res, err := s.Metadata.Do(ctx, cmd)
	if err != nil {
		return res, err
	}
	if b := res.GetBucket(); b != nil {
		s.note(b)
	}
	if gone := cmd.GetDeleteBucket(); gone != nil {
		s.note(&metapb.BucketRow{Id: gone.Bucket.GetId(), Revision: math.MaxUint64})
	}
	return res, nil
}

// needs collects the keys that a command needs here.
type needs struct {
	s    *Store
	keys []need
}

type need struct {
	b   *metapb.BucketRow
	key string
}

// object: the command asks what the key has.
func (n *needs) object(ref *metapb.BucketRef, key, version string) {
	if b := n.s.bucketOf(ref); b != nil && (version == "" || version == object.NullVersion) {
		n.keys = append(n.keys, need{b, key})
	}
}

// write: the command replaces what the key has, under conditions. Where versions are kept, the old
// one is to be among them.
func (n *needs) write(ref *metapb.BucketRef, key string, c *metapb.Conditions) {
	if b := n.s.bucketOf(ref); c != nil || b.GetVersioning() == metapb.Versioning_ENABLED {
		n.object(ref, key, "")
	}
}

func (s *Store) prepare(ctx context.Context, cmd *metapb.Command) error {
	n := needs{s: s}
	switch op := cmd.Op.(type) {
	case *metapb.Command_PutObject:
		if op.PutObject.Brought == nil {
			if err := s.free(ctx, op.PutObject.Bucket, op.PutObject.Key, op.PutObject.Conditions); err != nil {
				return err
			}
			n.write(op.PutObject.Bucket, op.PutObject.Key, op.PutObject.Conditions)
		}
	case *metapb.Command_CompleteUpload:
		up := op.CompleteUpload.Upload
		if op.CompleteUpload.Brought == nil {
			if err := s.free(ctx, up.GetBucket(), up.GetKey(), op.CompleteUpload.Conditions); err != nil {
				return err
			}
			n.write(up.GetBucket(), up.GetKey(), op.CompleteUpload.Conditions)
		}
	case *metapb.Command_DeleteObjects:
		for _, k := range op.DeleteObjects.Keys {
			n.write(op.DeleteObjects.Bucket, k.Key, k.Conditions)
			if b := n.s.bucketOf(op.DeleteObjects.Bucket); k.Version != "" && b.GetVersioning() != metapb.Versioning_UNVERSIONED {
				n.object(op.DeleteObjects.Bucket, k.Key, k.Version)
			}
		}
	case *metapb.Command_CopyObject:
		n.object(op.CopyObject.Source.GetBucket(), op.CopyObject.Source.GetKey(), op.CopyObject.Source.GetVersion())
		n.write(op.CopyObject.Bucket, op.CopyObject.Key, op.CopyObject.Conditions)
	case *metapb.Command_CopyPart:
		n.object(op.CopyPart.Source.GetBucket(), op.CopyPart.Source.GetKey(), op.CopyPart.Source.GetVersion())
	case *metapb.Command_RenameObject:
		n.object(op.RenameObject.Bucket, op.RenameObject.Move.GetSource(), "")
		n.write(op.RenameObject.Bucket, op.RenameObject.Key, op.RenameObject.Conditions)
	case *metapb.Command_PutTags:
		n.object(op.PutTags.Bucket, op.PutTags.Key, op.PutTags.Version)
	case *metapb.Command_PutAcl:
		n.object(op.PutAcl.Bucket, op.PutAcl.Key, op.PutAcl.Version)
	case *metapb.Command_SetLock:
		n.object(op.SetLock.Bucket, op.SetLock.Key, op.SetLock.Version)
	case *metapb.Command_Batch:
		n.batch(op.Batch)
	case *metapb.Command_DeleteBucket:
		return s.empty(ctx, op.DeleteBucket.Bucket)
	}
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(bringersMax)
	for _, k := range n.keys {
		g.Go(func() error {
			_, err := s.bring(gctx, k.b, k.key)
			return err
		})
	}
	return g.Wait()
}

// free refuses a write to a key that must be free, and has an object at the origin. That need
// not come here for it.
func (s *Store) free(ctx context.Context, ref *metapb.BucketRef, key string, c *metapb.Conditions) error {
	b := s.bucketOf(ref)
	if b == nil || !c.GetIfNoneMatchAny() {
		return nil
	}
	a, err := s.Read(ctx, &metapb.Query{Q: &metapb.Query_GetObject{GetObject: &metapb.GetObjectQuery{Bucket: b.Name, Key: key}}})
	if err == nil && object.AtOrigin(a.GetGetObject().GetRow()) {
		err = errs.E("origin.free", errs.Precondition, "%s", object.IfNoneMatch)
	}
	return err
}

// batch answers for each key whether it was found, and all or nothing is done.
func (n *needs) batch(op *metapb.Batch) {
	for _, o := range op.Ops {
		switch {
		case o.GetPut() != nil:
			n.write(op.Bucket, o.Key, o.Conditions)
		case o.GetMove() != nil:
			n.object(op.Bucket, o.GetMove().Source, "")
			n.write(op.Bucket, o.Key, o.Conditions)
		default:
			n.object(op.Bucket, o.Key, o.Version)
		}
	}
}

// empty refuses to delete a bucket of which something is still at the origin.
func (s *Store) empty(ctx context.Context, ref *metapb.BucketRef) error {
	b := s.bucketOf(ref)
	if b == nil {
		return nil
	}
	some := false
	_, err := s.eachLeft(ctx, b, once, func(found) bool { some = true; return false })
	if err == nil && some {
		err = errs.E("origin.empty", errs.BucketNotEmpty, "the bucket %s has objects that are still at its origin", b.Name)
	}
	return err
}
