package objects

import (
	"context"
	"errors"
	"time"

	"minikv/gateway/iam"
	"minikv/gateway/payload"
	"minikv/gateway/seal"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// earlyCheckBytes is the size of a body from which its conditions are looked at before it is read,
// too.
const earlyCheckBytes = 1 << 20

// PutRequest is one object to store.
type PutRequest struct {
	Permit     // for iam.PutObject on the key
	Body       Body
	Conditions *metapb.Conditions // nil: none
	Attributes *metapb.Attributes
	Tags       []*metapb.Pair
	ACL        *iam.ACL      // nil: private
	Lock       *metapb.Lock  // nil: the bucket's default
	TTL        time.Duration // after which it goes by itself; 0: by the rules of the bucket alone
	// Encryption is how it is sealed.
	Encryption Encryption
	// Brought: it comes from the origin of the bucket. nil: from a client.
	Brought *metapb.Brought
	// Checksum is the algorithm recorded with the object. None: CRC64NVME.
	Checksum digest.Algorithm
}

// Put stores an object: its bytes on a write quorum first, then one decision (O1). Errors of the
// body's Reader and Check come back wrapped, and nothing is stored. errs.Unavailable: no write
// quorum; errs.StorageFull; errs.SlowDown: no memory for the body; errs.Precondition,
// errs.NoSuchKey (If-Match of nothing): the conditions; errs.IndeterminateResult: nobody knows.
func (o *Objects) Put(ctx context.Context, req PutRequest) (*metapb.PutResult, error) {
	const op = "objects.Put"
	ctx, cancel := context.WithTimeout(ctx, o.writeLimit)
	defer cancel()
	err := req.requireAction(iam.PutObject)
	if err == nil {
		err = o.authorizeExtras(ctx, &req.Permit, req.ACL, append(extraActions(req.Conditions, req.Tags), lockActions(req.Lock)...)...)
	}
	if err == nil {
		err = o.raiseLevelForACL(ctx, &req.Permit, req.ACL)
	}
	if err == nil {
		err = o.checkConditionsEarly(ctx, &req)
	}
	if err == nil {
		err = o.checkQuota(ctx, &req.Permit, req.Body.Size)
	}
	if err != nil {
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
	for {
		if err != nil {
			return nil, errs.Wrap(op, err)
		}
		var res *metapb.PutResult
		if res, err = o.publishPut(ctx, &req, w, algorithm, s.row(), keep); !errors.Is(err, errDefaultEncryptionChanged) {
			return res, err
		}
		previous := s
		if s, err = o.cipherForWrite(ctx, &req.Permit, req.Encryption); err != nil {
			w.Abort()
			continue
		}
		w, err = o.reencrypt(ctx, w, destination{req.Bucket(), req.Attributes}, previous, s, checksumsToCompute(algorithm, nil), inlineMax)
	}
}

// publishPut stages an inline body of more than keep bytes.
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

func (o *Objects) writePut(ctx context.Context, req *PutRequest, set digest.Set, inlineMax int, key *seal.Key) (*payload.Write, error) {
	if !req.cached || req.Body.Size >= 0 && req.Body.Size <= int64(inlineMax) { // then no volume is waited for
		return o.write(ctx, req.Body, set, inlineMax, key)
	}
	s := o.watchCachedPermit(ctx, req.ask.Bucket)
	w, err := o.write(s.Context, req.Body, set, inlineMax, key)
	return w, s.finish(err)
}

// checkConditionsEarly refuses a large body whose conditions are false already, before it is read.
// The decision itself is Apply's.
func (o *Objects) checkConditionsEarly(ctx context.Context, req *PutRequest) error {
	c := req.Conditions
	if c == nil || req.Body.Size >= 0 && req.Body.Size < earlyCheckBytes || !c.IfNoneMatchAny && len(c.IfMatch) == 0 {
		return nil
	}
	obj, err := o.stat(ctx, GetRequest{Bucket: req.ask.Bucket, Key: req.Key()})
	if err == nil {
		err = o.recheckOnRow(ctx, &req.Permit, obj.Bucket)
	}
	if err != nil {
		return err
	}
	present := obj.Row != nil && !obj.Row.DeleteMarker
	switch {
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
		if e, ok := digest.ParseETag(t); t == "*" || ok && e == tag {
			return true
		}
	}
	return false
}
