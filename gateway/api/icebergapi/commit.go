package icebergapi

import (
	"encoding/json"
	"errors"
	"time"

	"minikv/internal/iceberg"
	"minikv/internal/iceberg/tablemeta"
)

// commitTablesMax keeps a commit well within the operations of a batch.
const commitTablesMax = 100

// change is the part of a commit that concerns one table.
type change struct {
	*tablemeta.Commit
	id iceberg.Identifier

	// A successful attempt sets the resulting metadata, and the key of its file.
	result *tablemeta.Metadata
	key    string
}

// ignored stands for a field that package tablemeta decodes.
type ignored struct{}

func (*ignored) UnmarshalJSON([]byte) error { return nil }

// parseChange parses the request for one table. inPath is the name in the path, or zero.
func parseChange(kind iceberg.Kind, inPath iceberg.Identifier, body []byte) (*change, error) {
	var q struct {
		Identifier            *iceberg.Identifier
		Requirements, Updates ignored
	}
	if err := decode(body, &q); err != nil {
		return nil, err
	}
	id := inPath
	if q.Identifier != nil {
		id = *q.Identifier
	}
	if err := checkIdentifier(id); err != nil {
		return nil, err
	}
	if inPath.Name != "" && id.Key() != inPath.Key() {
		return nil, badRequest("The body names %s, but the path names %s.", id, inPath)
	}
	commit, err := tablemeta.ParseCommit(tablemeta.Kind(kind), body)
	if err != nil {
		return nil, metadataError(id, err)
	}
	return &change{Commit: commit, id: id}, nil
}

func parseTransaction(body []byte) (changes []*change, err error) {
	var q struct {
		Changes []json.RawMessage `json:"table-changes"`
	}
	if err := decode(body, &q); err != nil {
		return nil, err
	}
	if len(q.Changes) == 0 || len(q.Changes) > commitTablesMax {
		return nil, badRequest("A transaction has 1 to %d tables, not %d.", commitTablesMax, len(q.Changes))
	}
	named := map[string]bool{}
	for _, text := range q.Changes {
		ch, err := parseChange(iceberg.Table, iceberg.Identifier{}, text)
		if err != nil {
			return nil, err
		}
		if named[ch.id.Key()] {
			return nil, badRequest("The transaction names %s twice. Join its changes.", ch.id)
		}
		named[ch.id.Key()] = true
		changes = append(changes, ch)
	}
	return changes, nil
}

func checkIdentifier(id iceberg.Identifier) error {
	if err := id.Check(); err != nil {
		return badRequest("The identifier is not valid: %v.", err)
	}
	return nil
}

func metadataError(id iceberg.Identifier, err error) error {
	if err == nil {
		return nil
	}
	if errors.As(err, new(*tablemeta.ConflictError)) {
		return privateError{commitFailed("Cannot commit to %s: %v.", id, err)}
	}
	return privateError{badRequest("The request for %s is not valid: %v.", id, err)}
}

// apply returns the metadata that a change gives to a table, which may be new.
func (c *call) apply(ch *change, t *table) (*tablemeta.Metadata, error) {
	build := func(env tablemeta.Env) (*tablemeta.Metadata, error) {
		m, err := ch.Apply(t.meta, env)
		return m, metadataError(t.id, err)
	}
	if !t.exists() {
		return c.firstMetadata(t.id, build)
	}
	return build(tablemeta.Env{Now: time.Now(), BaseFile: c.location(t.entry.Metadata)})
}

func (c *call) commitOne() (any, error) {
	ch, err := parseChange(c.kind, c.id, c.body)
	if err != nil {
		return nil, err
	}
	if err := c.commit(ch); err != nil {
		return nil, err
	}
	return c.describe(ch.key, ch.result.JSON()), nil
}

func (c *call) commitMany() (any, error) {
	changes, err := parseTransaction(c.body)
	if err != nil {
		return nil, err
	}
	return nil, c.commit(changes...)
}

// commit applies all of the changes or none (C2).
func (c *call) commit(changes ...*change) error {
	var keys []string
	for _, ch := range changes {
		keys = append(keys, ch.id.Key())
		if ch.Creates() {
			keys = append(keys, ch.id.Namespace.Key())
		}
	}
	_, err := c.attempt(func() (any, error) {
		err := c.tryCommit(changes)
		if err != nil {
			for _, ch := range changes {
				ch.result = nil // its memory is not reserved between attempts
			}
		}
		return nil, err
	}, keys...)
	if errors.Is(err, errChanged) {
		return commitFailed("Other commits kept coming first, and nothing was changed. Try again.")
	}
	if err != nil {
		return err
	}
	for _, ch := range changes {
		c.deleteExpired(ch)
	}
	return nil
}

func (c *call) tryCommit(changes []*change) error {
	tables, err := c.readBases(changes)
	if err != nil {
		return err
	}
	b, changed := batch{c: c}, false
	for i, ch := range changes {
		t := tables[i]
		if ch.result, err = c.apply(ch, t); err != nil {
			return err
		}
		if ch.result == t.meta { // its requirements must still hold when the others change
			ch.key = t.entry.Metadata
			b.add(t.object.check())
			continue
		}
		if ch.key, err = b.putMetadata(t, ch.result); err != nil {
			return err
		}
		changed = true
	}
	if !changed {
		return nil
	}
	return b.write()
}

// readBases returns the table of each change, with its metadata.
func (c *call) readBases(changes []*change) ([]*table, error) {
	ids := make([]iceberg.Identifier, len(changes))
	for i, ch := range changes {
		ids[i] = ch.id
	}
	tables, err := c.readEntries(ids...)
	if err != nil {
		return nil, err
	}
	for i, t := range tables {
		if !changes[i].Creates() {
			if err := c.requireKind(t); err != nil {
				return nil, err
			}
		} else if t.exists() {
			return nil, commitFailed("The %s %s already exists.", t.entry.Kind, t.id)
		} else if err := c.checkHasNoTwin(t.id); err != nil {
			return nil, err
		}
	}
	return tables, c.readMetadata(tables...)
}
