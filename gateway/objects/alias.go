package objects

import (
	"bytes"
	"cmp"
	"context"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// An alias is a read-only bucket that shows another bucket as of a past moment. Metadata queries
// for an alias return the row of the real bucket, so that bucket's current rules authorize the
// request.

// nameOf returns the name by which a bucket was requested: its alias, if any, or else its own name.
func nameOf(row *metapb.BucketRow) string { return cmp.Or(row.GetAlias(), row.GetName()) }

// aliasActions lists the only actions that are permitted on an alias.
var aliasActions = map[iam.Action]bool{
	iam.GetObject: true, iam.GetObjectAttributes: true, iam.GetObjectTagging: true, iam.ListBucket: true, "s3:GetBucketLocation": true,

	iam.GetBucketACL: true, iam.GetBucketCORS: true, iam.GetBucketPolicy: true, iam.GetBucketWebsite: true,
	"s3:GetAccelerateConfiguration": true, "s3:GetBucketLogging": true, "s3:GetBucketNotification": true,
	"s3:GetBucketObjectLockConfiguration": true, "s3:GetBucketOwnershipControls": true, "s3:GetBucketPolicyStatus": true,
	"s3:GetBucketPublicAccessBlock": true, "s3:GetBucketRequestPayment": true, "s3:GetBucketTagging": true,
	"s3:GetBucketVersioning": true, "s3:GetEncryptionConfiguration": true, "s3:GetLifecycleConfiguration": true,
	"s3:GetReplicationConfiguration": true,
}

// PastConfig returns the configuration of an alias as of its moment: the bucket's row, with its
// versioning and object lock settings, and its documents. It returns errs.NoSuchBucket if that
// configuration was not kept, and a *Denied if the request is refused.
func (o *Objects) PastConfig(ctx context.Context, ask Ask) (*metapb.BucketRow, bucketconfig.Set, error) {
	const op = "objects.PastConfig"
	allowed, err := o.Bucket(ctx, ask)
	if err != nil {
		return nil, nil, err
	}
	q := &metapb.GetConfigQuery{Bucket: nameOf(allowed), Past: true}
	a, err := metaquery.GetConfig(ctx, o.meta.Read, q)
	if err != nil {
		return nil, nil, errs.Wrap(op, err)
	}
	row, set := a.GetBucket(), bucketconfig.Set{}
	if !bytes.Equal(row.GetId(), allowed.Id) || !a.Past {
		return nil, nil, errs.E(op, errs.NoSuchBucket, "the configuration of bucket %q at that moment is not kept", allowed.Name)
	}
	for _, d := range a.GetDocuments() {
		if err := set.Stored(d.Name, d.Document); err != nil {
			return nil, nil, errs.Wrap(op, err)
		}
	}
	return row, set, nil
}

// mayReadPast performs the additional authorization of a request to an alias. The action must be
// read-only, and the caller must belong to the bucket's account and be allowed undo:Read.
func (a *Ask) mayReadPast(row *metapb.BucketRow, r iam.Request) error {
	if a.Who == iam.Service {
		return nil
	}
	if !aliasActions[a.Action] {
		return &Denied{Bucket: row, final: true, cause: accessDenied("the alias " + row.Alias + " is read-only")}
	}
	r.Action = iam.ReadPast
	d := iam.DecideIdentity(&r)
	// A listing needs the right only on the keys that it can return.
	if !d.Allowed && !d.Denied && a.Action == iam.ListBucket && r.Facts != nil {
		if prefix := r.Facts("s3:prefix"); len(prefix) == 1 {
			r.Key, r.KeyIsPrefix = prefix[0], true
			d = iam.DecideIdentity(&r)
		}
	}
	if !d.Allowed || a.Who.CanonicalID != row.Owner {
		past := *a
		if a.Heard != nil {
			past.Action, d.Allowed = r.Action, false
			a.Heard(past, d)
		}
		return &Denied{Bucket: row, Decision: d, Action: r.Action, Resource: a.resource(), final: true,
			cause: accessDenied("reading a past moment needs a policy of the bucket's account that allows " + string(r.Action))}
	}
	if row.NotKept != "" {
		return errs.E("objects.Ask", errs.NoSuchBucket, "%s", row.NotKept)
	}
	if row.At.GetTimeMs() > time.Now().UnixMilli() {
		now := time.Now().UTC().Format(object.MomentLayout)
		return errs.E("objects.Ask", errs.NoSuchBucket, "the time of the alias is in the future; it is %s now", now)
	}
	return nil
}

// fillPage continues the listing of an alias while the coordinator has ended the page early, so
// that the client does not get a short page.
func (o *Objects) fillPage(ctx context.Context, q *metapb.ListObjectsQuery, page *metapb.ListObjectsAnswer) error {
	for page.Resume != "" {
		a, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_ListObjects{ListObjects: &metapb.ListObjectsQuery{
			Bucket: q.Bucket, Prefix: q.Prefix, Delimiter: q.Delimiter, Start: page.Resume, WantInline: q.WantInline,
			Limit: max(1, q.Limit-uint32(len(page.Entries))),
		}}})
		if err != nil {
			return err
		}
		next := a.GetListObjects()
		if string(next.GetBucket().GetId()) != string(page.Bucket.Id) || next.Bucket.NotKept != "" {
			return errs.E("objects.List", errs.Unavailable, "the alias has changed during the listing")
		}
		if len(page.Entries) == int(q.Limit) && len(next.Entries) > 0 {
			return nil // the page is full and stays marked as truncated
		}
		page.Entries = append(page.Entries, next.Entries...)
		page.Truncated, page.Resume = next.Truncated, next.Resume
	}
	return nil
}
