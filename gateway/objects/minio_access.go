package objects

// This file has the requests that the store's setting MinIOAccess admits. The setting is read only
// after AWS's rules have refused a request, and waives only the lack of an Allow, never a Deny.

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/meta/storesettings"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// StoreSettings reads the settings of the whole store.
func (o *Objects) StoreSettings(ctx context.Context) (storesettings.Settings, error) {
	s, err := storesettings.Read(ctx, o.meta.Read)
	return s.OrZero(), err
}

// IsLikeMinIO reports whether new buckets and grants give no more than they would on MinIO.
func (o *Objects) IsLikeMinIO(ctx context.Context) (bool, error) {
	if o.asMinIO {
		return true, nil
	}
	settings, err := o.StoreSettings(ctx)
	return settings.MinIOAccess, err
}

// withMinIODefaults returns the documents of a new bucket. MinIO has no ACLs, so its clients may
// send public ones without meaning to.
func (o *Objects) withMinIODefaults(ctx context.Context, with bucketconfig.Set) (bucketconfig.Set, error) {
	if isLikeMinIO, err := o.IsLikeMinIO(ctx); !isLikeMinIO {
		return with, err
	}
	all := bucketconfig.Set{"publicAccessBlock": bucketconfig.IgnorePublicACLs}
	maps.Copy(all, with)
	return all, nil
}

// WasTranslated reports whether a takeover has translated the bucket policy with the given digest.
func (o *Objects) WasTranslated(ctx context.Context, digest string) (bool, error) {
	all, err := metaquery.StoreDocument(object.WithCaller(ctx, nil), o.meta.Read, storesettings.TranslatedPolicies)
	return slices.Contains(strings.Fields(string(all)), digest), err
}

// lacksAllow reports whether err refuses a request only because nothing allows it.
func lacksAllow(err error) bool {
	denied, ok := errors.AsType[*Denied](err)
	return ok && !denied.final
}

// waives reports whether the setting MinIOAccess waives a refusal, which may be nil.
func (o *Objects) waives(ctx context.Context, refusal error) (bool, error) {
	if o == nil || !lacksAllow(refusal) {
		return false, nil
	}
	settings, err := o.StoreSettings(ctx)
	return settings.MinIOAccess, err
}

// unlogged returns a copy of the request whose decisions leave no trace, for one that may be
// waived.
func (a Ask) unlogged() *Ask {
	a.Heard, a.Terms = nil, nil
	return &a
}

// mayLearnOwnKey is mayLearnExistence for a caller who is allowed the request's action on its key.
func (a Ask) mayLearnOwnKey(b bucketAccess) error {
	if waived, err := b.objects.waives(b.ctx, a.unlogged().mayLearnExistence(b)); waived || err != nil {
		return err
	}
	return a.mayLearnExistence(b)
}

// admittedACL returns the ACL that a new object gets. MinIO ignores ACLs, so the object is private
// if only the setting admits the request. Other refusals are left to authorizeExtras.
func (o *Objects) admittedACL(ctx context.Context, p *Permit, acl *iam.ACL) (*iam.ACL, error) {
	if p.checkACL(acl) == nil {
		return acl, nil
	}
	if err := o.Renew(ctx, p); err != nil { // The cached rules may be stale.
		return nil, err
	}
	if waived, err := o.waives(ctx, p.checkACL(acl)); waived || err != nil {
		return nil, err
	}
	return acl, nil
}

func (p *Permit) checkACL(acl *iam.ACL) error {
	if acl == nil {
		return nil
	}
	return p.ask.unlogged().mayGiveACL(acl, p.bucket)
}

// dropWaivedACL is like admittedACL for the documents of a new bucket.
func (o *Objects) dropWaivedACL(ctx context.Context, ask Ask, with bucketconfig.Set) error {
	const name = "acl"
	if with[name] == nil {
		return nil
	}
	waived, err := o.waives(ctx, ask.unlogged().authorizeAction(iam.PutBucketACL, "", bucketAccess{}))
	if waived {
		delete(with, name)
	}
	return err
}

// usableBucketsPage is how many buckets listUsableBuckets reads at a time.
const usableBucketsPage = 1000

// listUsableBuckets returns a page of the buckets that the caller's own policies let it use. The
// page is truncated only if another such bucket follows, so it reveals nothing about the others.
func (o *Objects) listUsableBuckets(ctx context.Context, ask Ask, q *metapb.ListBucketsQuery) (*metapb.ListBucketsAnswer, error) {
	page := new(metapb.ListBucketsAnswer)
	all := &metapb.ListBucketsQuery{Owner: q.Owner, Prefix: q.Prefix, After: q.After, Limit: usableBucketsPage}
	for row, err := range metaquery.Buckets(ctx, o.meta.Read, all) {
		if err != nil {
			return nil, err
		}
		switch usable, err := o.isUsable(ctx, ask, row); {
		case errs.Is(err, errs.NoSuchBucket): // deleted during the listing
		case err != nil:
			return nil, err
		case usable && len(page.Buckets) == int(q.Limit):
			page.Truncated = true
			return page, nil
		case usable:
			page.Buckets = append(page.Buckets, row)
		}
	}
	return page, nil
}

// isUsable reports whether the caller may list the top level of a bucket or read its location. As
// on MinIO, what the bucket grants to everybody does not count.
func (o *Objects) isUsable(ctx context.Context, ask Ask, row *metapb.BucketRow) (bool, error) {
	ask = ask.unlogged().withConditionKeys(func(key string) ([]string, bool) {
		value, known := topLevelListing[key]
		return []string{value}, known
	})
	ask.Bucket = object.Bucket(row.Name)
	for _, action := range []iam.Action{iam.ListBucket, "s3:GetBucketLocation"} {
		if ask.authorizeAction(action, "", bucketAccess{BucketRow: row}) != nil {
			continue
		}
		b, err := o.loadAccess(ctx, row)
		if err != nil {
			return false, err
		}
		if ask.authorizeAction(action, "", b) == nil {
			return true, nil
		}
	}
	return false, nil
}

var topLevelListing = map[string]string{"s3:prefix": "", "s3:delimiter": "/"}

// listBucketsLeniently answers a listing that AWS's rules have refused, and logs the decision.
func (o *Objects) listBucketsLeniently(ctx context.Context, ask Ask, q *metapb.ListBucketsQuery, refusal error) (*metapb.ListBucketsAnswer, error) {
	switch admitted, err := o.admitsListing(ctx, ask, q.Owner, refusal); {
	case err != nil:
		return nil, err
	case !admitted:
		return nil, cmp.Or(ask.On(nil), refusal)
	}
	if ask.Heard != nil {
		ask.Heard(ask, iam.Decision{Allowed: true, By: iam.ByIdentity})
	}
	return o.listUsableBuckets(ctx, ask, q)
}

// admitsListing reports whether the setting waives the refusal of a listing. As on MinIO, the
// refusal stands for a caller who may use no bucket.
func (o *Objects) admitsListing(ctx context.Context, ask Ask, owner string, refusal error) (bool, error) {
	if ask.Who == iam.Anonymous {
		return false, nil
	}
	if waived, err := o.waives(ctx, refusal); !waived {
		return false, err
	}
	page, err := o.listUsableBuckets(ctx, ask, &metapb.ListBucketsQuery{Owner: owner})
	return page.GetTruncated(), err
}
