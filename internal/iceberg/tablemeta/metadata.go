package tablemeta

import (
	"maps"
	"slices"
	"strings"

	"github.com/go-faster/jx"
)

// Kind says whether metadata describes a table or a view.
type Kind string

// The kinds of metadata.
const (
	Table Kind = "table"
	View  Kind = "view"
)

func (k Kind) uuidField() string { return string(k) + "-uuid" }

func (k Kind) lists() []list {
	if k == View {
		return []list{schemas, versions, versionLog}
	}
	return []list{schemas, specs, sortOrders, snapshots, statistics, partitionStatistics, snapshotLog, metadataLog, encryptionKeys}
}

// Metadata is one metadata file. It never changes, so goroutines can share it.
type Metadata struct {
	content
	fields   []field
	json     []byte
	uuid     string
	location string
	expired  []string
}

// JSON returns the file, which the caller must not change.
func (m *Metadata) JSON() []byte { return m.json }

// JSONOfRefs returns the file with only the snapshots that a branch or a tag points to.
func (m *Metadata) JSONOfRefs() []byte {
	d := m.edit()
	wanted := map[int64]bool{}
	for _, ref := range d.refs {
		wanted[ref.id] = true
	}
	d.lists[snapshots] = slices.DeleteFunc(d.lists[snapshots], func(s item) bool { return !wanted[s.id] })
	return d.encodeFile()
}

// UUID returns the UUID of the table or view, with hyphens and in lower case.
func (m *Metadata) UUID() string { return m.uuid }

// Location returns the base location without a final slash. Clients can choose any text for it.
func (m *Metadata) Location() string { return m.location }

// Property returns the value of a property, or "" if it is not set.
func (m *Metadata) Property(name string) string {
	file := object{new(checker), m.fields}
	return file.get("properties").or("{}").peek(name).or(`""`).string()
}

// GCEnabled reports whether the table's data files may be deleted with it. As in the Java library,
// every value of gc.enabled other than true forbids that.
func (m *Metadata) GCEnabled() bool {
	file := object{new(checker), m.fields}
	return strings.EqualFold(file.get("properties").or("{}").peek("gc.enabled").or(`"true"`).string(), "true")
}

// Snapshots returns the number of snapshots.
func (m *Metadata) Snapshots() int { return len(m.lists[snapshots]) }

// Expired returns the locations that left metadata-log in the commit that made m, if the table has
// write.metadata.delete-after-commit.enabled. They come from the previous file, and can be forged.
func (m *Metadata) Expired() []string { return m.expired }

// content has the lists of a metadata file.
type content struct {
	kind  Kind
	lists map[list][]item
}

// document is a metadata file that is being read or changed. Its object has all the fields that are
// not lists, including unknown ones.
type document struct {
	*object
	content

	// Metadata keeps these only as JSON, because a map can take many times as much memory.
	refs       map[string]item
	properties map[string]string
}

func newDocument(kind Kind) *document {
	return &document{
		object:     &object{checker: &checker{}},
		content:    content{kind, map[list][]item{}},
		refs:       map[string]item{},
		properties: map[string]string{},
	}
}

// edit returns a copy that shares only JSON text with m.
func (m *Metadata) edit() *document {
	d := newDocument(m.kind)
	d.fields = slices.Clone(m.fields)
	d.decodeMaps()
	for l, items := range m.lists {
		d.lists[l] = append(make([]item, 0, len(items)+1), items...)
	}
	return d
}

// freeze checks the document, and returns it as Metadata without its JSON.
func (d *document) freeze() (*Metadata, error) {
	d.check()
	m := &Metadata{
		content:  d.content,
		fields:   d.fields,
		uuid:     d.get(d.kind.uuidField()).uuid(),
		location: d.get("location").location(),
	}
	if d.failed() {
		return nil, d.err
	}
	return m, nil
}

func (d *document) format() int64 { return d.get("format-version").int() }

// encodeFile returns the file. It points the document's values into the result, so that a chain of
// commits does not keep earlier files and requests in memory.
func (d *document) encodeFile() []byte {
	var e jx.Encoder
	e.SetBytes(make([]byte, 0, d.sizeEstimate()))
	move := func(raw jx.Raw) jx.Raw {
		e.Raw(raw)
		return e.Bytes()[len(e.Bytes())-len(raw):]
	}
	e.ObjStart()
	for i, f := range d.fields {
		e.FieldStart(f.name)
		d.fields[i].raw = move(f.raw)
	}
	for _, l := range d.kind.lists() {
		items := d.lists[l]
		if l == encryptionKeys && len(items) == 0 {
			continue
		}
		e.FieldStart(l.name)
		e.ArrStart()
		for i := range items {
			items[i].raw = move(items[i].raw)
		}
		e.ArrEnd()
	}
	e.ObjEnd()
	return e.Bytes()
}

func (d *document) decodeMaps() {
	d.properties = d.get("properties").or("{}").stringMap()
	if d.kind == Table {
		d.readRefs()
	}
}

func (d *document) encodeMaps() {
	d.set("properties", encodeMap(d.properties, quote))
	if d.kind == Table {
		d.set("refs", encodeMap(d.refs, func(ref item) []byte { return ref.raw }))
	}
}

func encodeMap[V any](m map[string]V, encode func(V) []byte) []byte {
	var e jx.Encoder
	e.ObjStart()
	for _, name := range slices.Sorted(maps.Keys(m)) {
		e.FieldStart(name)
		e.Raw(encode(m[name]))
	}
	e.ObjEnd()
	return e.Bytes()
}

// sizeEstimate returns enough bytes for the file, unless names need escapes.
func (d *document) sizeEstimate() int {
	const punctuation = len(`"":,`)
	size := 256 // the names of the lists
	for _, f := range d.fields {
		size += len(f.name) + len(f.raw) + punctuation
	}
	for _, items := range d.lists {
		for _, it := range items {
			size += len(it.raw) + len(",")
		}
	}
	return size
}
