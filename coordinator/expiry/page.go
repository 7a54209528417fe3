package expiry

import (
	"context"
	"strings"
	"time"

	"minikv/coordinator/meta"
	"minikv/internal/meta/lifecycle"
	"minikv/proto/metapb"
)

// page collects the lifecycle actions that are due for one page of a bucket's versions or uploads.
type page struct {
	*Walker
	rules      *lifecycle.Rules
	now        time.Time
	items      []*metapb.ExpireItem
	next       *metapb.Walk // the scan's position after this page
	lastPrefix string       // the prefix at which the page ends
}

// read examines the next page of the versions or uploads that the rules cover, and reports whether
// more follow. A page may span several prefixes.
func (p *page) read(ctx context.Context) (more bool, err error) {
	prefixes, readPrefix := p.rules.VersionPrefixes(), p.readVersions
	if p.walk.Uploads {
		prefixes, readPrefix = p.rules.UploadPrefixes(), p.readUploads
	}
	for _, prefix := range prefixes {
		from := new(metapb.Walk)
		switch {
		case isPassed(prefix, p.skipTo), isPassed(prefix, p.walk.After):
			continue
		case strings.HasPrefix(p.walk.After, prefix):
			from = p.walk
		}
		p.lastPrefix = prefix
		if p.work >= pageRows {
			return true, nil
		}
		limit := uint32(pageRows - p.work)
		p.work += queryRows
		if more, err := readPrefix(ctx, prefix, from, limit); more || err != nil {
			return more, err
		}
	}
	return false, nil
}

// isPassed reports whether all keys with a prefix sort before key.
func isPassed(prefix, key string) bool { return prefix < key && !strings.HasPrefix(key, prefix) }

// readVersions examines up to limit versions under a prefix, after the position from.
func (p *page) readVersions(ctx context.Context, prefix string, from *metapb.Walk, limit uint32) (more bool, err error) {
	a, err := p.Metadata.Read(ctx, &metapb.Query{Asker: asker, Q: &metapb.Query_ListVersions{ListVersions: &metapb.ListVersionsQuery{
		Bucket: p.walk.Bucket, Prefix: prefix, After: from.After, AfterVersion: from.AfterId, Limit: limit,
	}}})
	if err != nil {
		return false, err
	}
	entries := a.GetListVersions().GetEntries()
	p.work += len(entries)
	for i, e := range entries {
		// This can be wrong for the last entry of a page. Apply checks again that a delete marker has no
		// older versions.
		lastOfKey := i+1 == len(entries) || entries[i+1].Key != e.Key
		p.checkVersion(e, lastOfKey)
		p.next.After, p.next.AfterId = e.Key, e.Row.Version
	}
	return a.GetListVersions().GetTruncated(), nil
}

// checkVersion adds an item to the page if a lifecycle action is due for the version. lastOfKey is
// true if no older version of the key follows on the page.
func (p *page) checkVersion(e *metapb.VersionEntry, lastOfKey bool) {
	row, item := e.Row, &metapb.ExpireItem{Key: e.Key, Id: e.Row.Version, Seen: meta.ExpirySeen(e.Row)}
	o := lifecycle.Object{Key: e.Key, Size: row.Size, Marker: row.DeleteMarker, Tags: func(yield func(k, v string) bool) {
		for _, t := range row.Tags {
			if !yield(t.Name, t.Value) {
				return
			}
		}
	}}
	modified, age := time.UnixMilli(row.ModifiedMs), lifecycle.Age{Since: time.UnixMilli(row.ModifiedMs)}
	if e.Latest || p.noncurrent.key != e.Key {
		p.noncurrent = noncurrentCount{key: e.Key}
	}
	switch {
	case !e.Latest:
		due, keep := p.rules.Older(p.Day, o, time.UnixMilli(row.ReplacedMs), p.now)
		if due && p.noncurrent.n >= keep {
			item.What, item.Keep = meta.ExpireVersion, uint32(keep)
		}
		age = lifecycle.Age{Since: time.UnixMilli(row.ReplacedMs), Noncurrent: true, Newer: p.noncurrent.n}
		p.noncurrent.n++
	case row.DeleteMarker:
		if lastOfKey && p.isDue(p.rules.Alone(p.Day, e.Key, modified)) {
			item.What = meta.ExpireMarker
		}
	case p.isDue(p.rules.Object(p.Day, o, modified)):
		item.What = meta.ExpireObject
	}
	if item.What == 0 {
		item.StorageClass = p.rules.Transition(p.Day, o, row.GetAttributes().GetStorageClass(), age, p.now)
		if item.StorageClass != "" {
			item.What = meta.ExpireClass
		}
	}
	if item.What != 0 {
		p.items = append(p.items, item)
	}
}

func (p *page) isDue(d lifecycle.Due) bool { return !d.At.IsZero() && !d.At.After(p.now) }

// readUploads is like readVersions for incomplete multipart uploads.
func (p *page) readUploads(ctx context.Context, prefix string, from *metapb.Walk, limit uint32) (more bool, err error) {
	a, err := p.Metadata.Read(ctx, &metapb.Query{Asker: asker, Q: &metapb.Query_ListUploads{ListUploads: &metapb.ListUploadsQuery{
		Bucket: p.walk.Bucket, Prefix: prefix, KeyMarker: from.After, UploadIdMarker: from.AfterId, Limit: limit,
	}}})
	if err != nil {
		return false, err
	}
	p.work += len(a.GetListUploads().GetEntries())
	for _, e := range a.GetListUploads().GetEntries() {
		u := e.Upload
		if p.isDue(p.rules.Upload(p.Day, u.Key, time.UnixMilli(u.InitiatedMs))) {
			p.items = append(p.items, &metapb.ExpireItem{What: meta.ExpireUpload, Key: u.Key, Id: u.Id})
		}
		p.next.After, p.next.AfterId = u.Key, u.Id
	}
	return a.GetListUploads().GetTruncated(), nil
}
