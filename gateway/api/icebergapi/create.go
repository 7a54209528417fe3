package icebergapi

import (
	"time"

	"minikv/internal/iceberg"
	"minikv/internal/iceberg/tablemeta"
	"minikv/proto/metapb"
)

// parseCreation returns the fields of a request to create a table or view that package tablemeta
// does not read.
func parseCreation(kind iceberg.Kind, body []byte) (name string, staged bool, err error) {
	type common struct {
		Name                         string
		Location, Schema, Properties ignored
	}
	if kind == iceberg.View {
		var q struct {
			common
			Version ignored `json:"view-version"`
		}
		err = decode(body, &q)
		return q.Name, false, err
	}
	var q struct {
		common
		Spec   ignored `json:"partition-spec"`
		Order  ignored `json:"write-order"`
		Staged bool    `json:"stage-create"`
	}
	err = decode(body, &q)
	return q.Name, q.Staged, err
}

// setName completes the request's identifier with the name in its body.
func (c *call) setName(name string) error {
	if err := checkIdentifier(iceberg.Identifier{Namespace: c.id.Namespace, Name: name}); err != nil {
		return err
	}
	c.id.Name = name
	return nil
}

func (c *call) create() (any, error) {
	name, staged, err := parseCreation(c.kind, c.body)
	if err != nil {
		return nil, err
	}
	if err := c.setName(name); err != nil {
		return nil, err
	}
	return c.attempt(func() (any, error) { return c.tryCreate(staged) }, c.id.Namespace.Key())
}

func (c *call) tryCreate(staged bool) (any, error) {
	t, err := c.findFree(false)
	if err != nil {
		return nil, err
	}
	if err := c.holdFiles(); err != nil {
		return nil, err
	}
	m, err := c.firstMetadata(t.id, func(env tablemeta.Env) (*tablemeta.Metadata, error) {
		m, err := tablemeta.Create(tablemeta.Kind(c.kind), c.body, env)
		return m, metadataError(t.id, err)
	})
	if err != nil {
		return nil, err
	}
	b := batch{c: c}
	key, err := b.putMetadata(t, m)
	if err != nil {
		return nil, err
	}
	if staged { // nothing is stored, because Trino refuses a location that has files
		return c.describe("", m.JSON()), b.check()
	}
	return c.describe(key, m.JSON()), b.write()
}

// firstMetadata lets build make the metadata of a new table or view. If the request names an empty
// table directory and leaves the UUID to the catalog, the UUID records that for a purge.
func (c *call) firstMetadata(id iceberg.Identifier, build func(tablemeta.Env) (*tablemeta.Metadata, error)) (*tablemeta.Metadata, error) {
	parent, err := c.tablesPrefix(id.Namespace)
	if err != nil {
		return nil, err
	}
	standard, uuid := iceberg.NewDirectory(parent, id.Name)
	env := tablemeta.Env{Now: time.Now(), UUID: uuid, Location: c.location(standard)}
	m, err := build(env)
	if err != nil || m.UUID() != env.UUID || m.Location() == env.Location {
		return m, err
	}
	key, err := c.parseLocation(m.Location())
	if err != nil || !iceberg.IsTableDirectory(key+"/") {
		return m, err
	}
	if empty, err := c.isKnownEmpty(key + "/"); err != nil || !empty {
		return m, err
	}
	env.UUID = iceberg.NewUUIDIn(key + "/")
	return build(env)
}

// isKnownEmpty reports false if the caller may not list the directory.
func (c *call) isKnownEmpty(directory string) (bool, error) {
	defer func(used decision) { c.used.request = used }(c.used.request) // a refusal is not the request's
	for page, err := range c.pages(&metapb.ListObjectsQuery{Prefix: directory, Limit: 1}) {
		if isDenied(err) {
			return false, nil
		}
		if err != nil || len(page) > 0 {
			return false, err
		}
	}
	return true, nil
}

// findFree returns the state of the request's name, which must be free. With overwrite, it may also
// have an entry of the route's kind.
func (c *call) findFree(overwrite bool) (*table, error) {
	tables, err := c.readEntries(c.id)
	if err != nil {
		return nil, err
	}
	t := tables[0]
	replaces := overwrite && t.entry.Kind == c.kind
	if t.exists() && !replaces {
		return nil, alreadyExists(string(t.entry.Kind), t.id)
	}
	if t.exists() {
		return t, nil
	}
	return t, c.checkHasNoTwin(c.id)
}

func (c *call) register() (any, error) {
	var q struct {
		Name      string
		Location  string `json:"metadata-location"`
		Overwrite bool
	}
	if err := decode(c.body, &q); err != nil {
		return nil, err
	}
	if err := c.setName(q.Name); err != nil {
		return nil, err
	}
	key, err := c.parseLocation(q.Location)
	if err != nil {
		return nil, err
	}
	return c.attempt(func() (any, error) { return c.tryRegister(key, q.Overwrite) }, c.id.Namespace.Key(), c.id.Key())
}

func (c *call) tryRegister(key string, overwrite bool) (any, error) {
	t, err := c.findFree(overwrite)
	if err != nil {
		return nil, err
	}
	file, err := c.lookUpOne(key)
	if err != nil {
		return nil, err
	}
	m, err := c.readRegistered(file)
	if err != nil {
		return nil, err
	}
	var earlier []string
	if t.entry.UUID == m.UUID() {
		earlier = t.entry.Directories
	}
	b := batch{c: c}
	b.add(file.check()) // a purge deletes the file together with its entry
	if err := b.putEntry(t, m, iceberg.Entry{Metadata: key, Directories: earlier}); err != nil {
		return nil, err
	}
	return c.describe(key, m.JSON()), b.write()
}

func (c *call) readRegistered(file stored) (*tablemeta.Metadata, error) {
	if file.Row == nil {
		return nil, c.revealAbsence(file.Key, badRequest("The metadata file %s does not exist.", c.location(file.Key)))
	}
	if err := c.holdFiles(file); err != nil {
		return nil, err
	}
	text, err := c.read(file, c.catalog.metadataMax)
	if isDamaged(err) {
		return nil, metadataError(c.id, err)
	}
	if err != nil {
		return nil, err
	}
	m, err := tablemeta.Parse(tablemeta.Kind(c.kind), text)
	if err != nil {
		return nil, privateError{badRequest("The file %s is not the uncompressed metadata of a %s: %v.", c.location(file.Key), c.kind, err)}
	}
	return m, nil
}

func (c *call) rename() (any, error) {
	var q struct{ Source, Destination iceberg.Identifier }
	if err := decode(c.body, &q); err != nil {
		return nil, err
	}
	for _, id := range []iceberg.Identifier{q.Source, q.Destination} {
		if err := checkIdentifier(id); err != nil {
			return nil, err
		}
	}
	c.id = q.Source
	return c.attempt(func() (any, error) { return nil, c.tryRename(q.Destination) }, c.id.Key(), q.Destination.Namespace.Key())
}

func (c *call) tryRename(destination iceberg.Identifier) error {
	tables, err := c.readEntries(c.id, destination)
	if err != nil {
		return err
	}
	from, to := tables[0], tables[1]
	if err := c.requireKind(from); err != nil {
		return err
	}
	if to.exists() {
		return alreadyExists(string(to.entry.Kind), to.id)
	}
	if err := c.checkHasNoTwin(destination, c.id); err != nil {
		return err
	}
	// The old entry is emptied. If it were deleted, an undelete would give the table two names.
	b := batch{c: c}
	b.add(from.object.replace(nil), to.object.replace(from.entry.Encode()))
	if err := b.claim(to, from.entry); err != nil {
		return err
	}
	if err := b.addName(to.id); err != nil {
		return err
	}
	return b.write()
}
