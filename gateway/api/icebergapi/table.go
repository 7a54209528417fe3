package icebergapi

import (
	"encoding/json"
	"slices"
	"strings"

	"minikv/internal/iceberg"
	"minikv/internal/iceberg/tablemeta"
)

// metadataCopies covers a metadata file, its successor, the indexes of both, and the response.
const metadataCopies = 6

// table is a table or a view as one attempt has read it, or a name that is free.
type table struct {
	id     iceberg.Identifier
	object stored              // the entry's
	entry  iceberg.Entry       // zero if the name is free
	file   stored              // set by readMetadata
	meta   *tablemeta.Metadata // set by readMetadata
}

func (t *table) exists() bool { return t.object.size() > 0 }

// isEntry reports whether an object from a listing takes a name in a namespace.
func isEntry(s stored) bool {
	_, ok := iceberg.ParseEntryKey(s.Key)
	return ok && s.size() > 0
}

// readEntry returns the zero Entry if the object is missing or empty.
func (c *call) readEntry(s stored) (iceberg.Entry, error) {
	if s.size() == 0 {
		return iceberg.Entry{}, nil
	}
	text, err := c.read(s, iceberg.EntryBytesMax)
	if err != nil {
		return iceberg.Entry{}, err
	}
	e, err := iceberg.ParseEntry(text)
	if err != nil {
		return e, &damagedError{s.Key, err.Error()}
	}
	return e, nil
}

// readEntries returns the entries that the names had at one moment.
func (c *call) readEntries(ids ...iceberg.Identifier) ([]*table, error) {
	keys := make([]string, len(ids))
	for i, id := range ids {
		keys[i] = id.Key()
	}
	found, err := c.lookUp(c.ask(""), keys...)
	if err != nil {
		return nil, err
	}
	if err := c.holdRecords(found...); err != nil {
		return nil, err
	}
	tables := make([]*table, len(ids))
	for i, s := range found {
		e, err := c.readEntry(s)
		if err != nil {
			return nil, err
		}
		tables[i] = &table{id: ids[i], object: s, entry: e}
	}
	return tables, nil
}

// requireKind refuses a name that is not that of the route's kind, table or view.
func (c *call) requireKind(t *table) error {
	if t.entry.Kind == c.kind {
		return nil
	}
	return c.revealAbsence(t.object.Key, noSuchEntry(c.kind, t.id))
}

// find returns the entry that the request's path names.
func (c *call) find() (*table, error) {
	tables, err := c.readEntries(c.id)
	if err != nil {
		return nil, err
	}
	return tables[0], c.requireKind(tables[0])
}

// readMetadata reads the metadata files of those tables that exist, and reserves the memory for
// changing them.
func (c *call) readMetadata(tables ...*table) error {
	tables = slices.DeleteFunc(slices.Clone(tables), func(t *table) bool { return !t.exists() })
	keys := make([]string, len(tables))
	for i, t := range tables {
		keys[i] = t.entry.Metadata
	}
	files, err := c.lookUp(c.ask(""), keys...)
	if err != nil {
		return err
	}
	if err := c.holdFiles(files...); err != nil {
		return err
	}
	for i, t := range tables {
		t.file = files[i]
		if err := c.readFile(t); err != nil {
			return err
		}
	}
	return nil
}

// holdFiles reserves the memory for some metadata files, for what the request adds to them, and
// for the record of a new table's namespace.
func (c *call) holdFiles(files ...stored) error {
	size := totalSize(files)
	if size > c.catalog.metadataMax {
		return c.errMetadataSize()
	}
	return c.hold(metadataCopies * (size + int64(len(c.body)) + iceberg.NamespaceBytesMax))
}

func (c *call) errMetadataSize() error {
	return badRequest("The metadata of the request's tables has more than %d bytes. "+
		"Expire snapshots, commit fewer tables at once, or raise a low memory limit of the server.", c.catalog.metadataMax)
}

func (c *call) readFile(t *table) error {
	if t.file.Row == nil {
		return c.explainMissingFile(t)
	}
	text, err := c.read(t.file, c.catalog.metadataMax)
	if err != nil {
		return err
	}
	// A forged entry can name any object, so the parser's error, which quotes it, stays out of logs.
	if t.meta, err = tablemeta.Parse(tablemeta.Kind(t.entry.Kind), text); err != nil {
		return &damagedError{t.file.Key, "it is not Iceberg metadata of a supported format"}
	}
	if !strings.EqualFold(t.meta.UUID(), t.entry.UUID) {
		return &damagedError{t.object.Key, "its UUID differs from that of its metadata file"}
	}
	return nil
}

// explainMissingFile tells damage from a later commit or purge that has deleted the file.
func (c *call) explainMissingFile(t *table) error {
	now, err := c.lookUpOne(t.object.Key)
	if err != nil {
		return err
	}
	if !now.same(t.object) {
		return errChanged
	}
	return c.revealAbsence(t.file.Key, &damagedError{t.file.Key, "it does not exist"})
}

// describe returns the response with the metadata of a table. key is empty for a staged table.
func (c *call) describe(key string, text []byte) json.RawMessage {
	head := `{"metadata":`
	if key != "" {
		head = `{"metadata-location":` + string(quote(c.location(key))) + `,"metadata":`
	}
	return slices.Concat([]byte(head), text, []byte(`,"config":{}}`))
}
