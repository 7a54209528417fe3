package softdelete

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"hash/maphash"
	"slices"
	"unicode/utf8"

	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// This file lists the deletions and overwrites of a bucket in groups. The metadata calls such a
// change a loss.

const (
	groupGapMs   = 10_000 // a longer pause of a caller ends its group
	groupsPage   = 50     // a page ends at the first pause of all callers after this many groups
	groupsMax    = 500    // a page ends after this many groups even without a pause
	groupKeysMax = 3      // keys that a group names as examples
	// lossRowsMax limits the rows of the history that one request reads, to a few seconds of work.
	lossRowsMax = 100_000
)

// lossReader reads the losses under a prefix for one request.
type lossReader struct {
	undo
	query   *metapb.LossesQuery
	visible func(key string) bool
	covered bool // a Deny covers a part of the prefix
}

// openLosses authorizes reading the losses of the bucket that had the name at a moment. Unlike
// findToList, it accepts a prefix that a Deny covers in part; the caller must then leave out the
// keys that are not visible.
func (u undo) openLosses(bucket, prefix, moment string) (*lossReader, error) {
	u.keys = &iam.Keys{Prefix: prefix}
	m, b, err := u.findWithRules(bucket, moment)
	if err != nil {
		return nil, err
	}
	r := &lossReader{undo: u, visible: u.visibleKeys(b), query: &metapb.LossesQuery{Bucket: bucket, BucketId: m.Bucket.Id, Prefix: prefix}}
	if !r.visible(prefix) {
		if err := u.authorizeListing(b); err != nil {
			return nil, err
		}
	}
	if m.Off {
		return nil, u.errOff(bucket)
	}
	r.covered = !u.mayList(b, *u.keys)
	return r, nil
}

func (u undo) readLosses(q *metapb.LossesQuery) (*metapb.LossesAnswer, error) {
	a, err := u.meta.Read(u.ctx, &metapb.Query{Q: &metapb.Query_Losses{Losses: q}})
	return a.GetLosses(), err
}

// each calls f for each loss, newest first, until f returns false or lossRowsMax rows were read. It
// returns the moment at which to continue, or nil at the end. f may return false only for the first
// loss of a command that it uses.
func (r *lossReader) each(f func(*metapb.Change) bool) (next []byte, err error) {
	for left := lossRowsMax; left > 0; {
		r.query.Limit = uint32(left)
		page, err := r.readLosses(r.query)
		if err != nil {
			return nil, err
		}
		for _, c := range page.Changes {
			if !f(c) {
				return afterCommand(c.Before), nil
			}
		}
		if len(page.Next) == 0 {
			return nil, nil
		}
		left, r.query.Until = left-int(page.Examined), page.Next
	}
	return r.query.Until, nil
}

func (u undo) changes(q *ops.ChangeGroupsRequest) (*ops.ChangeGroupsAnswer, error) {
	r, err := u.openLosses(q.Bucket, q.Prefix, "")
	if err != nil {
		return nil, err
	}
	if q.Token != "" {
		m, _ := object.ParseMoment(q.Token) // a malformed token has no stamp
		if m.Stamp == nil {
			return nil, u.fail(errs.Invalid, "the token %q is not the field next of an earlier page", q.Token)
		}
		r.query.Until = m.Stamp
	}
	a, all := &ops.ChangeGroupsAnswer{Groups: []ops.ChangeGroup{}, Hidden: r.covered}, newGrouper()
	next, err := r.each(func(c *metapb.Change) bool {
		if !r.visible(c.Key) {
			a.Hidden = true
			return true
		}
		return all.add(c)
	})
	a.Next = hex.EncodeToString(next)
	for _, g := range all.groups {
		g.ID, g.Before = groupID(q.Bucket, q.Prefix, g.first, g.last), hex.EncodeToString(g.first)
		g.Partial = next != nil && all.isOpen(g)
		a.Groups = append(a.Groups, g.ChangeGroup)
	}
	return a, err
}

// group is a run of one actor's losses.
type group struct {
	ops.ChangeGroup
	first, last []byte          // the moments just before its first and its last command
	counted     map[uint64]bool // the hashes of its keys, so that each object counts once
}

// grouper sorts losses, which arrive newest first, into groups.
type grouper struct {
	groups  []*group
	byActor map[string]*group // the oldest group of each actor
	oldest  *metapb.Change    // the last loss that was passed to add
	seed    maphash.Seed
}

func newGrouper() *grouper { return &grouper{byActor: map[string]*group{}, seed: maphash.MakeSeed()} }

// isOpen reports whether older losses can still join g.
func (x *grouper) isOpen(g *group) bool { return g != nil && g.FirstMs-x.oldest.TimeMs <= groupGapMs }

// add adds c to its group. It returns false instead if c belongs on the next page.
func (x *grouper) add(c *metapb.Change) bool {
	paused := x.oldest.GetTimeMs()-c.TimeMs > groupGapMs
	x.oldest = c
	g := x.byActor[c.By]
	if !x.isOpen(g) {
		pageEnds := len(x.groups) == groupsMax || (len(x.groups) >= groupsPage && paused)
		if pageEnds {
			return false
		}
		g = &group{last: c.Before, counted: map[uint64]bool{}}
		g.LastMs = c.TimeMs
		g.Prefix = c.Key
		g.Lifecycle = c.By == object.LifecycleActor
		g.AccessKey, g.User = object.CutActor(c.By)
		x.groups = append(x.groups, g)
		x.byActor[c.By] = g
	}
	// Changes arrive newest first, so each one moves the beginning of its group.
	g.first, g.FirstMs = c.Before, c.TimeMs
	g.Prefix = sharedPrefix(g.Prefix, c.Key)
	if !slices.Contains(g.Keys, c.Key) {
		g.Keys = append(g.Keys, c.Key)
		slices.Sort(g.Keys)
		g.Keys = g.Keys[:min(len(g.Keys), groupKeysMax)]
	}
	g.count(c, maphash.String(x.seed, c.Key))
	return true
}

// count counts a loss. An object that was both overwritten and deleted counts by its last change.
func (g *group) count(c *metapb.Change, hash uint64) {
	switch {
	case c.Kind == object.ChangeVersions:
		g.Versions++
		g.Bytes += c.Size
	case c.Kind == object.ChangeAmended:
		g.Amended++
	case g.counted[hash]:
	case c.Kind == object.ChangeDeleted:
		g.Deleted++
		g.Bytes += c.Size
		g.counted[hash] = true
	default:
		g.Overwritten++
		g.Bytes += c.Size
		g.counted[hash] = true
	}
}

// sharedPrefix returns the longest common prefix of a and b that ends between two characters.
func sharedPrefix(a, b string) string {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	for n > 0 && n < len(a) && !utf8.RuneStart(a[n]) {
		n--
	}
	return a[:n]
}

// commandMoment returns the moment just before a command, which is given by the index of its entry
// in the Raft log and its number in that entry.
func commandMoment(index uint64, number uint16) []byte {
	return append(binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint64(nil, index), number), 0, 0)
}

func splitMoment(moment []byte) (index uint64, number uint16) {
	return binary.BigEndian.Uint64(moment), binary.BigEndian.Uint16(moment[8:])
}

// afterCommand returns the moment just after the command that follows the given moment.
func afterCommand(moment []byte) []byte {
	index, number := splitMoment(moment)
	if number+1 == 0 {
		index++
	}
	return commandMoment(index, number+1)
}

// groupID names a group by its first and last command. The checksum binds the ID to the bucket and
// prefix of the listing, because the same commands may have changed other keys too.
func groupID(bucket, prefix string, first, last []byte) string {
	i, m := splitMoment(first)
	j, n := splitMoment(last)
	span := fmt.Sprintf("%x.%x-%x.%x", i, m, j, n)
	return fmt.Sprintf("%s-%08x", span, crc32.ChecksumIEEE([]byte(span+" "+bucket+"/"+prefix)))
}

// parseGroupID is the inverse of groupID.
func parseGroupID(bucket, prefix, id string) (first, last []byte, ok bool) {
	var i, j uint64
	var m, n uint16
	_, err := fmt.Sscanf(id, "%x.%x-%x.%x-", &i, &m, &j, &n)
	first, last = commandMoment(i, m), commandMoment(j, n)
	return first, last, err == nil && bytes.Compare(first, last) <= 0 && id == groupID(bucket, prefix, first, last)
}
