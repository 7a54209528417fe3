package tablemeta

import (
	"hash/maphash"
	"math"
	"slices"
	"strings"

	"github.com/go-faster/jx"

	"minikv/internal/lazyregexp"
)

// columnIDMax is the highest id that is not reserved for metadata columns.
const columnIDMax = math.MaxInt32 - 200

// columns has the struct fields, list elements, map keys and map values of a schema, by id.
type columns map[int64]column

type column struct {
	primitive string // the type without its parameters, or "" for a nested type
	freshID   int64  // the id in a new table
	fullName  uint64 // a hash of the names from the top, joined with periods
	optional  bool   // whether it or a parent can be null
	repeated  bool   // whether it is in a list or a map
}

var (
	format1Types = lazyregexp.New(`^(boolean|int|long|float|double|date|time|timestamp|timestamptz|string|uuid|binary|` +
		`fixed\[ *\d{1,9} *\]|decimal\( *([1-9]|[12]\d|3[0-8]) *, *\d{1,9} *\))$`)
	format3Types = lazyregexp.New(`^(unknown|variant|timestamp_ns|timestamptz_ns|(geometry|geography)(\(.+\))?)$`)
)

func (b *builder) addTableSchema(update *object) {
	// The client's id is kept if it is new, because a snapshot of this commit can refer to it.
	schema := update.get("schema").object()
	b.addSchema(schema, max(0, schema.get("schema-id").or("0").int()))
	b.raise("last-column-id", update.get("last-column-id").or("0").int())
}

func (b *builder) addSchema(schema *object, firstID int64) {
	found := b.readNewSchema(schema)
	b.intern(schemas, schema, firstID)
	b.columns[b.resolve(schemas, lastAdded)] = found
	var highest int64
	for id := range found {
		highest = max(highest, id)
	}
	b.raise("last-column-id", highest)
}

func (b *builder) currentColumns() columns {
	id := b.currentID(schemas)
	if b.columns[id] == nil {
		b.columns[id] = b.readSchema(b.current(schemas).object(), false)
	}
	return b.columns[id]
}

func (b *builder) readNewSchema(schema *object) columns { return b.readSchema(schema, true) }

// readSchema checks a schema, and returns its columns. It checks defaults and full names only in a
// new one, so that a table whose schema has such faults can still get a correct one.
func (b *builder) readSchema(schema *object, isNew bool) columns {
	schema.setDefault("type", `"struct"`)
	schema.get("type").oneOf("struct")
	r := schemaReader{checker: b.checker, columns: columns{}, format3: b.kind == View || b.format() >= 3}
	if isNew {
		r.fullNames = map[uint64]bool{}
	}
	r.readNested(schema, column{}, 0)
	for v := range schema.get("identifier-field-ids").or("[]").elements() {
		c := r.columns[v.int()]
		if c.optional || c.repeated || slices.Contains([]string{"", "float", "double"}, c.primitive) {
			v.mustBe("ids of required primitive columns, except float and double")
		}
	}
	return r.columns
}

// schemaReader walks the types of a schema.
type schemaReader struct {
	*checker
	columns   columns
	format3   bool            // whether the types and defaults of format 3 are allowed
	fullNames map[uint64]bool // nil unless the schema is new
}

// child is a column of a nested type.
type child struct {
	name     string
	id       int64
	required bool
	dataType jx.Raw
}

// readNested reads a struct, list or map. It numbers all children before their own children, as
// Iceberg's Java library does.
func (r *schemaReader) readNested(nested *object, parent column, depth int) {
	if depth > depthMax {
		r.invalidf("the schema has more than %d levels", depthMax)
	}
	kind := nested.get("type").oneOf("struct", "list", "map")
	children := r.children(kind, nested)
	for _, c := range children {
		if _, used := r.columns[c.id]; used || c.id < 0 || c.id > columnIDMax {
			r.invalidf("the field id %d occurs twice in the schema, or is not between 0 and %d", c.id, columnIDMax)
		}
		r.columns[c.id] = column{
			primitive: r.primitive(c),
			freshID:   int64(len(r.columns) + 1),
			fullName:  r.addFullName(parent.fullName, c.name),
			optional:  parent.optional || !c.required,
			repeated:  parent.repeated || kind != "struct",
		}
	}
	for _, c := range children {
		if r.columns[c.id].primitive == "" && !r.failed() {
			r.readNested(r.value("type", c.dataType).object(), r.columns[c.id], depth+1)
		}
	}
}

// addFullName returns the hash of a column's full name. Java clients cannot load a schema in which
// two columns have the same one, as a.b and the field b of a struct a do.
func (r *schemaReader) addFullName(parent uint64, name string) uint64 {
	if r.fullNames == nil {
		return 0
	}
	hash := parent
	for part := range strings.SplitSeq(name, ".") {
		hash = mix(hash, maphash.String(hashSeed, part))
	}
	if r.fullNames[hash] {
		r.invalidf("the column %.80q has the same full name as another one, if nested names are joined with periods", name)
	}
	r.fullNames[hash] = true
	return hash
}

func (r *schemaReader) children(kind string, nested *object) []child {
	switch kind {
	case "list":
		return []child{{"element", nested.get("element-id").int(), nested.get("element-required").bool(), nested.get("element").raw}}
	case "map":
		return []child{
			{"key", nested.get("key-id").int(), true, nested.get("key").raw},
			{"value", nested.get("value-id").int(), nested.get("value-required").bool(), nested.get("value").raw},
		}
	}
	var children []child
	names := map[string]bool{}
	for v := range nested.get("fields").elements() {
		f := v.object()
		name := f.get("name").string()
		if names[name] {
			r.invalidf("the column name %.80q occurs twice in a struct", name)
		}
		names[name] = true
		f.get("doc").or(`""`).string()
		if f.get("initial-default").present() && !r.format3 {
			r.invalidf("the initial-default of %.80q needs format version 3: upgrade the table", name)
		}
		if r.fullNames != nil {
			checkDefaults(name, f)
		}
		children = append(children, child{name, f.get("id").int(), f.get("required").bool(), f.get("type").raw})
	}
	return children
}

// primitive checks a primitive type, and returns its name. It returns "" for a nested type.
func (r *schemaReader) primitive(c child) string {
	if c.dataType.Type() == jx.Object {
		return ""
	}
	name := r.value("type", c.dataType).string()
	switch {
	case format1Types.MatchString(name):
	case !format3Types.MatchString(name):
		r.invalidf("the type %.80q is not supported", name)
	case !r.format3:
		r.invalidf("the type %.80q needs format version 3: upgrade the table", name)
	case name == "unknown" && c.required:
		r.invalidf("the field %d has the type unknown, so it must be optional", c.id)
	}
	return withoutParameters(name)
}

// withoutParameters returns "decimal" for "decimal(9,2)", and "bucket" for "bucket[16]".
func withoutParameters(name string) string {
	if i := strings.IndexAny(name, "(["); i >= 0 {
		return name[:i]
	}
	return name
}
