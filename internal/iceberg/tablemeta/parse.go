package tablemeta

import (
	"fmt"
	"slices"
	"strings"

	"github.com/go-faster/jx"

	"minikv/internal/lazyregexp"
)

// Parse reads a metadata file, and keeps data. It checks the syntax, the format version, the
// required top-level fields, and that the current schema, snapshot and the like exist.
func Parse(kind Kind, data []byte) (*Metadata, error) {
	d := newDocument(kind)
	d.read(data)
	d.checkFormat(d.format())
	d.get(kind.uuidField()).uuid()
	d.decodeMaps()
	if kind == Table {
		d.completeFormat1()
	}
	m, err := d.freeze()
	if err != nil {
		return nil, err
	}
	m.json = data
	return m, nil
}

// read splits a file into its fields and the elements of its lists, in one pass.
func (d *document) read(data []byte) {
	const file = "metadata file"
	decoder := jx.DecodeBytes(data)
	lists := d.kind.lists()
	for name := range d.readNames(file, decoder, fieldsMax) {
		i := slices.IndexFunc(lists, func(l list) bool { return l.name == name })
		if i < 0 || decoder.Next() == jx.Null {
			d.add(name, d.readValue(name, decoder).raw)
			continue
		}
		d.add(name, nil) // to detect a second list of this name
		var items []item
		for element := range d.readElements(name, decoder) {
			items = append(items, lists[i].item(element))
		}
		d.lists[lists[i]] = items
	}
	d.checkEnd(file, decoder, data)
	for _, l := range lists {
		d.take(l.name)
	}
}

// readRefs decodes the refs. A current snapshot implies the main branch.
func (d *document) readRefs() {
	for ref := range d.get("refs").or("{}").members(elementsMax) {
		ref.peek("type").oneOf("branch", "tag")
		d.refs[ref.name] = snapshots.item(ref)
	}
	current := d.get("current-snapshot-id").or("-1").long()
	main, hasMain := d.refs[mainBranch]
	switch {
	case hasMain && main.id != current:
		d.invalidf("the branch main has the snapshot %d, but current-snapshot-id is %d", main.id, current)
	case !hasMain && current != noSnapshot:
		d.refs[mainBranch] = item{current, fmt.Appendf(nil, `{"snapshot-id":%d,"type":"branch"}`, current)}
	}
}

// completeFormat1 derives the fields that are optional in format 1 and required later.
func (d *document) completeFormat1() {
	if d.format() != 1 {
		return
	}
	if len(d.lists[schemas]) == 0 {
		schema := d.get("schema").object()
		schema.setDefault("schema-id", "0")
		d.append(schemas, schema.encode())
		d.set("current-schema-id", schema.get("schema-id").raw)
	}
	if len(d.lists[specs]) == 0 {
		d.append(specs, fmt.Appendf(nil, `{"spec-id":0,"fields":%s}`, d.get("partition-spec").or("null").raw))
		d.setNumber("default-spec-id", 0)
	}
	if len(d.lists[sortOrders]) == 0 {
		d.append(sortOrders, []byte(unsorted))
		d.setNumber("default-sort-order-id", 0)
	}
	d.setDefault("last-partition-id", noPartitionID)
	for i, it := range d.lists[specs] {
		spec := d.value(specs.name, it.raw).object()
		position := int64(firstPartitionID)
		spec.editEach("fields", func(f *object) {
			f.get("source-id").int()
			f.setDefault("field-id", fmt.Sprint(position))
			d.raise("last-partition-id", f.get("field-id").int())
			position++
		})
		d.lists[specs][i].raw = spec.encode()
	}
}

// raise sets a counter to n, unless it is higher.
func (d *document) raise(counter string, n int64) {
	d.setNumber(counter, max(n, d.get(counter).long()))
}

func (d *document) checkFormat(format int64) {
	if d.kind == View && format != 1 {
		d.invalidf("view format version %d is not supported: use 1", format)
	}
	if format < 1 || format > 3 {
		d.invalidf("table format version %d is not supported: use 1, 2 or 3", format)
	}
}

// check has the rules for every file, whether it is read or written. A commit thus cannot store a
// file that Parse refuses.
func (d *document) check() {
	d.checkLimits()
	if d.kind == View {
		version := d.current(versions)
		d.find(schemas, version.peek("schema-id").int())
		return
	}
	d.current(schemas)
	d.current(specs)
	d.current(sortOrders)
	d.get("last-updated-ms").long()
	d.get("last-column-id").int()
	d.get("last-partition-id").int()
	if d.format() >= 2 {
		d.get("last-sequence-number").count()
	}
	if d.format() >= 3 {
		d.get("next-row-id").count()
	}
	if name, found := d.danglingRef(); found {
		d.invalidf("the ref %.80q has the snapshot %d, which does not exist", name, d.refs[name].id)
	}
}

func (d *document) checkLimits() {
	limit := func(what string, n, most int) {
		if n > most {
			d.invalidf("the %s has %d entries in %s, and the limit is %d: remove some", d.kind, n, what, most)
		}
	}
	limit("properties", len(d.properties), propertiesMax)
	limit("refs", len(d.refs), elementsMax)
	// The other half leaves room for the lists.
	limit("its top-level object", len(d.fields), fieldsMax/2)
	for l, items := range d.lists {
		limit(l.name, len(items), elementsMax)
	}
}

// danglingRef returns a ref whose snapshot does not exist.
func (d *document) danglingRef() (name string, found bool) {
	missing := make(map[int64]string, len(d.refs))
	for name, ref := range d.refs {
		missing[ref.id] = name
	}
	for _, snapshot := range slices.Backward(d.lists[snapshots]) {
		delete(missing, snapshot.id)
	}
	for _, name := range missing {
		return name, true
	}
	return "", false
}

var uuidPattern = lazyregexp.New(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

func (v value) uuid() string {
	uuid := strings.ToLower(v.string())
	if !uuidPattern.MatchString(uuid) {
		v.mustBe("a UUID")
	}
	return uuid
}

func (v value) location() string {
	location := strings.TrimRight(v.string(), "/")
	if location == "" {
		v.mustBe("a URI")
	}
	return location
}
