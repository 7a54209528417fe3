package tablemeta

import (
	"slices"

	"minikv/internal/lazyregexp"
)

const (
	firstPartitionID = 1000
	noPartitionID    = "999" // the last-partition-id of a table that never had a partition field
	unpartitioned    = `{"spec-id":0,"fields":[]}`
	unsorted         = `{"order-id":0,"fields":[]}`
)

var (
	transformPattern = lazyregexp.New(`^(identity|void|year|month|day|hour|(bucket|truncate)\[[1-9]\d{0,9}\])$`)

	timestampTypes = []string{"timestamp", "timestamptz", "timestamp_ns", "timestamptz_ns"}
	dateTypes      = slices.Concat(timestampTypes, []string{"date"})
	truncateTypes  = []string{"int", "long", "decimal", "string", "binary"}
	bucketTypes    = slices.Concat(dateTypes, truncateTypes, []string{"time", "uuid", "fixed"})

	// sourceTypes has the types that each transform accepts.
	sourceTypes = map[string][]string{
		"identity": slices.Concat(bucketTypes, []string{"boolean", "float", "double", "unknown"}),
		"bucket":   bucketTypes,
		"truncate": truncateTypes,
		"year":     dateTypes,
		"month":    dateTypes,
		"day":      dateTypes,
		"hour":     timestampTypes,
	}
)

// term is the expression of a partition field or a sort field.
type term struct {
	source    int64
	transform string
}

func readTerm(f *object) term {
	if f.get("source-ids").present() && !f.get("source-id").present() {
		f.invalidf("transforms with source-ids are not supported: use source-id")
	}
	return term{f.get("source-id").int(), f.get("transform").string()}
}

// accepts reports whether a term can be computed from the columns. A dropped partition field has
// the transform void, and its column can be gone.
func (c columns) accepts(t term) bool {
	source, exists := c[t.source]
	fits := exists && !source.repeated && slices.Contains(sourceTypes[withoutParameters(t.transform)], source.primitive)
	return transformPattern.MatchString(t.transform) && (fits || t.transform == "void")
}

// checkTerm checks that a term can be computed from the current schema.
func (b *builder) checkTerm(l list, t term) {
	_, exists := b.currentColumns()[t.source]
	switch {
	case b.currentColumns().accepts(t):
	case !transformPattern.MatchString(t.transform):
		b.invalidf("the transform %.80q is not supported", t.transform)
	case !exists:
		b.invalidf("%q uses the field %d, which is not in the current schema", l.name, t.source)
	default:
		b.invalidf("the transform %q does not accept the type of the field %d", t.transform, t.source)
	}
}

// checkNewTerm leaves a term that does not fit yet to finishLayout, because DuckDB selects the
// schema with the last update of a commit.
func (b *builder) checkNewTerm(l list, t term) {
	hasSchema := b.get(currentFields[schemas]).present()
	if !hasSchema || !b.currentColumns().accepts(t) {
		b.pending[l] = append(b.pending[l], t)
	}
}

func (b *builder) addSpec(v value) {
	spec := v.object()
	names := map[string]bool{}
	ids := map[int64]bool{}
	spec.editEach("fields", func(f *object) {
		b.checkNewTerm(specs, readTerm(f))
		name := f.get("name").nonEmpty()
		id := b.partitionID(f, len(ids))
		if names[name] || ids[id] {
			b.invalidf("the name %.80q or the field-id %d occurs twice in the partition spec", name, id)
		}
		names[name] = true
		ids[id] = true
		f.setNumber("field-id", id)
		b.raise("last-partition-id", id)
		b.partitionIDs()[readTerm(f)] = id
	})
	b.intern(specs, spec, 0)
}

// partitionID returns the id of a partition field. In format 1, it follows from the position.
// Later, a field without an id gets that of the same term in another spec, or a new one.
func (b *builder) partitionID(f *object, position int) int64 {
	given := f.get("field-id")
	if b.format() == 1 {
		id := int64(firstPartitionID + position)
		if given.present() && given.int() != id {
			given.mustBe("sequential from 1000 in format version 1")
		}
		return id
	}
	if given.present() {
		return given.int()
	}
	if id, known := b.partitionIDs()[readTerm(f)]; known {
		return id
	}
	return max(b.get("last-partition-id").int()+1, firstPartitionID)
}

// partitionIDs returns the ids of the partition fields in all specs.
func (b *builder) partitionIDs() map[term]int64 {
	if b.partitions != nil {
		return b.partitions
	}
	b.partitions = map[term]int64{}
	for _, spec := range b.lists[specs] {
		for v := range b.value(specs.name, spec.raw).peek("fields").elements() {
			f := v.object()
			b.partitions[readTerm(f)] = f.get("field-id").int()
		}
	}
	return b.partitions
}

func (b *builder) addSortOrder(v value) {
	order := v.object()
	sorted := false
	for element := range order.get("fields").elements() {
		f := element.object()
		b.checkNewTerm(sortOrders, readTerm(f))
		f.get("direction").oneOf("asc", "desc")
		f.get("null-order").oneOf("nulls-first", "nulls-last")
		sorted = true
	}
	if sorted {
		b.intern(sortOrders, order, 1)
		return
	}
	// The id 0 is reserved for the unsorted order.
	b.insert(sortOrders, order, 0)
}

// finishLayout gives a new table the partition spec and the sort order that it lacks, and checks
// that the default ones fit the current schema.
func (b *builder) finishLayout() {
	if len(b.lists[specs]) == 0 {
		b.append(specs, []byte(unpartitioned))
		b.setCurrent(specs, 0)
	}
	if len(b.lists[sortOrders]) == 0 {
		b.append(sortOrders, []byte(unsorted))
		b.setCurrent(sortOrders, 0)
	}
	for _, l := range []list{specs, sortOrders} {
		for _, t := range b.pending[l] {
			b.checkTerm(l, t)
		}
		if !b.selected {
			continue
		}
		for f := range b.current(l).peek("fields").elements() {
			b.checkTerm(l, readTerm(f.object()))
		}
	}
}
