package objects

import (
	"cmp"
	"context"
	"time"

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
}

// mayReadPast is the further check of a request to an alias: only the bucket's own account may read
// its past, and only with the right undo:Read.
func (a *Ask) mayReadPast(row *metapb.BucketRow, r iam.Request) error {
	if a.Who == iam.Service {
		return nil
	}
	if !aliasActions[a.Action] {
		return &Denied{Bucket: row, final: true, cause: refused("the alias " + row.Alias + " is read-only")}
	}
	r.Action = iam.ReadPast
	if d := iam.DecideIdentity(&r); !d.Allowed || a.Who.CanonicalID != row.Owner {
		if past := *a; a.Heard != nil {
			past.Action, d.Allowed = r.Action, false
			a.Heard(past, d)
		}
		return &Denied{Bucket: row, Decision: d, Action: r.Action, Resource: a.resource(), final: true,
			cause: refused("reading a past moment needs a policy of the bucket's account that allows " + string(r.Action))}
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
