package replication

import (
	"context"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// feedKeysMax is the number of changes beyond which a cut finds its keys by a scan, which needs no
// memory for them.
const feedKeysMax = 1 << 20

// cutPlan finds what returns a bucket that no longer changes to the objects that its primary had at
// one term index. A version is late if the primary did not have it yet. See "Consistent promotion"
// in docs/protocol.md.
type cutPlan struct {
	read   metaquery.ReadFunc
	bucket *metapb.BucketRow
	limit  uint64 // the term index

	from, head uint64 // all late changes in the feed have numbers in (from, head]
	scans      bool   // the feed does not name all keys with late versions
	unsure     bool   // nor does it name all late removals and imports
}

// keyHistory is what the feed tells about a key, beyond the IDs of its versions.
type keyHistory struct {
	importedLate map[string]bool              // by version
	removals     map[string]*metapb.ChangeRow // by version
}

// keyCut is what a cut does to one key.
type keyCut struct {
	key  string
	kind string // see ops.CutKey; empty if the key stays as it is
	// had is the key's object before the cut, and want that after it. Either may be nil.
	had, want *metapb.ObjectRow
	newestMs  int64 // the time of the key's newest version or delete marker
}

// changes reports whether the cut writes a version of the key.
func (c keyCut) changes() bool { return c.had != c.want }

// size estimates the bytes of the rows that the cut writes for a key that it changes.
func (c keyCut) size() uint64 {
	const rows, rowBytes = 5, 32 // two versions, their stack, a change and the history
	size := uint64(proto.Size(c.had) + proto.Size(c.want) + rows*(rowBytes+len(c.key)))
	if c.want.GetInline() {
		size += c.want.Size
	}
	return size
}

// newCutPlan finds the part of a bucket's feed with the late changes. It takes a few queries.
func newCutPlan(ctx context.Context, read metaquery.ReadFunc, b *metapb.BucketRow, limit uint64) (*cutPlan, error) {
	p := &cutPlan{read: read, bucket: b, limit: limit}
	a, err := p.changes(ctx, 0, 0)
	if err != nil {
		return nil, err
	}
	first := max(a.Feed.Floor, a.Feed.ArrivedSince)
	p.from, p.head = a.Feed.Head, a.Feed.Head
	// Arrived never falls, so a binary search finds the last number up to which nothing was late.
	arrived := a.Feed.Arrived
	for low := first; p.hasLate(arrived) && low < p.from; {
		middle := low + (p.from-low)/2
		before, err := p.arrivedUpTo(ctx, middle)
		switch {
		case err != nil:
			return nil, err
		case p.hasLate(before):
			p.from, arrived = middle, before
		default:
			low = middle + 1
		}
	}
	switch {
	case !p.hasLate(arrived):
	case p.from > first:
		p.from--
	default:
		p.scans, p.unsure = true, arrived.Change > limit
	}
	p.scans = p.scans || p.head-p.from > feedKeysMax
	return p, nil
}

func (p *cutPlan) hasLate(a *metapb.Arrived) bool { return max(a.Version, a.Change) > p.limit }

func (p *cutPlan) isLate(version []byte) bool { return object.StampIndex(version) > p.limit }

var errFeedTrimmed = errs.E("replication.cutPlan", errs.Unavailable, "the change feed was trimmed while it was read; try again")

// changes reads the changes after a number.
func (p *cutPlan) changes(ctx context.Context, after uint64, limit uint32) (*metapb.ChangesAnswer, error) {
	q := &metapb.ChangesQuery{BucketId: p.bucket.Id, After: after, Limit: limit}
	answer, err := p.read(ctx, &metapb.Query{Q: &metapb.Query_Changes{Changes: q}})
	switch a := answer.GetChanges(); {
	case err != nil:
		return nil, err
	case a.GetFeed().GetArrived() == nil:
		return nil, invalid("the bucket %s is no longer part of a pair", p.bucket.Name)
	case limit > 0 && (len(a.Changes) == 0 || a.Changes[0].Number != after+1):
		return nil, errFeedTrimmed
	default:
		return a, nil
	}
}

// arrivedUpTo returns what had arrived with the change of the given number, which is not the last.
func (p *cutPlan) arrivedUpTo(ctx context.Context, number uint64) (*metapb.Arrived, error) {
	a, err := p.changes(ctx, number, 1)
	if err != nil {
		return nil, err
	}
	return a.Changes[0].Arrived, nil
}

// readFeed returns the keys after the given one that the late changes concern. The history of a key
// is nil if the IDs of its versions tell everything.
func (p *cutPlan) readFeed(ctx context.Context, after string) (map[string]*keyHistory, error) {
	keys := map[string]*keyHistory{}
	for number := p.from; number < p.head; {
		a, err := p.changes(ctx, number, pageSize)
		if err != nil {
			return nil, err
		}
		for _, c := range a.Changes {
			number = c.Number
			if c.Replica && c.Key > after {
				p.noteChange(keys, c)
			}
		}
	}
	return keys, nil
}

func (p *cutPlan) noteChange(keys map[string]*keyHistory, c *metapb.ChangeRow) {
	h, version := keys[c.Key], string(c.Version)
	switch {
	case p.isLate(c.Version):
		if !p.scans {
			keys[c.Key] = h
		}
		return
	case c.PrimaryIndex <= p.limit:
		// The exact index of a removal may follow an upper bound.
		if h != nil && c.PrimaryIndex > 0 && pairing.RemovesVersion(c) {
			delete(h.removals, version)
		}
		return
	case h == nil:
		h = &keyHistory{importedLate: map[string]bool{}, removals: map[string]*metapb.ChangeRow{}}
		keys[c.Key] = h
	}
	if pairing.RemovesVersion(c) {
		h.removals[version] = c
	} else {
		h.importedLate[version] = true
	}
}

// run calls each for the keys after the given one that may have to change, in ascending order. A
// scan also calls it for other keys now and then, to show its progress.
func (p *cutPlan) run(ctx context.Context, after string, each func(keyCut) error) error {
	histories, err := p.readFeed(ctx, after)
	if err != nil {
		return err
	}
	visit := func(key string) error {
		c, err := p.examine(ctx, key, histories[key])
		if err != nil {
			return err
		}
		return each(c)
	}
	fromFeed := slices.Sorted(maps.Keys(histories))
	if p.scans {
		if fromFeed, err = p.scan(ctx, after, fromFeed, visit); err != nil {
			return err
		}
	}
	for _, key := range fromFeed {
		if err := visit(key); err != nil {
			return err
		}
	}
	return nil
}

// scan visits the keys whose newest version is late, and those of fromFeed among them. It returns
// the keys of fromFeed that follow the last one.
func (p *cutPlan) scan(ctx context.Context, after string, fromFeed []string, visit func(string) error) ([]string, error) {
	skipped := 0
	for e, err := range metaquery.Versions(ctx, p.read, &metapb.ListVersionsQuery{Bucket: p.bucket.Name, After: after, Limit: pageSize}) {
		if err != nil {
			return nil, err
		}
		skipped++
		if !e.Latest || (!p.isLate(e.Row.Version) && skipped < pageSize) {
			continue
		}
		skipped = 0
		earlier, found := slices.BinarySearch(fromFeed, e.Key)
		for _, key := range slices.Concat(fromFeed[:earlier], []string{e.Key}) {
			if err := visit(key); err != nil {
				return nil, err
			}
		}
		fromFeed = fromFeed[earlier:]
		if found {
			fromFeed = fromFeed[1:]
		}
	}
	return fromFeed, nil
}

// examine decides what the cut does to a key. h may be nil.
func (p *cutPlan) examine(ctx context.Context, key string, h *keyHistory) (keyCut, error) {
	top, kept, err := p.versionsOf(ctx, key, h)
	if err != nil {
		return keyCut{}, err
	}
	c := keyCut{key: key, had: objectOrNil(top), want: objectOrNil(kept), newestMs: top.GetModifiedMs()}
	if removed := h.newestRemoved(); removed != nil && string(removed.Version) > string(kept.GetVersion()) {
		c.want = nil
		if !removed.DeleteMarker {
			c.kind = ops.CutGone
			return c, nil
		}
	}
	switch {
	case !c.changes():
	case c.want == nil:
		c.kind = ops.CutDelete
	case c.had == nil:
		c.kind = ops.CutUndelete
	default:
		c.kind = ops.CutRevert
	}
	return c, nil
}

// versionsOf returns the newest version of a key, and the newest one that is not late.
func (p *cutPlan) versionsOf(ctx context.Context, key string, h *keyHistory) (top, kept *metapb.ObjectRow, err error) {
	const fewVersions = 16
	for e, err := range metaquery.Versions(ctx, p.read, &metapb.ListVersionsQuery{Bucket: p.bucket.Name, Prefix: key, Limit: fewVersions}) {
		if err != nil || e.Key != key {
			return top, nil, err
		}
		if top == nil {
			top = e.Row
		}
		if importedLate := h != nil && h.importedLate[string(e.Row.Version)]; !importedLate && !p.isLate(e.Row.Version) {
			return top, e.Row, nil
		}
	}
	return top, nil, nil
}

func objectOrNil(row *metapb.ObjectRow) *metapb.ObjectRow {
	if row.GetDeleteMarker() {
		return nil
	}
	return row
}

// newestRemoved returns the removal of the newest version that the primary had at the cut's index
// and has removed since, or nil.
func (h *keyHistory) newestRemoved() (newest *metapb.ChangeRow) {
	if h == nil {
		return nil
	}
	for version, c := range h.removals {
		if !h.importedLate[version] && version > string(newest.GetVersion()) {
			newest = c
		}
	}
	return newest
}

// goneKeyBytesMax limits the keys in CutProgress.GoneKeys, to which one more may be added.
const goneKeyBytesMax = 4 << 10

// count adds a key to the progress of a cut.
func (c keyCut) count(n *metapb.CutProgress) {
	n.Cursor = c.key
	switch c.kind {
	case ops.CutRevert:
		n.Reverted++
	case ops.CutDelete:
		n.Deleted++
	case ops.CutUndelete:
		n.Undeleted++
	case ops.CutGone:
		n.Gone++
		size := 0
		for _, key := range n.GoneKeys {
			size += len(key) + 2
		}
		if size < goneKeyBytesMax {
			n.GoneKeys = append(n.GoneKeys, c.key)
		}
	}
}
