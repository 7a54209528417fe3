package objects

import (
	"context"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// ListPage is one page of a bucket listing. It shows the bucket at a single Raft index (I4).
type ListPage struct {
	Bucket    *metapb.BucketRow
	Entries   []ListEntry
	Truncated bool
}

// ListEntry is one entry of a listing: a key with its object row, or a common prefix.
type ListEntry struct {
	Key string
	Row *metapb.ObjectRow // nil if Key is a common prefix
	// Inline is the object's inline data, if the query requested it and it has been loaded.
	Inline *metapb.InlineRow
	// hiddenTags holds the tags that were removed from Row because the caller may not read them.
	// Policy conditions still test them. It is a pointer so that the type stays comparable.
	hiddenTags *[]*metapb.Pair
}

// List returns a page of the current objects in the bucket that ask names. It omits the attributes
// and tags that the caller may not read. It returns errs.NoSuchBucket if there is no such bucket,
// and a *Denied if the request is refused.
func (o *Objects) List(ctx context.Context, ask Ask, q *metapb.ListObjectsQuery) (*ListPage, error) {
	if err := ask.requireAction(iam.ListBucket, iam.ListBucketVersions); err != nil {
		return nil, err
	}
	q.Bucket = string(ask.Bucket)
	var b bucketAccess
	page, err := o.list(ctx, q, func(row *metapb.BucketRow) (err error) {
		if b, err = o.loadAccess(ctx, row); err != nil {
			return err
		}
		return ask.authorize(b)
	})
	if err != nil {
		return nil, err
	}
	for i := range page.Entries {
		if row := page.Entries[i].Row; row != nil {
			b.setEffectiveOwner(&row.Owner)
		}
	}
	if ask.readsEverything(b) {
		return page, nil
	}
	for i := range page.Entries {
		if e := &page.Entries[i]; e.Row != nil {
			e.hiddenTags = ask.hideUnreadable(b, e.Key, e.Row)
		}
	}
	return page, nil
}

// readsEverything reports whether a caller who may list a bucket is its owner, and no rule can keep
// it from reading an object.
func (a *Ask) readsEverything(b bucketAccess) bool {
	return b.rules == nil && !b.ownership.Writers() && a.Who.Rights() == nil
}

// hideUnreadable removes from a listed row the attributes and tags that the caller may not read. It
// returns the removed tags, or nil.
func (a Ask) hideUnreadable(b bucketAccess, key string, row *metapb.ObjectRow) (hiddenTags *[]*metapb.Pair) {
	if object.AtOrigin(row) && row.Attributes == nil { // the entry has no attributes or tags to hide
		return nil
	}
	a.Action = iam.GetObject
	a.Key = object.Key(key)
	a.object = objectAccessOf(row)
	if a.authorize(b) != nil {
		row.Attributes = &metapb.Attributes{StorageClass: row.GetAttributes().GetStorageClass()}
	}
	a.Action = iam.GetObjectTagging
	if len(row.Tags) > 0 && a.authorize(b) != nil {
		hiddenTags, row.Tags = new(row.Tags), nil
	}
	return hiddenTags
}

// Names is one page of a listing, with only the fields that S3's listings show.
type Names struct {
	Bucket    *metapb.BucketRow
	Entries   []Name
	Truncated bool
}

// Name is one entry of a Names page: a key with its object's Summary, or a common prefix.
type Name struct {
	Key    string
	Prefix bool
	Summary
}

// ListNames is like List, but decodes only the fields that S3's listings show.
func (o *Objects) ListNames(ctx context.Context, ask Ask, q *metapb.ListObjectsQuery) (*Names, error) {
	const op = "objects.ListNames"
	if err := ask.requireAction(iam.ListBucket, iam.ListBucketVersions); err != nil {
		return nil, err
	}
	q.Bucket = string(ask.Bucket)
	var b bucketAccess
	l, err := o.listEncoded(ctx, op, q, func(row *metapb.BucketRow) (err error) {
		if b, err = o.loadAccess(ctx, row); err != nil {
			return err
		}
		return ask.authorize(b)
	})
	if err != nil {
		return nil, err
	}
	page := &Names{Bucket: l.Bucket, Truncated: l.Truncated, Entries: make([]Name, len(l.Entries))}
	var s Summary
	for i, e := range l.Entries {
		page.Entries[i] = Name{Key: e.Key, Prefix: len(e.Row) == 0}
		if len(e.Row) == 0 {
			continue
		}
		if err := s.read(e.Row); err != nil {
			return nil, errs.WrapKind(op, errs.Corrupt, err) // a page is never silently incomplete (I4)
		}
		page.Entries[i].Summary = s
		page.Entries[i].Owner = b.ownerOf(s.Owner)
	}
	return page, nil
}

func (o *Objects) list(ctx context.Context, q *metapb.ListObjectsQuery, may func(*metapb.BucketRow) error) (*ListPage, error) {
	const op = "objects.List"
	l, err := o.listEncoded(ctx, op, q, may)
	if err != nil {
		return nil, err
	}
	page := &ListPage{Bucket: l.Bucket, Truncated: l.Truncated, Entries: make([]ListEntry, len(l.Entries))}
	rows := make([]metapb.ObjectRow, len(l.Entries)) // one allocation for the page
	for i, e := range l.Entries {
		page.Entries[i].Key, page.Entries[i].Inline = e.Key, e.Inline
		if len(e.Row) == 0 {
			continue
		}
		if err := proto.Unmarshal(e.Row, &rows[i]); err != nil {
			return nil, errs.WrapKind(op, errs.Corrupt, err) // a page is never silently incomplete (I4)
		}
		page.Entries[i].Row = &rows[i]
	}
	if q.WantInline {
		o.fetchInline(ctx, page.Entries) // loads the inline data that did not fit into the page
	}
	return page, nil
}

// listEncoded reads a page of a listing whose rows are still encoded. It calls may with the
// bucket's row to authorize the listing.
func (o *Objects) listEncoded(ctx context.Context, op string, q *metapb.ListObjectsQuery, may func(*metapb.BucketRow) error) (*metapb.ListObjectsAnswer, error) {
	a, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_ListObjects{ListObjects: q}})
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	l := a.GetListObjects()
	if l.GetBucket() == nil {
		return nil, errs.E(op, errs.NoSuchBucket, "%s", q.GetBucket())
	}
	if err := may(l.Bucket); err != nil {
		return nil, err
	}
	return l, errs.Wrap(op, o.fillPage(ctx, q, l))
}
