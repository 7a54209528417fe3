package objects

import (
	"context"
	"errors"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/payload"
	"minikv/gateway/payload/sse"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// earlyCheckBytes is the body size from which a PUT's preconditions are also checked before the
// body is read.
const earlyCheckBytes = 1 << 20

// PutRequest holds the arguments of Put.
type PutRequest struct {
	Permit     // for iam.PutObject on the key
	Body       Body
	Conditions *metapb.Conditions // nil for an unconditional write
	Attributes *metapb.Attributes
	Tags       []*metapb.Pair
	ACL        *iam.ACL      // nil for a private object
	Lock       *metapb.Lock  // nil for the bucket's default retention
	TTL        time.Duration // the object's lifetime; if 0, only lifecycle rules expire it
	// Encryption is the encryption that the client requested.
	Encryption Encryption
	// Brought is set if the object is copied from the bucket's origin. It is nil for a client's write.
	Brought *metapb.Brought
	// Checksum is the algorithm of the checksum that is stored with the object. digest.None selects
	// CRC64NVME.
	Checksum digest.Algorithm
}

// Put stores an object: it writes the data to a quorum of volumes, and then proposes one command
// that publishes it (O1). If the body's Reader or Check fails, Put stores nothing and returns that
// error, wrapped. Other errors include:
//
//   - errs.Unavailable if there is no write quorum;
//   - errs.StorageFull if there is no space;
//   - errs.SlowDown if there is no memory for the body;
//   - errs.Precondition if a condition fails, or errs.NoSuchKey if If-Match finds no object;
//   - errs.IndeterminateResult if it is unknown whether the write took effect.
func (o *Objects) Put(ctx context.Context, req PutRequest) (*metapb.PutResult, error) {
	const op = "objects.Put"
	ctx, cancel := context.WithTimeout(ctx, o.writeLimit)
	defer cancel()
	if err := o.admitPut(ctx, &req); err != nil {
		return nil, errs.Wrap(op, err)
	}
	s, err := o.cipherForWrite(ctx, &req.Permit, req.Encryption)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	algorithm := orDefault(req.Checksum)
	keep, inlineMax := o.inlineLimits()
	req.Body.to = destination{req.Bucket(), req.Attributes}
	w, err := o.writePut(ctx, &req, checksumsToCompute(algorithm, req.Body.Want), inlineMax, s.encryptionKey())
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	for {
		res, err := o.publishPut(ctx, &req, w, algorithm, s.row(), keep)
		if !errors.Is(err, errDefaultEncryptionChanged) {
			return res, err
		}
		// The body cannot be read twice, so the stored data gets the bucket's new encryption.
		previous := s
		if s, err = o.cipherForWrite(ctx, &req.Permit, req.Encryption); err != nil {
			w.Abort()
			return nil, errs.Wrap(op, err)
		}
		to := destination{req.Bucket(), req.Attributes}
		w, err = o.reencrypt(ctx, w, to, previous, s, checksumsToCompute(algorithm, nil), inlineMax)
		if err != nil {
			return nil, errs.Wrap(op, err)
		}
	}
}

// admitPut checks the permissions, conditions and quota of a PUT before its body is read.
func (o *Objects) admitPut(ctx context.Context, req *PutRequest) (err error) {
	if err := req.requireAction(iam.PutObject); err != nil {
		return err
	}
	if req.ACL, err = o.admittedACL(ctx, &req.Permit, req.ACL); err != nil {
		return err
	}
	extras := append(extraActions(req.Conditions, req.Tags), lockActions(req.Lock)...)
	if req.ask.deletesByTTL(req.TTL) {
		extras = append(extras, iam.DeleteObject)
	}
	if err := o.authorizeExtras(ctx, &req.Permit, req.ACL, extras...); err != nil {
		return err
	}
	if err := o.checkConditionsEarly(ctx, req); err != nil {
		return err
	}
	return o.checkQuota(ctx, &req.Permit, req.Body.Size)
}

// publishPut proposes the command that publishes a written object. It marks an inline body of more
// than keep bytes as staged, so that the mover later moves it to the volumes.
func (o *Objects) publishPut(ctx context.Context, req *PutRequest, w *payload.Write, own digest.Algorithm, sealed *metapb.Seal, keep int) (*metapb.PutResult, error) {
	etag := etagOf(sealed, &w.Sums)
	made := &metapb.NewObject{
		Size: w.Size(), Etag: etag[:], Checksum: ProtoChecksum(w.Sums.Checksum(own)),
		Attributes: req.Attributes, Tags: req.Tags, Lock: req.Lock,
		TtlMs: req.TTL.Milliseconds(), Seal: sealed,
	}
	res, err := o.publish(ctx, "objects.Put", []*payload.Write{w}, func(written []*metapb.Written) *metapb.Command {
		made.Owner, made.Acl = req.ownerAndACL(req.ACL)
		if written[0].GetInline() != nil && made.Size > uint64(keep) {
			written[0].Staged = true
		}
		return &metapb.Command{Op: &metapb.Command_PutObject{PutObject: &metapb.PutObject{
			Bucket: req.ref(), Key: string(req.Key()), Conditions: req.Conditions, Object: made, Written: written[0], Brought: req.Brought,
		}}}
	}, &req.Permit)
	if err != nil {
		return nil, err
	}
	return res.GetPut(), nil
}

func (o *Objects) writePut(ctx context.Context, req *PutRequest, set digest.Set, inlineMax int, key *sse.Key) (*payload.Write, error) {
	inline := req.Body.Size >= 0 && req.Body.Size <= int64(inlineMax)
	if !req.cached || inline { // a fresh permit, or a body that skips the volumes, needs no watch
		return o.write(ctx, req.Body, set, inlineMax, key)
	}
	s := o.watchCachedPermit(ctx, req.ask.Bucket)
	w, err := o.write(s.Context, req.Body, set, inlineMax, key)
	return w, s.finish(err)
}

// checkConditionsEarly refuses a PUT with a large or unknown size before its body is read, if its
// If-Match or If-None-Match already fails. This is only an optimization: the coordinator checks the
// conditions when it applies the command.
func (o *Objects) checkConditionsEarly(ctx context.Context, req *PutRequest) error {
	c := req.Conditions
	conditional := c != nil && (c.IfNoneMatchAny || len(c.IfMatch) > 0)
	small := req.Body.Size >= 0 && req.Body.Size < earlyCheckBytes
	if !conditional || small {
		return nil
	}
	obj, err := o.stat(ctx, GetRequest{Bucket: req.ask.Bucket, Key: req.Key()})
	if err != nil {
		return err
	}
	// The answer reveals the object, so the permit must hold for the bucket as it was just read.
	if err := o.recheckOnRow(ctx, &req.Permit, obj.Bucket); err != nil {
		return err
	}
	present := obj.Row != nil && !obj.Row.DeleteMarker
	switch {
	case obj.unfinished:
		return errUnfinished
	case c.IfNoneMatchAny && present:
		return errs.E("", errs.Precondition, string(object.IfNoneMatch))
	case len(c.IfMatch) > 0 && !present:
		return errs.E("", errs.NoSuchKey, "the key does not exist")
	case len(c.IfMatch) > 0 && !matches(c.IfMatch, RowETag(obj.Row)):
		return errs.E("", errs.Precondition, string(object.IfMatch))
	}
	return nil
}

func matches(tags []string, tag digest.ETag) bool {
	for _, t := range tags {
		if e, ok := digest.ParseETag(t); t == "*" || (ok && e == tag) {
			return true
		}
	}
	return false
}
