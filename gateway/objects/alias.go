package objects

import (
	"bytes"
	"cmp"
	"context"
	"time"

	"minikv/gateway/documents"
	"minikv/gateway/iam"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// An alias is a read-only bucket that shows another one as of a moment. The metadata answers for it
// with the real bucket's row, so today's rules of that bucket decide.

// nameOf returns the name under which a bucket was asked for.
func nameOf(row *metapb.BucketRow) string { return cmp.Or(row.GetAlias(), row.GetName()) }

// aliasActions are all that can be done with an alias.
var aliasActions = map[iam.Action]bool{
	iam.GetObject: true, iam.GetObjectAttributes: true, iam.GetObjectTagging: true, iam.ListBucket: true, "s3:GetBucketLocation": true,

	iam.GetBucketACL: true, iam.GetBucketCORS: true, iam.GetBucketPolicy: true, iam.GetBucketWebsite: true,
	"s3:GetAccelerateConfiguration": true, "s3:GetBucketLogging": true, "s3:GetBucketNotification": true,
	"s3:GetBucketObjectLockConfiguration": true, "s3:GetBucketOwnershipControls": true, "s3:GetBucketPolicyStatus": true,
	"s3:GetBucketPublicAccessBlock": true, "s3:GetBucketRequestPayment": true, "s3:GetBucketTagging": true,
	"s3:GetBucketVersioning": true, "s3:GetEncryptionConfiguration": true, "s3:GetLifecycleConfiguration": true,
	"s3:GetReplicationConfiguration": true,
}

// PastConfig reads the configuration of an alias as of its moment: the documents, and the
// versioning and object lock of the row. errs.NoSuchBucket if that is not kept; *Denied.
func (o *Objects) PastConfig(ctx context.Context, ask Ask) (*metapb.BucketRow, documents.Set, error) {
	const op = "objects.PastConfig"
	allowed, err := o.Bucket(ctx, ask)
	if err != nil {
		return nil, nil, err
	}
	a, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_GetConfig{GetConfig: &metapb.GetConfigQuery{Bucket: nameOf(allowed), Past: true}}})
	if err != nil {
		return nil, nil, errs.Wrap(op, err)
	}
	row, set := a.GetGetConfig().GetBucket(), documents.Set{}
	if !bytes.Equal(row.GetId(), allowed.Id) || !a.GetGetConfig().Past {
		return nil, nil, errs.E(op, errs.NoSuchBucket, "the configuration of bucket %q at that moment is not kept", allowed.Name)
	}
	for _, d := range a.GetGetConfig().GetDocuments() {
		if err := set.Stored(d.Name, d.Document); err != nil {
			return nil, nil, errs.Wrap(op, err)
		}
	}
	return row, set, nil
}

// mayReadPast is the further check of a request to an alias: only the bucket's own account may read
// its past, and only with the right undo:Read.
func (a *Ask) mayReadPast(row *metapb.BucketRow, r iam.Request) error {
	if a.Who == iam.Service {
		return nil
	}
	if !aliasActions[a.Action] {
		return &Denied{Bucket: row, final: true, cause: accessDenied("the alias " + row.Alias + " is read-only")}
	}
	r.Action = iam.ReadPast
	if d := iam.DecideIdentity(&r); !d.Allowed || a.Who.CanonicalID != row.Owner {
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
		return errs.E("objects.Ask", errs.NoSuchBucket, "the time of the alias is in the future; it is %s now", time.Now().UTC().Format(object.MomentLayout))
	}
	return nil
}

// fillPage asks on while the metadata has ended a page of an alias early, so that no page is short.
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
			return nil // it is full, and truncated
		}
		page.Entries, page.Truncated, page.Resume = append(page.Entries, next.Entries...), next.Truncated, next.Resume
	}
	return nil
}
