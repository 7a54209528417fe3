package icebergapi

import (
	"cmp"
	"errors"
	"net/http"
	"path"
	"strconv"
	"strings"

	"go.uber.org/zap"

	"minikv/internal/iceberg"
)

func (c *call) drop() (any, error) {
	text := c.query.Get("purgeRequested")
	purge, err := strconv.ParseBool(cmp.Or(text, "false"))
	if err != nil {
		return nil, badRequest("The parameter purgeRequested is true or false, not %q.", text)
	}
	if purge {
		return nil, c.purge()
	}
	return c.attempt(func() (any, error) { return nil, c.tryDrop() }, c.id.Key())
}

// tryDrop deletes an entry, also a damaged one.
func (c *call) tryDrop() error {
	s, err := c.lookUpOne(c.id.Key())
	if err != nil {
		return err
	}
	e, err := c.readEntry(s)
	if isDamaged(err) {
		e.Kind = c.kind
	} else if err != nil {
		return err
	}
	if err := c.requireKind(&table{id: c.id, object: s, entry: e}); err != nil {
		return err
	}
	return c.write(s.remove())
}

// purge drops a table, and then deletes its directory, unless the table forbids that.
func (c *call) purge() error {
	var d *directory
	_, err := c.attempt(func() (_ any, err error) {
		d, err = c.tryDropForPurge()
		return nil, err
	}, c.id.Key(), c.id.Namespace.Key())
	if isDamaged(err) || errors.As(err, new(keepError)) {
		return badRequest("The table %s cannot be purged, and was not dropped: %v. "+
			"Drop it without a purge, which leaves its files. In Trino, that is CALL system.unregister_table(%s, %s).",
			c.id, err, sqlString(c.id.Namespace.String()), sqlString(c.id.Name))
	}
	if err != nil || d == nil {
		return err
	}
	if err := d.deleteAll(); err != nil {
		return errors.Join(newError(http.StatusInternalServerError, "ServiceFailureException",
			"The table %s was dropped, but some files stay in %s. The server's log has the reason.", c.id, c.location(d.prefix)), err)
	}
	return nil
}

func sqlString(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

// tryDropForPurge drops the table, provided that all its files may be deleted. It returns no
// directory if the table asks to keep its files.
func (c *call) tryDropForPurge() (*directory, error) {
	t, err := c.find()
	if err != nil {
		return nil, err
	}
	if err := c.readMetadata(t); err != nil {
		return nil, err
	}
	if !t.meta.GCEnabled() { // Only the manifests tell data files from others, so all files stay.
		return nil, c.write(t.object.remove())
	}
	prefix, err := c.onlyDirectory(t)
	if err != nil {
		return nil, err
	}
	t.meta = nil // its memory goes to the listings
	if err := c.hold(listingBytes); err != nil {
		return nil, err
	}
	d, err := c.openDirectory(t.id, t.entry, prefix)
	if err != nil {
		return nil, err
	}
	if err := d.checkUnclaimed(); err != nil {
		return nil, err
	}
	if err := d.checkAll(); err != nil {
		return nil, err
	}
	return d, c.write(append(d.unshared(), t.object.remove(), t.file.remove())...)
}

// onlyDirectory returns the location of a table, unless it is known to have files elsewhere.
func (c *call) onlyDirectory(t *table) (string, error) {
	directories, err := c.directoriesOf(t.meta)
	if err != nil {
		return "", keepf("it has a location outside the bucket, or one that is not valid")
	}
	home := directories[0]
	for _, earlier := range t.entry.Directories {
		if !strings.HasPrefix(home, earlier) {
			directories = append(directories, earlier)
		}
	}
	for _, path := range append(directories, t.entry.Metadata) {
		if !strings.HasPrefix(path, home) {
			return "", keepf("it has files outside its location, at %s", c.location(path))
		}
	}
	return home, nil
}

// deleteExpired deletes the metadata files that a commit has removed from the log, if the table
// asks for that. The commit has succeeded, so a failure is only logged.
func (c *call) deleteExpired(ch *change) {
	if len(ch.result.Expired()) == 0 {
		return
	}
	if err := c.tryDeleteExpired(ch); err != nil {
		c.Port.Log.Warn("old metadata files of an Iceberg table were not deleted", zap.String("request_id", c.ID),
			zap.String("bucket", string(c.bucket)), zap.Stringer("table", ch.id), zap.Error(err))
	}
}

func (c *call) tryDeleteExpired(ch *change) error {
	home, err := c.parseLocation(ch.result.Location())
	if err != nil {
		return err
	}
	// The logs must show the commit as allowed, even if the deletion is not.
	defer func(commit usedKeys) { c.used = commit }(c.used)
	c.used = usedKeys{}
	d, err := c.openDirectory(ch.id, iceberg.Entry{UUID: ch.result.UUID()}, home+"/")
	if err != nil {
		return err
	}
	var keys []string
	for _, location := range ch.result.Expired() {
		key, err := c.parseLocation(location)
		if _, isMetadata := iceberg.MetadataNumber(key); err == nil && isMetadata && path.Dir(key) == home+"/metadata" {
			keys = append(keys, key)
		}
	}
	if err := d.delete(keys...); err != nil || len(keys) == len(ch.result.Expired()) {
		return err
	}
	return keepf("some of them are not metadata files in %s/metadata", c.location(home))
}
