package tablemeta

import (
	"slices"
	"time"

	"github.com/go-faster/jx"
)

// Commit is a list of requirements and a list of updates for one table or view. It can be applied
// any number of times.
type Commit struct {
	kind         Kind
	requirements []step
	formats      []step // of a creation; they precede the updates
	updates      []step
	creates      bool
	scans        int // the updates that can scan a list
}

// step is a requirement or an update.
type step struct {
	run action
	raw jx.Raw
}

// action checks a requirement or applies an update, given its JSON object.
type action func(*builder, *object)

// removals are the updates of which an expiry sends one for each snapshot. They scan no list.
var removals = []string{
	"remove-snapshots", "remove-snapshot-ref", "remove-statistics", "remove-partition-statistics", "remove-encryption-key",
}

// Env has the values that the catalog contributes to new metadata.
type Env struct {
	Now time.Time
	// BaseFile is the location of the file that a commit replaces, for metadata-log.
	BaseFile string
	// UUID and Location are those of a new table or view, unless the request has its own.
	UUID     string
	Location string
}

// ParseCommit reads a CommitTableRequest or a CommitViewRequest, except for its identifier, and
// keeps body. It refuses unknown updates and requirements; Apply checks their arguments.
func ParseCommit(kind Kind, body []byte) (*Commit, error) {
	request := new(checker).request(body)
	c := &Commit{kind: kind}
	for v := range request.get("requirements").or("[]").elements() {
		name := v.peek("type").string()
		c.requirements = append(c.requirements, step{requirements[kind][name], v.raw})
		c.creates = c.creates || name == "assert-create"
		if requirements[kind][name] == nil {
			v.invalidf("the requirement %.80q is not supported for a %s", name, kind)
		}
	}
	for v := range request.get("updates").elements() {
		name := v.peek("action").string()
		s := step{updates[kind][name], v.raw}
		if s.run == nil {
			v.invalidf("the update %.80q is not supported for a %s", name, kind)
		}
		if !slices.Contains(removals, name) {
			c.scans++
		}
		// The format of a new table decides how its other updates are read.
		if c.creates && name == "upgrade-format-version" {
			c.formats = append(c.formats, s)
			continue
		}
		c.updates = append(c.updates, s)
	}
	if request.failed() {
		return nil, request.err
	}
	return c, nil
}

// Creates reports whether the commit requires that the table does not exist, as the end of a staged
// creation does.
func (c *Commit) Creates() bool { return c.creates }

// HasUpdates reports whether the commit has more than requirements.
func (c *Commit) HasUpdates() bool { return len(c.formats)+len(c.updates) > 0 }

// Apply checks the requirements against base, and returns the metadata with the updates. It returns
// base itself if there are none. A nil base is a table that does not exist.
func (c *Commit) Apply(base *Metadata, env Env) (*Metadata, error) {
	b := newBuilder(c.kind, base, env)
	if base == nil && !c.creates {
		b.conflictf("the %s does not exist", c.kind)
	}
	b.run(c.requirements)
	if b.failed() {
		return nil, b.err
	}
	if base != nil && !c.HasUpdates() {
		return base, nil
	}
	if limit := scansMax / max(b.longestList(), updatesMax); c.scans > limit {
		b.invalidf("the commit has %d updates, and the limit for this %s is %d: split it", c.scans, c.kind, limit)
	}
	b.run(c.formats)
	b.run(c.updates)
	return b.finish()
}
