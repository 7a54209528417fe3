package origin

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// keyRange says which keys a page is to have.
type keyRange struct {
	prefix, delimiter string
	after             string // exclusive, or a common prefix that was shown
	start, end        string // of a range: inclusive, exclusive; "": no bound
}

// localPage is a part of a page as this store has it, at one moment.
type localPage[E any] struct {
	entries []E
	more    bool // entries follow the last one
	gone    *metapb.Gone
}

// completeUpTo is the last key up to which the part is complete, but at most limit. "" stands for
// no bound.
func (h *localPage[E]) completeUpTo(key func(E) string, limit string) string {
	bound := func(last string) {
		if limit == "" || last < limit {
			limit = last
		}
	}
	if n := len(h.entries); h.more && n > 0 {
		bound(key(h.entries[n-1]))
	}
	if n := len(h.gone.GetKeys()); h.gone.GetTruncated() && n > 0 {
		bound(h.gone.Keys[n-1])
	}
	return limit
}

// lister merges pages of this store with those of the origin.
type lister[E any] struct {
	s     *Store
	b     *metapb.BucketRow
	want  keyRange
	limit int
	// readLocal gives entries of this store after those that it gave last, or after a key beyond them.
	readLocal func(ctx context.Context, after string, limit int) (localPage[E], error)
	key       func(E) string
	convert   func(listEntry) (E, error)
}

// page gives at most limit entries; more: there are others.
func (l *lister[E]) page(ctx context.Context) (all []E, more bool, err error) {
	src, err := l.s.source(ctx, l.b)
	if err != nil {
		return nil, false, err
	}
	for after := l.want.after; ; {
		remote, moreRemote, err := l.readOrigin(ctx, src, after)
		if err != nil {
			return nil, false, err
		}
		local, err := l.readLocal(ctx, after, l.limit+1-len(all))
		if err != nil {
			return nil, false, err
		}
		end := ""
		if moreRemote {
			end = remote[len(remote)-1].Key
		}
		end = local.completeUpTo(l.key, end) // up to end both stores are known, and what is gone here
		both, err := l.merge(ctx, local, remote, end)
		if err != nil {
			return nil, false, err
		}
		if all = append(all, both...); len(all) > l.limit {
			return all[:l.limit], true, nil
		}
		if end == "" {
			return all, false, nil
		}
		after = end
	}
}

// readOrigin is a page of the origin, within the bounds of a range.
func (l *lister[E]) readOrigin(ctx context.Context, src *source, after string) (page []listEntry, more bool, err error) {
	var first []listEntry
	if l.want.start > after {
		after = l.want.start
		d, err := src.lookup(ctx, after, 0) // pages begin behind a key
		if err != nil {
			return nil, false, err
		}
		if d.row != nil && strings.HasPrefix(after, l.want.prefix) {
			first = []listEntry{{Key: after, row: d.row}}
		}
	}
	if page, more, err = src.list(ctx, l.want.prefix, l.want.delimiter, after); err != nil {
		return nil, false, err
	}
	page = append(first, page...)
	if l.want.end != "" {
		if i := slices.IndexFunc(page, func(f listEntry) bool { return f.Key >= l.want.end }); i >= 0 {
			return page[:i], false, nil
		}
	}
	return page, more, nil
}

// merge puts entries up to end in order. Those of this store hide the origin's, and so
// does what is gone here.
func (l *lister[E]) merge(ctx context.Context, local localPage[E], remote []listEntry, end string) (all []E, err error) {
	known := make(map[string]bool, len(local.entries))
	for _, e := range local.entries {
		known[l.key(e)] = true
	}
	gone := make(map[string]bool, len(local.gone.GetKeys()))
	for _, key := range local.gone.GetKeys() {
		gone[key] = true
	}
	rest := local.entries
	upTo := func(key string) { // takes those of this store before a key
		for len(rest) > 0 && (key == "" || l.key(rest[0]) < key) && (end == "" || l.key(rest[0]) <= end) {
			all, rest = append(all, rest[0]), rest[1:]
		}
	}
	for _, f := range remote {
		if end != "" && f.Key > end {
			break
		}
		if known[f.Key] {
			continue
		}
		if gone[f.Key] {
			if !f.isPrefix {
				continue
			}
			if _, some, err := l.s.objectLister(l.b, &metapb.ListObjectsQuery{Bucket: l.b.Name, Prefix: f.Key}, 0).page(ctx); err != nil {
				return nil, err
			} else if !some { // all below the prefix are
				continue
			}
		}
		upTo(f.Key)
		e, err := l.convert(f)
		if err != nil {
			return nil, err
		}
		all = append(all, e)
	}
	upTo("")
	return all, nil
}

// goneMax is how many keys that are gone come with a page.
const goneMax = 1000

// objectLister lists current objects.
func (s *Store) objectLister(b *metapb.BucketRow, q *metapb.ListObjectsQuery, limit int) *lister[*metapb.ListEntry] {
	return &lister[*metapb.ListEntry]{
		s: s, b: b, limit: limit,
		want: keyRange{prefix: q.Prefix, delimiter: q.Delimiter, after: q.After, start: q.Start, end: q.End},
		readLocal: func(ctx context.Context, after string, limit int) (localPage[*metapb.ListEntry], error) {
			part := proto.CloneOf(q)
			part.After, part.Limit, part.WantGone = after, uint32(limit), goneMax
			a, err := s.Metadata.Read(ctx, &metapb.Query{Q: &metapb.Query_ListObjects{ListObjects: part}})
			if err == nil {
				err = s.checkSameOrigin(b, a.GetListObjects().GetBucket())
			}
			return localPage[*metapb.ListEntry]{a.GetListObjects().GetEntries(), a.GetListObjects().GetTruncated(), a.GetListObjects().GetGone()}, err
		},
		key: (*metapb.ListEntry).GetKey,
		convert: func(f listEntry) (*metapb.ListEntry, error) {
			if f.isPrefix {
				return &metapb.ListEntry{Key: f.Key}, nil
			}
			row, err := proto.Marshal(f.rowIn(b))
			return &metapb.ListEntry{Key: f.Key, Row: row}, err
		},
	}
}

// checkSameOrigin refuses to go on with a bucket whose origin is another one by now: pages of two
// would be one.
func (s *Store) checkSameOrigin(b, now *metapb.BucketRow) error {
	if string(now.GetId()) == string(b.Id) && now.Origin == b.Origin {
		return nil
	}
	s.rememberBucket(now)
	return errs.E("origin.list", errs.Unavailable, "the origin of the bucket %s was changed or removed during the listing", b.Name)
}

// rowIn is the row that a key of the list has here.
func (f *listEntry) rowIn(b *metapb.BucketRow) *metapb.ObjectRow {
	row := f.row
	if row == nil {
		row = newRow(f.ETag, f.Size, f.LastModified)
		if class := classOf(f.StorageClass); class != "" {
			row.Attributes = &metapb.Attributes{StorageClass: class}
		}
	}
	row.Owner = b.Owner
	return row
}

func (s *Store) listObjects(ctx context.Context, b *metapb.BucketRow, q *metapb.ListObjectsQuery) (*metapb.Answer, error) {
	if q.Reverse {
		return nil, errs.E("origin.list", errs.Unsupported, "a bucket with an origin cannot be listed in reverse order until you run minikv origin end")
	}
	a := &metapb.ListObjectsAnswer{Bucket: b}
	var err error
	if q.Limit > 0 {
		a.Entries, a.Truncated, err = s.objectLister(b, q, int(q.Limit)).page(ctx)
	}
	return &metapb.Answer{A: &metapb.Answer_ListObjects{ListObjects: a}}, err
}

// listVersions shows what is at the origin as the null version of its key.
func (s *Store) listVersions(ctx context.Context, b *metapb.BucketRow, q *metapb.ListVersionsQuery) (*metapb.Answer, error) {
	a := &metapb.ListVersionsAnswer{Bucket: b}
	at, version := q.After, q.AfterVersion // where the last entry of this store was
	l := &lister[*metapb.VersionEntry]{
		s: s, b: b, limit: int(q.Limit), want: keyRange{prefix: q.Prefix, delimiter: q.Delimiter, after: q.After},
		readLocal: func(ctx context.Context, after string, limit int) (h localPage[*metapb.VersionEntry], err error) {
			part := proto.CloneOf(q)
			part.After, part.AfterVersion, part.Limit, part.WantGone = after, nil, uint32(limit), goneMax
			if after == at { // else all of its versions were shown
				part.AfterVersion = version
			}
			r, err := s.Metadata.Read(ctx, &metapb.Query{Q: &metapb.Query_ListVersions{ListVersions: part}})
			if err == nil {
				err = s.checkSameOrigin(b, r.GetListVersions().GetBucket())
			}
			h = localPage[*metapb.VersionEntry]{r.GetListVersions().GetEntries(), r.GetListVersions().GetTruncated(), r.GetListVersions().GetGone()}
			if n := len(h.entries); h.more && n > 0 {
				at, version = h.entries[n-1].Key, h.entries[n-1].Row.GetVersion()
			}
			return h, err
		},
		key: (*metapb.VersionEntry).GetKey,
		convert: func(f listEntry) (*metapb.VersionEntry, error) {
			if f.isPrefix {
				return &metapb.VersionEntry{Key: f.Key}, nil
			}
			return &metapb.VersionEntry{Key: f.Key, Row: f.rowIn(b), Latest: true}, nil
		},
	}
	var err error
	if q.Limit > 0 {
		a.Entries, a.Truncated, err = l.page(ctx)
	}
	return &metapb.Answer{A: &metapb.Answer_ListVersions{ListVersions: a}}, err
}

// decodeRow is the row of an entry; nil: it is a common prefix.
func decodeRow(e *metapb.ListEntry) (*metapb.ObjectRow, error) {
	if len(e.Row) == 0 {
		return nil, nil
	}
	row := new(metapb.ObjectRow)
	return row, errs.WrapKind("origin.list", errs.Corrupt, proto.Unmarshal(e.Row, row))
}
