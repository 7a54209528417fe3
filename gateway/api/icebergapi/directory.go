package icebergapi

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/iceberg"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// keepError is the reason why the catalog may not delete the files of a table.
type keepError string

func (e keepError) Error() string { return string(e) }

func keepf(format string, args ...any) error { return keepError(fmt.Sprintf(format, args...)) }

// directory is a table's own directory, which no other table used when it was opened (C4).
type directory struct {
	c      *call
	prefix string
	owner  iceberg.Identifier
	entry  iceberg.Entry
	// One of these objects changes whenever another table begins to use the directory.
	namespaces []stored
	lastClaim  stored

	earlierHistory string // another mark whose files checkMetadata has found to be the table's
}

// openDirectory returns a keepError unless the table owns the directory and is alone in it.
func (c *call) openDirectory(id iceberg.Identifier, e iceberg.Entry, prefix string) (*directory, error) {
	d := &directory{c: c, prefix: prefix, owner: id, entry: e}
	if err := d.checkOwner(); err != nil {
		return nil, err
	}
	// The tables of the namespace that holds the directory may use it without a claim.
	namespaces := []iceberg.Namespace{id.Namespace}
	if holder := iceberg.NamespaceOf(prefix); holder.Check() == nil && !slices.Equal(holder, id.Namespace) {
		namespaces = append(namespaces, holder)
	}
	keys := []string{iceberg.LastClaimKey(prefix)}
	for _, n := range namespaces {
		keys = append(keys, n.Key())
	}
	guards, err := c.lookUp(c.scanAsk(), keys...)
	if err != nil {
		return nil, err
	}
	d.lastClaim, d.namespaces = guards[0], guards[1:]
	for _, n := range namespaces {
		if err := d.checkEach(n.EntriesPrefix(), d.checkEntry); err != nil {
			return nil, err
		}
	}
	return d, d.checkEach(iceberg.ClaimsPrefix(prefix), d.checkClaim)
}

// checkOwner requires that the directory was made for the table. Outside the table's namespace, its
// claim must also show that the entry comes from someone who may write in the directory.
func (d *directory) checkOwner() error {
	location := d.c.location(d.prefix)
	switch {
	case d.owner.Namespace.Owns(d.prefix, d.entry.UUID):
		return nil
	case !iceberg.IsTableDirectory(d.prefix):
		return keepf("the name of its directory %s does not end with a UUID or 32 hex digits", location)
	case !iceberg.WasEmpty(d.prefix, d.entry.UUID):
		return keepf("its directory %s is not known to have been empty when the table was created", location)
	}
	claims, err := d.c.lookUp(d.c.scanAsk(), iceberg.ClaimKey(d.prefix, d.owner))
	if err != nil || claims[0].Row != nil {
		return err
	}
	return keepf("its location %s is not a directory of its namespace, and has no claim of the table", location)
}

// unshared returns the operations that fail a batch if another table has begun to use the
// directory.
func (d *directory) unshared() []objects.BatchOp {
	ops := []objects.BatchOp{d.lastClaim.check()}
	for _, record := range d.namespaces {
		ops = append(ops, record.check())
	}
	return ops
}

func (d *directory) checkEach(prefix string, check func(stored) error) error {
	for s, err := range d.c.objectsIn(prefix, "") {
		if err != nil {
			return err
		}
		if err := check(s); err != nil {
			return err
		}
	}
	return nil
}

// checkEntry refuses the entry of another table that uses the directory.
func (d *directory) checkEntry(s stored) error {
	id, ok := iceberg.ParseEntryKey(s.Key)
	if !ok || s.Key == d.owner.Key() {
		return nil
	}
	e, err := d.c.readEntry(s)
	switch {
	case err != nil:
		return err
	case strings.EqualFold(e.UUID, d.entry.UUID):
		return keepf("%s has the same UUID, and shares its files", id)
	case slices.Contains(e.Directories, d.prefix), strings.HasPrefix(e.Metadata, d.prefix):
		return keepf("%s has files in its directory", id)
	}
	return nil
}

func (d *directory) checkClaim(claim stored) error {
	key, err := d.c.read(claim, object.KeyBytesMax)
	if err != nil {
		return err
	}
	if _, ok := iceberg.ParseEntryKey(string(key)); !ok {
		return &damagedError{claim.Key, "it is not a claim"}
	}
	found, err := d.c.lookUp(d.c.scanAsk(), string(key))
	if err != nil {
		return err
	}
	return d.checkEntry(found[0])
}

// checkUnclaimed searches the whole catalog for tables that use the directory without a claim, as
// release 0.5.0 lets them in the directories that it does not know. The search passes over what the
// caller may not read, so that a tenant can still purge its own tables.
func (d *directory) checkUnclaimed() error {
	if iceberg.IsUUIDDirectory(d.prefix) {
		return nil
	}
	// A denied listing does not refuse the request, so the logs must not show it.
	defer func(decided decision) { d.c.used.request = decided }(d.c.used.request)
	for n, err := range d.c.readableNamespaces() {
		if err != nil {
			return err
		}
		if err := d.checkEach(n.EntriesPrefix(), d.checkReadableEntry); err != nil && !isDenied(err) {
			return err
		}
	}
	return nil
}

func (d *directory) checkReadableEntry(s stored) error {
	err := d.checkEntry(s)
	if isDenied(err) || isDamaged(err) {
		return nil
	}
	return err
}

// eachPage calls do with the keys of each page of files, unless one of them must be kept.
func (d *directory) eachPage(do func(keys []string) error) error {
	for page, err := range d.c.pages(&metapb.ListObjectsQuery{Prefix: d.prefix}) {
		if err != nil {
			return err
		}
		keys := make([]string, len(page))
		for i, s := range page {
			if err := d.checkFile(s); err != nil {
				return err
			}
			keys[i] = s.Key
		}
		if err := do(keys); err != nil {
			return err
		}
	}
	return nil
}

func (d *directory) checkFile(s stored) error {
	if _, isEntry := iceberg.ParseEntryKey(s.Key); isEntry || iceberg.IsNamespaceKey(s.Key) {
		return keepf("its directory holds a namespace, with the object %q", s.Key)
	}
	// A delete marker would hide such a file, and free nothing.
	if lock := s.Row.GetLock(); lock.GetHold() == object.HoldOn || lock.GetUntilMs() > time.Now().UnixMilli() {
		return keepf("object lock protects some of its files")
	}
	return d.checkMetadata(s)
}

// headBytes is how much of a metadata file is searched for its UUID, which is near the top.
const headBytes = 4 << 10

var uuidField = regexp.MustCompile(`"table-uuid"\s*:\s*"([^"]*)"`)

// checkMetadata refuses the metadata file of another table. That finds the tables that were dropped
// without a purge, and those that checkUnclaimed may not read. A directory that is named after its
// table is purged without this check, as in release 0.5.0.
func (d *directory) checkMetadata(s stored) error {
	isNamedAfterTable := iceberg.EndsWithUUID(d.prefix, d.entry.UUID) && d.owner.Namespace.Owns(d.prefix, d.entry.UUID)
	if isNamedAfterTable || !iceberg.IsMetadataKey(s.Key) {
		return nil
	}
	history := historyOf(s)
	if history != "" && (history == d.entry.History || history == d.earlierHistory) {
		return nil
	}
	head, err := d.c.readHead(s, headBytes)
	if err != nil {
		return err
	}
	if match := uuidField.FindSubmatch(head); match == nil || !strings.EqualFold(string(match[1]), d.entry.UUID) {
		return keepf("its directory holds the metadata file %q of another table", s.Key)
	}
	d.earlierHistory = history
	return nil
}

// historyOf returns the mark of a metadata file, or "" if the catalog has not written it.
func historyOf(s stored) string {
	for _, pair := range s.Row.GetAttributes().GetUserMetadata() {
		if pair.Name == iceberg.Mark {
			return pair.Value
		}
	}
	return ""
}

// checkAll returns an error unless the caller may delete every file.
func (d *directory) checkAll() error {
	return d.eachPage(func(keys []string) error {
		ops := make([]objects.BatchOp, len(keys))
		for i, key := range keys {
			ops[i] = objects.BatchOp{Key: object.Key(key), Delete: true}
		}
		_, err := d.c.Port.Objects.AuthorizeBatch(d.c.ctx(), d.c.scanAsk(), ops)
		return err
	})
}

// deleteAll deletes every file. It stops at a page that may have the files of a new claim.
func (d *directory) deleteAll() error {
	err := d.eachPage(func(keys []string) error {
		now, err := d.c.lookUpOne(d.lastClaim.Key)
		if err != nil {
			return err
		}
		if !now.same(d.lastClaim) {
			return keepf("another table has begun to use the directory")
		}
		return d.delete(slices.DeleteFunc(keys, func(key string) bool { return key == now.Key })...)
	})
	if err != nil || d.lastClaim.Row == nil {
		return err
	}
	return d.delete(d.lastClaim.Key)
}

func (d *directory) delete(keys ...string) error {
	for page := range slices.Chunk(keys, pageKeys) {
		if err := d.c.deletePage(page); err != nil {
			return err
		}
	}
	return nil
}

// deletePage does what DeleteObjects does. A batch would first copy the files from an origin.
func (c *call) deletePage(keys []string) (failed error) {
	var used usedKeys
	ask := c.ask(iam.DeleteObject)
	ask.Heard = used.hear
	permit, err := c.Port.Objects.Allow(c.ctx(), ask)
	if err != nil {
		return err
	}
	all := make([]*metapb.DeleteKey, len(keys))
	for i, key := range keys {
		all[i] = &metapb.DeleteKey{Key: key}
	}
	res, err := c.Port.Objects.Delete(c.ctx(), permit, all)
	if err != nil {
		return err
	}
	for i, r := range res.Results {
		if r.Failed {
			delete(used.keys, object.Key(keys[i]))
			failed = errs.E("icebergapi.deletePage", errs.Kind(r.Kind), "%s: %s", keys[i], r.Message)
		}
	}
	c.logDeleted(&used)
	return failed
}
