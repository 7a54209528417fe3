package tablemeta

import (
	"fmt"
	"math"
	"slices"
)

// builder makes the next metadata file.
type builder struct {
	*document
	base *Metadata // nil for a new table or view
	env  Env

	added    map[list][]int64        // the ids that this commit has added, in order
	removed  map[list]map[int64]bool // the ids that finishSnapshots removes
	selected bool                    // whether an update has set a current element
	pending  map[list][]term         // the terms that finishLayout checks

	// These keep many small updates from reading a large element again and again.
	hashes     map[element]uint64
	columns    map[int64]columns // by schema id
	partitions map[term]int64
}

// element names an element of a list.
type element struct {
	list string
	id   int64
}

func newBuilder(kind Kind, base *Metadata, env Env) *builder {
	b := &builder{
		base:    base,
		env:     env,
		added:   map[list][]int64{},
		removed: map[list]map[int64]bool{},
		pending: map[list][]term{},
		hashes:  map[element]uint64{},
		columns: map[int64]columns{},
	}
	if base != nil {
		b.document = base.edit()
		return b
	}
	b.document = newDocument(kind)
	b.setNumber("format-version", 1)
	b.set(kind.uuidField(), quote(env.UUID))
	b.set("location", quote(env.Location))
	if kind == Table {
		b.setNumber("format-version", 2)
		b.setNumber("last-updated-ms", 0)
		b.setNumber("last-sequence-number", 0)
		b.setNumber("last-column-id", 0)
		b.setDefault("last-partition-id", noPartitionID)
	}
	return b
}

func (b *builder) run(steps []step) {
	for _, s := range steps {
		arguments := b.value("update or requirement", s.raw).object()
		if b.failed() {
			return
		}
		s.run(b, arguments)
	}
}

// intern adds an element with the next id, which is at least firstID. If the list has an element
// with the same content, that one counts as added instead.
func (b *builder) intern(l list, o *object, firstID int64) {
	hash := o.contentHash(l.idField)
	id := firstID
	for _, it := range b.lists[l] {
		if b.hashOf(l, it) == hash {
			b.added[l] = append(b.added[l], it.id)
			return
		}
		id = max(id, it.id+1)
	}
	if id > math.MaxInt32 {
		b.invalidf("%q has no unused %s", l.name, l.idField)
	}
	b.insert(l, o, id)
}

// insert stores an element under an id.
func (b *builder) insert(l list, o *object, id int64) {
	o.setNumber(l.idField, id)
	b.store(l, o)
	b.added[l] = append(b.added[l], id)
}

// store adds or replaces an element, also one that an earlier update has removed.
func (b *builder) store(l list, o *object) {
	id := l.id(o.get(l.idField))
	b.put(l, b.value(l.name, o.encode()).withoutNulls())
	delete(b.removed[l], id)
	delete(b.hashes, element{l.name, id})
}

// removeLater marks an element, so that one pass over its list serves any number of removals.
func (b *builder) removeLater(l list, id int64) {
	if b.removed[l] == nil {
		b.removed[l] = map[int64]bool{}
	}
	b.removed[l][id] = true
	if len(b.removed[l]) > elementsMax {
		b.invalidf("the commit removes more than %d %s: split it", elementsMax, l.name)
	}
}

func (b *builder) hashOf(l list, it item) uint64 {
	key := element{l.name, it.id}
	if _, known := b.hashes[key]; !known {
		b.hashes[key] = b.value(l.name, it.raw).object().contentHash(l.idField)
	}
	return b.hashes[key]
}

// lastAdded is the id that stands for the element that the commit has added last.
const lastAdded = -1

// resolve returns the id of an existing element.
func (b *builder) resolve(l list, id int64) int64 {
	if added := b.added[l]; id == lastAdded && len(added) > 0 {
		id = added[len(added)-1]
	}
	b.find(l, id)
	return id
}

// currentFields has the fields that name the current element of a list.
var currentFields = map[list]string{
	schemas:    "current-schema-id",
	specs:      "default-spec-id",
	sortOrders: "default-sort-order-id",
	versions:   "current-version-id",
}

func (d *document) currentID(l list) int64 { return d.get(currentFields[l]).int() }

func (d *document) current(l list) value { return d.find(l, d.currentID(l)) }

func (b *builder) setCurrent(l list, id int64) {
	b.setNumber(currentFields[l], b.resolve(l, id))
	b.selected = true
}

// finish derives the fields that depend on the whole commit, and encodes the file.
func (b *builder) finish() (*Metadata, error) {
	if b.failed() {
		return nil, b.err
	}
	var expired []string
	if b.kind == Table {
		expired = b.logBaseFile()
		b.finishTable()
	} else {
		b.finishView()
	}
	b.encodeMaps()
	m, err := b.freeze()
	if err != nil {
		return nil, err
	}
	m.json = b.encodeFile()
	m.expired = expired
	return m, nil
}

func (b *builder) finishTable() {
	// Readers refuse logs that run backwards, and the clocks of gateways can differ.
	b.raise("last-updated-ms", b.env.Now.UnixMilli())
	b.finishLayout()
	b.finishSnapshots()
	if b.format() == 1 {
		b.set("schema", b.current(schemas).raw)
		b.set("partition-spec", b.current(specs).peek("fields").raw)
		b.take("last-sequence-number")
		return
	}
	b.take("schema")
	b.take("partition-spec")
}

// logBaseFile adds the replaced file to metadata-log, and returns the files to delete.
func (b *builder) logBaseFile() (expired []string) {
	if b.base == nil {
		return nil
	}
	updated := b.get("last-updated-ms").long()
	b.append(metadataLog, fmt.Appendf(nil, `{"timestamp-ms":%d,"metadata-file":%s}`, updated, quote(b.env.BaseFile)))
	log := b.lists[metadataLog]
	excess := max(0, len(log)-b.retention(previousVersionsProperty, 100))
	b.lists[metadataLog] = slices.Clone(log[excess:])
	if !b.enabled(deleteAfterCommitProperty) {
		return nil
	}
	for _, entry := range log[:excess] {
		expired = append(expired, b.value(metadataLog.name, entry.raw).peek("metadata-file").string())
	}
	return expired
}

// clockSkewMillisMax is how far a log entry can be ahead of the catalog's clock. Clients refuse to
// commit to a table whose log is a minute ahead of their own.
const clockSkewMillisMax = 30_000

// logChange records that an element of l has become current, and returns the time of the entry.
// That is the element's own time if it is new, so that a query for that time finds it.
func (b *builder) logChange(log, l list, id int64) int64 {
	at := b.env.Now.UnixMilli()
	if slices.Contains(b.added[l], id) && !b.inBase(l, id) {
		at = min(b.find(l, id).peek("timestamp-ms").long(), at+clockSkewMillisMax)
	}
	if entries := b.lists[log]; len(entries) > 0 {
		last := b.value(log.name, entries[len(entries)-1].raw)
		at = max(at, last.peek("timestamp-ms").long())
	}
	b.append(log, fmt.Appendf(nil, `{%q:%d,"timestamp-ms":%d}`, log.idField, id, at))
	return at
}

func (b *builder) inBase(l list, id int64) bool { return b.base != nil && b.base.has(l, id) }
