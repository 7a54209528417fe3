package tablemeta

import (
	"slices"

	"github.com/go-faster/jx"
)

// Create returns the first metadata for a CreateTableRequest or a CreateViewRequest. It ignores the
// fields name and stage-create. A table has format 2, unless the property format-version is set.
func Create(kind Kind, body []byte, env Env) (*Metadata, error) {
	b := newBuilder(kind, nil, env)
	request := b.request(body)
	if location := request.get("location").or(`""`); location.string() != "" {
		b.setLocation(location)
	}
	b.putProperties(request.get("properties").or("{}").stringMap())
	if kind == Table {
		b.createTable(request)
	} else {
		b.createView(request)
	}
	return b.finish()
}

// createTable numbers the columns from 1 and the partition fields from 1000. The ids in the request
// only connect its parts.
func (b *builder) createTable(request *object) {
	requested := b.readNewSchema(request.get("schema").object())
	b.addSchema(requested.renumber(request.get("schema")).object(), 0)
	b.setCurrent(schemas, lastAdded)

	spec := request.get("partition-spec").or(unpartitioned).object()
	spec.editEach("fields", func(f *object) { f.take("field-id") })
	b.addSpec(requested.renumber(b.value("partition-spec", spec.encode())))
	b.setCurrent(specs, lastAdded)

	b.addSortOrder(requested.renumber(request.get("write-order").or(unsorted)))
	b.setCurrent(sortOrders, lastAdded)
}

func (b *builder) createView(request *object) {
	b.addViewSchema(request.get("schema"))
	version := request.get("view-version").object()
	version.setNumber("schema-id", lastAdded)
	b.addVersion(b.value("view-version", version.encode()))
	b.setCurrent(versions, lastAdded)
}

// renumber returns a schema, partition spec or sort order with the fresh ids of the columns.
func (c columns) renumber(v value) value {
	var e jx.Encoder
	e.SetBytes(make([]byte, 0, len(v.raw)))
	c.writeRenumbered(&e, v)
	return v.value(v.name, e.Bytes())
}

// idPaths are the fields that have the id of a column, or lead to such a field.
var idPaths = []string{
	"id", "element-id", "key-id", "value-id", "source-id", "source-ids", "identifier-field-ids",
	"fields", "type", "element", "key", "value",
}

func (c columns) writeRenumbered(e *jx.Encoder, v value) {
	switch v.raw.Type() {
	case jx.Number:
		column, exists := c[v.int()]
		if !exists {
			v.mustBe("the id of a field in the schema")
		}
		e.Int64(column.freshID)
	case jx.Array:
		e.ArrStart()
		for element := range v.elements() {
			c.writeRenumbered(e, element)
		}
		e.ArrEnd()
	case jx.Object:
		e.ObjStart()
		for member := range v.members(fieldsMax) {
			e.FieldStart(member.name)
			if slices.Contains(idPaths, member.name) {
				c.writeRenumbered(e, member)
			} else {
				e.Raw(member.raw)
			}
		}
		e.ObjEnd()
	default:
		e.Raw(v.raw)
	}
}
