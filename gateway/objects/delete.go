package objects

import (
	"context"
	"slices"

	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Delete deletes up to 1,000 keys or versions of one bucket in one Raft entry, and returns one
// result for each, in order. The permit must be for iam.DeleteObject. A key that the caller may not
// delete gets errs.AccessDenied as its result. DeleteKey.Bypass requests a bypass of GOVERNANCE
// retention, and is cleared if the caller lacks that permission.
func (o *Objects) Delete(ctx context.Context, p Permit, keys []*metapb.DeleteKey) (*metapb.DeleteResults, error) {
	const op = "objects.Delete"
	if err := p.requireAction(iam.DeleteObject); err != nil {
		return nil, errs.Wrap(op, err)
	}
	results := make([]*metapb.DeleteResult, len(keys)) // until the proposal, nil marks a key that may be deleted
	bypass := make([]bool, len(keys))
	for i, k := range keys {
		bypass[i] = k.Bypass
	}
	ask := p.ask
	err := o.authorizeWith(ctx, &p, func(b bucketAccess) error {
		for i, k := range keys {
			results[i] = mayDelete(&ask, b, k)
			k.Bypass = bypass[i] && b.GetObjectLock() && k.Version != "" && ask.forDeleteKey(k).mayBypassGovernance(b)
		}
		return ask.authorize(b)
	})
	if err != nil {
		return nil, err
	}
	// No command carries a refused key, so the coordinator cannot notice that a refusal is stale.
	if slices.ContainsFunc(results, (*metapb.DeleteResult).GetFailed) {
		if err := o.Renew(ctx, &p); err != nil {
			return nil, err
		}
	}
	res, _, err := o.propose(ctx, op, func() *metapb.Command {
		allowed := make([]*metapb.DeleteKey, 0, len(keys))
		for i, k := range keys {
			if results[i] == nil {
				allowed = append(allowed, k)
			}
		}
		if len(allowed) == 0 && len(keys) > 0 {
			return nil
		}
		return &metapb.Command{Op: &metapb.Command_DeleteObjects{DeleteObjects: &metapb.DeleteObjects{Bucket: p.ref(), Keys: allowed}}}
	}, &p)
	if err != nil {
		return nil, err
	}
	done := res.GetDeletes().GetResults()
	for i := range results {
		if results[i] == nil {
			if len(done) == 0 {
				return nil, errs.E(op, errs.Other, "fewer results than keys")
			}
			results[i], done = done[0], done[1:]
		}
	}
	return &metapb.DeleteResults{Results: results}, nil
}

// forDeleteKey returns a copy of the authorization request for one key and version of a delete.
func (a Ask) forDeleteKey(k *metapb.DeleteKey) Ask {
	if key := object.Key(k.Key); key != a.Key {
		a.Key, a.object = key, nil
	}
	a.Version = k.Version
	return a
}

// mayDelete authorizes the deletion of one key. It returns nil if that is allowed, and otherwise
// the failed result for the key.
func mayDelete(ask *Ask, b bucketAccess, k *metapb.DeleteKey) *metapb.DeleteResult {
	one := *ask
	if ask.Key == "" { // each key of a bulk delete has its own conditions
		one = ask.withPreconditions(k.Conditions)
	}
	one.Version = k.Version
	err := one.authorizeAction(iam.DeleteObject, object.Key(k.Key), b)
	if err == nil && comparesObject(k.Conditions) {
		err = one.authorizeAction(iam.GetObject, object.Key(k.Key), b)
	}
	if err == nil {
		return nil
	}
	return &metapb.DeleteResult{Failed: true, Kind: uint32(errs.AccessDenied), Message: errs.Message(err)}
}

// PutTags replaces an object's tags. An empty list deletes them, and then a permit for
// iam.DeleteObjectTagging is accepted too. Only the version fields of the result are guaranteed to
// be set.
func (o *Objects) PutTags(ctx context.Context, p Permit, version string, tags []*metapb.Pair) (*metapb.PutResult, error) {
	const op = "objects.PutTags"
	action := iam.PutObjectTagging
	if p.ask.Action == iam.DeleteObjectTagging && len(tags) == 0 {
		action = iam.DeleteObjectTagging
	}
	if err := p.requireAction(action); err != nil {
		return nil, errs.Wrap(op, err)
	}
	var res *metapb.Result
	var err error
	for try := 1; ; try++ {
		res, _, err = o.propose(ctx, op, func() *metapb.Command {
			return &metapb.Command{Op: &metapb.Command_PutTags{PutTags: &metapb.PutTags{
				Bucket: p.ref(), Key: string(p.Key()), Version: version, Tags: tags, Seen: p.objectDigest(),
			}}}
		}, &p)
		if !errs.Is(err, errs.SourceChanged) || try == openTriesMax {
			break
		}
		if err := o.reauthorize(ctx, &p); err != nil { // the object changed after it was authorized
			return nil, err
		}
	}
	if err != nil {
		return nil, p.hideMissingKey(p.Key(), err)
	}
	if res.GetPut() == nil {
		return &metapb.PutResult{}, nil
	}
	return res.GetPut(), nil
}
