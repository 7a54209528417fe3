package standbyrpc

import (
	"bytes"
	"cmp"
	"context"

	"minikv/gateway/replication/standbyrpc/standbypb"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Range selects the versions of Key or, if Key is empty, those of all keys after After.
type Range struct{ Key, After string }

// Version is one version of a key as this site (Here) and the other site (There) list it. A row is
// nil if its site lacks the version. With SSE-KMS, Here.Seal.Master is the key's ARN, whereas
// There.Seal.Master is the key's name, or empty if the other site does not report it.
type Version struct {
	Key         string
	Here, There *metapb.ObjectRow
}

// Row returns Here, or There if this site lacks the version.
func (v Version) Row() *metapb.ObjectRow { return cmp.Or(v.Here, v.There) }

// Merge merges the version listings of both sites, and calls each for every version until each
// returns false or an error. The versions are ordered by key, and then newest first.
func Merge(ctx context.Context, local *Local, remote *Remote, r Range, each func(Version) (more bool, err error)) error {
	here, there := newListing(local.List, local, r), newListing(remote.Call, local, r)
	for {
		a, err := here.peek(ctx)
		if err != nil {
			return err
		}
		b, err := there.peek(ctx)
		if err != nil {
			return err
		}
		if a == nil && b == nil {
			return nil
		}
		var v Version
		order := compare(a, b)
		if order <= 0 {
			v.Key, v.Here = a.Key, a.Row
			here.page = here.page[1:]
		}
		if order >= 0 {
			v.Key, v.There = b.Key, b.Row
			there.page = there.page[1:]
		}
		if more, err := each(v); err != nil || !more {
			return err
		}
	}
}

// compare orders entries by key and then newest first, as a listing does. A nil entry sorts last.
func compare(a, b *metapb.VersionEntry) int {
	switch {
	case a == nil:
		return 1
	case b == nil:
		return -1
	}
	return cmp.Or(cmp.Compare(a.Key, b.Key), bytes.Compare(b.Row.Version, a.Row.Version))
}

// listing reads the versions of one site page by page.
type listing struct {
	list func(context.Context, *standbypb.Request) (*standbypb.Response, error)
	next *standbypb.Request // request for the next page; nil after the last page
	page []*metapb.VersionEntry
	last *metapb.VersionEntry
}

// Page sizes of listings. The first page for a single key is small, because most keys have few
// versions, and the query also reads the later keys that have the key as a prefix.
const (
	pageMax          = 1000
	firstKeyPageSize = 8
)

func newListing(list func(context.Context, *standbypb.Request) (*standbypb.Response, error), local *Local, r Range) *listing {
	q := &standbypb.Request{Operation: standbypb.Operation_LIST, State: local.State(), Key: r.Key, After: r.After, Limit: pageMax}
	if r.Key != "" {
		q.Limit = firstKeyPageSize
	}
	return &listing{list: list, next: q}
}

// peek returns the next entry without consuming it, or nil at the end. It returns an error if the
// listing is out of order, because a walk would otherwise remove versions by mistake.
func (l *listing) peek(ctx context.Context) (*metapb.VersionEntry, error) {
	if len(l.page) == 0 && l.next != nil {
		a, err := l.list(ctx, l.next)
		if err != nil {
			return nil, err
		}
		for i, e := range a.Entries {
			hasVersion := len(e.GetRow().GetVersion()) == object.VersionLen
			if !hasVersion || (l.last != nil && compare(l.last, e) >= 0) {
				return nil, errs.E("sites.Merge", errs.Corrupt, "the listing of versions is malformed at the key %q", e.GetKey())
			}
			l.last = e
			if e.Row.Seal != nil && i < len(a.KmsKeys) {
				e.Row.Seal.Master = a.KmsKeys[i]
			}
		}
		if l.page = a.Entries; a.Truncated && len(l.page) > 0 {
			l.next.After, l.next.AfterVersion = l.last.Key, l.last.Row.Version
			l.next.Limit = pageMax
		} else {
			l.next = nil
		}
	}
	if len(l.page) == 0 {
		return nil, nil
	}
	return l.page[0], nil
}
