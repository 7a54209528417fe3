package objects

import (
	"context"

	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// WatchRights describes what a caller may see of a bucket's changes, beyond what a listing shows.
type WatchRights struct {
	Versions bool // version IDs, and the changes of noncurrent versions
	Callers  bool // the identity and address of the client that made a change

	ask    Ask
	bucket bucketAccess
}

// AllowWatch authorizes an Ask for s3:ListBucket against the bucket row that a read of the change
// feed returned, and determines what else the caller may see. It returns a *Denied if the request
// is refused, and errs.NoSuchBucket if the bucket was deleted and its rules are no longer known.
func (o *Objects) AllowWatch(ctx context.Context, ask Ask, row *metapb.BucketRow) (*WatchRights, error) {
	if err := ask.requireAction(iam.ListBucket); err != nil {
		return nil, err
	}
	b, err := o.loadAccess(ctx, row)
	if err != nil {
		return nil, err
	}
	if _, err := grant(b, ask); err != nil {
		return nil, err
	}
	ask.Heard = nil
	if ask.Terms != nil { // the following checks must not change the Terms that get logged
		ask.Terms = &Terms{Pays: ask.Terms.Pays}
	}
	versions := ask.authorizeAction(iam.ListBucketVersions, "", b) == nil
	ask = ask.withConditionKeys(func(key string) ([]string, bool) { return nil, key == "s3:prefix" || key == "s3:max-keys" })
	return &WatchRights{Versions: versions, Callers: ask.authorizeAction("s3:GetBucketNotification", "", b) == nil, ask: ask, bucket: b}, nil
}

// MayRead reports whether the caller may read the version that a change concerns, regardless of its
// tags and ACL, which the change does not record.
func (w *WatchRights) MayRead(c *metapb.ChangeRow) bool {
	ask := w.ask
	ask.Action, ask.Key = iam.GetObject, object.Key(c.Key)
	ask.object = &objectAccess{read: true, row: &metapb.ObjectRow{Owner: c.Owner}, tagsUnknown: true}
	if !c.Latest {
		ask.Version = object.VersionID(c)
	}
	return ask.authorize(w.bucket) == nil
}

// MayDecrypt reports whether the caller may use the KMS key of the version that a change concerns,
// which HeadObject needs too. A change does not name the key, so for SSE-KMS only the unrestricted
// root of the bucket's account qualifies.
func (w *WatchRights) MayDecrypt(c *metapb.ChangeRow) bool {
	if c.SealKind != object.SealedByMaster {
		return true
	}
	return w.ask.Who.CanonicalID == w.bucket.Owner && w.ask.Who.Unlimited()
}

// OpenFeed turns on the change feed of a bucket for a watcher, or keeps it on for another day. The
// feed takes space, so only callers of the bucket's own account may do that.
func (o *Objects) OpenFeed(ctx context.Context, ask Ask) (*metapb.BucketRow, error) {
	const op = "objects.OpenFeed"
	p, err := o.Allow(ctx, ask)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	if err := p.requireAction(iam.ListBucket); err != nil {
		return nil, errs.Wrap(op, err)
	}
	err = o.authorizeWith(ctx, &p, func(b bucketAccess) error {
		if err := ask.authorize(b); err != nil || ask.Who.CanonicalID == b.Owner {
			return err
		}
		return accessDenied("the change feed of " + b.Name + " is off, and only a watcher of the bucket's own account can turn it on")
	})
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	res, _, err := o.propose(ctx, op, func() *metapb.Command {
		return &metapb.Command{Op: &metapb.Command_OpenFeed{OpenFeed: &metapb.OpenFeed{Bucket: p.ref()}}}
	}, &p)
	return res.GetBucket(), err
}
