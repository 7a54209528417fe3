package origin

import (
	"cmp"
	"context"
	"math"

	"golang.org/x/sync/errgroup"

	"minikv/internal/errs"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// fetchConcurrency is the number of objects that are copied in parallel for one command.
const fetchConcurrency = 8

// Do proposes a command. It first copies the objects that the command depends on, if they are still
// only at the origin.
func (s *Store) Do(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	if s.anyOrigin.Load() && !object.IsImport(cmd) {
		n := &neededKeys{s: s}
		defer n.offerToMove()
		if err := s.fetchNeeded(ctx, cmd, n); err != nil {
			return nil, err
		}
	}
	res, err := s.Metadata.Do(ctx, cmd)
	if err != nil {
		return res, err
	}
	if b := res.GetBucket(); b != nil {
		s.rememberBucket(b)
	}
	if gone := cmd.GetDeleteBucket(); gone != nil {
		s.rememberBucket(&metapb.BucketRow{Id: gone.Bucket.GetId(), Revision: math.MaxUint64})
	}
	return res, nil
}

// neededKeys collects the keys whose objects must be copied from the origin before a command runs.
type neededKeys struct {
	s    *Store
	keys []neededKey
	used []bucketKey // all keys of the command, also those whose old objects do not matter
}

// offerToMove lets a move free the files of the keys that the command has made known.
func (n *neededKeys) offerToMove() {
	if m := n.s.mover(); m != nil {
		for _, k := range n.used {
			m.offer(k)
		}
	}
}

type neededKey struct {
	b   *metapb.BucketRow
	key string
	// olderOnly is set if only versions other than the null version matter. An S3 server gives none.
	olderOnly bool
}

// addRead adds a key whose existing object the command reads or modifies.
func (n *neededKeys) addRead(ref *metapb.BucketRef, key, version string) {
	if b := n.s.bucketOf(ref); b != nil {
		n.used = append(n.used, bucketKey{b.Name, key})
		n.keys = append(n.keys, neededKey{b, key, version != "" && version != object.NullVersion})
	}
}

// addWrite adds a key that the command overwrites or deletes, if its old object matters. That is
// the case if the write is conditional, or if versioning must keep the old object.
func (n *neededKeys) addWrite(ref *metapb.BucketRef, key string, c *metapb.Conditions) {
	b := n.s.bucketOf(ref)
	if b == nil {
		return
	}
	n.used = append(n.used, bucketKey{b.Name, key})
	if c != nil || b.Versioning != metapb.Versioning_UNVERSIONED {
		n.keys = append(n.keys, neededKey{b, key, c == nil && b.Versioning == metapb.Versioning_SUSPENDED})
	}
}

// addCompletion adds the key of an upload, whose conditions can also be stored in its row.
func (n *neededKeys) addCompletion(ctx context.Context, op *metapb.CompleteUpload) error {
	up := op.Upload
	b := n.s.bucketOf(up.GetBucket())
	if b == nil || op.Brought != nil {
		return nil
	}
	q := &metapb.GetUploadQuery{Bucket: b.Name, Key: up.Key, UploadId: up.UploadId}
	a, err := n.s.Metadata.Read(ctx, &metapb.Query{Q: &metapb.Query_GetUpload{GetUpload: q}})
	if err != nil {
		return err
	}
	conditions := cmp.Or(op.Conditions, a.GetGetUpload().GetUpload().GetConditions())
	n.addWrite(up.Bucket, up.Key, conditions)
	return n.s.checkAbsent(ctx, up.Bucket, up.Key, conditions)
}

// fetchNeeded copies from the origin the objects that cmd depends on.
func (s *Store) fetchNeeded(ctx context.Context, cmd *metapb.Command, n *neededKeys) error {
	switch op := cmd.Op.(type) {
	case *metapb.Command_PutObject:
		// A write with Brought is itself the copy from the origin, and needs no other.
		if op.PutObject.Brought == nil {
			if err := s.checkAbsent(ctx, op.PutObject.Bucket, op.PutObject.Key, op.PutObject.Conditions); err != nil {
				return err
			}
			n.addWrite(op.PutObject.Bucket, op.PutObject.Key, op.PutObject.Conditions)
		}
	case *metapb.Command_CreateUpload:
		if up := op.CreateUpload; up.Conditions != nil {
			if err := s.checkAbsent(ctx, up.Bucket, up.Key, up.Conditions); err != nil {
				return err
			}
			n.addWrite(up.Bucket, up.Key, up.Conditions)
		}
	case *metapb.Command_CompleteUpload:
		if err := n.addCompletion(ctx, op.CompleteUpload); err != nil {
			return err
		}
	case *metapb.Command_DeleteObjects:
		for _, k := range op.DeleteObjects.Keys {
			n.addWrite(op.DeleteObjects.Bucket, k.Key, k.Conditions)
			// The named version must be here to be deleted, also while versioning is suspended.
			if b := n.s.bucketOf(op.DeleteObjects.Bucket); k.Version != "" && b.GetVersioning() != metapb.Versioning_UNVERSIONED {
				n.addRead(op.DeleteObjects.Bucket, k.Key, k.Version)
			}
		}
	case *metapb.Command_CopyObject:
		n.addRead(op.CopyObject.Source.GetBucket(), op.CopyObject.Source.GetKey(), op.CopyObject.Source.GetVersion())
		n.addWrite(op.CopyObject.Bucket, op.CopyObject.Key, op.CopyObject.Conditions)
	case *metapb.Command_CopyPart:
		n.addRead(op.CopyPart.Source.GetBucket(), op.CopyPart.Source.GetKey(), op.CopyPart.Source.GetVersion())
	case *metapb.Command_RenameObject:
		n.addRead(op.RenameObject.Bucket, op.RenameObject.Move.GetSource(), "")
		n.addWrite(op.RenameObject.Bucket, op.RenameObject.Key, op.RenameObject.Conditions)
	case *metapb.Command_PutTags:
		n.addRead(op.PutTags.Bucket, op.PutTags.Key, op.PutTags.Version)
	case *metapb.Command_PutAcl:
		n.addRead(op.PutAcl.Bucket, op.PutAcl.Key, op.PutAcl.Version)
	case *metapb.Command_SetLock:
		n.addRead(op.SetLock.Bucket, op.SetLock.Key, op.SetLock.Version)
	case *metapb.Command_Batch:
		n.addBatch(op.Batch)
	case *metapb.Command_PackedBatch:
		for _, key := range op.PackedBatch.Keys {
			n.addWrite(op.PackedBatch.Bucket, key, nil)
		}
	case *metapb.Command_DeleteBucket:
		return s.checkEmpty(ctx, op.DeleteBucket.Bucket)
	}
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(fetchConcurrency)
	for _, k := range n.keys {
		g.Go(func() error { return s.fetchKey(gctx, k) })
	}
	return g.Wait()
}

func (s *Store) fetchKey(ctx context.Context, k neededKey) error {
	f, err := s.folderOf(ctx, k.b)
	switch {
	case f != nil:
		err = f.fetch(ctx, k.key)
	case err == nil && !k.olderOnly:
		_, err = s.fetch(ctx, k.b, k.key)
		return err
	}
	if errs.Is(err, errs.SourceChanged) { // the caller reads the bucket again, and retries
		return errs.E("origin", errs.StaleBucket, "the origin of the bucket %s has changed", k.b.Name)
	}
	return err
}

// checkAbsent fails a write with If-None-Match: * if the key has an object at the origin. This
// avoids copying the object only to refuse the write.
func (s *Store) checkAbsent(ctx context.Context, ref *metapb.BucketRef, key string, c *metapb.Conditions) error {
	b := s.bucketOf(ref)
	if b == nil || !c.GetIfNoneMatchAny() {
		return nil
	}
	a, err := s.Read(ctx, &metapb.Query{Q: &metapb.Query_GetObject{GetObject: &metapb.GetObjectQuery{Bucket: b.Name, Key: key}}})
	if row := a.GetGetObject().GetRow(); err == nil && object.AtOrigin(row) && !row.DeleteMarker {
		err = errs.E("origin.free", errs.Precondition, "%s", object.IfNoneMatch)
	}
	return err
}

// addBatch adds the keys of a batch. Every operation other than a put needs the key's object,
// because the batch reports whether each key was found, and is atomic.
func (n *neededKeys) addBatch(op *metapb.Batch) {
	for _, o := range op.Ops {
		switch {
		case o.GetPut() != nil:
			n.addWrite(op.Bucket, o.Key, o.Conditions)
		case o.GetMove() != nil:
			n.addRead(op.Bucket, o.GetMove().Source, "")
			n.addWrite(op.Bucket, o.Key, o.Conditions)
		default:
			n.addRead(op.Bucket, o.Key, o.Version)
		}
	}
}

// checkEmpty refuses to delete a bucket while some of its objects are still only at the origin.
func (s *Store) checkEmpty(ctx context.Context, ref *metapb.BucketRef) error {
	b := s.bucketOf(ref)
	if b == nil {
		return nil
	}
	err := s.checkAllCopied(ctx, b)
	if err == errOriginChanged { // the coordinator refuses the outdated command
		return nil
	}
	return err
}

// checkAllCopied returns errs.BucketNotEmpty if an object of b is only at its origin.
func (s *Store) checkAllCopied(ctx context.Context, b *metapb.BucketRow) error {
	notEmpty := errs.E("origin.empty", errs.BucketNotEmpty, "the bucket %s has objects that are still at its origin", b.Name)
	f, err := s.folderOf(ctx, b)
	if f != nil {
		if err := f.eachAwaited(ctx, func(string) error { return notEmpty }); err != nil {
			return err
		}
		return f.eachUncopied(ctx, func(*miniofolder.Key) error { return notEmpty })
	}
	if err != nil {
		return err
	}
	found := false
	_, err = s.eachUncopied(ctx, b, noRetry, func(listEntry) bool {
		found = true
		return false
	})
	if err == nil && found {
		return notEmpty
	}
	return err
}
