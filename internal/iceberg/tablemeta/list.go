package tablemeta

import (
	"hash/maphash"
	"slices"

	"github.com/go-faster/jx"
)

// list is an array of objects in a metadata file, and the field that identifies each of them.
type list struct{ name, idField string }

var (
	schemas             = list{"schemas", "schema-id"}
	specs               = list{"partition-specs", "spec-id"}
	sortOrders          = list{"sort-orders", "order-id"}
	snapshots           = list{"snapshots", "snapshot-id"}
	statistics          = list{"statistics", "snapshot-id"}
	partitionStatistics = list{"partition-statistics", "snapshot-id"}
	snapshotLog         = list{"snapshot-log", "snapshot-id"}
	metadataLog         = list{"metadata-log", "timestamp-ms"}
	encryptionKeys      = list{"encryption-keys", "key-id"}
	versions            = list{"versions", "version-id"}
	versionLog          = list{"version-log", "version-id"}
)

// item is an element of a list, or a ref with the id of its snapshot.
type item struct {
	id  int64
	raw jx.Raw
}

// elementBytesMin is the size of the shortest valid element of any list. Refusing shorter ones
// limits the size of a forged file's index.
const elementBytesMin = len(unpartitioned)

// item reads only the id of an element.
func (l list) item(v value) item {
	if len(v.raw) < elementBytesMin {
		v.mustBe("an array of complete objects")
	}
	return item{l.id(v.peek(l.idField)), v.raw}
}

// id decodes the id of an element. That of an encryption key is a string, and is hashed.
func (l list) id(v value) int64 {
	if l == encryptionKeys {
		return int64(maphash.String(hashSeed, v.string()))
	}
	return v.long()
}

func (c *content) position(l list, id int64) int {
	return slices.IndexFunc(c.lists[l], func(it item) bool { return it.id == id })
}

func (c *content) has(l list, id int64) bool { return c.position(l, id) >= 0 }

func (c *content) longestList() (elements int) {
	for _, items := range c.lists {
		elements = max(elements, len(items))
	}
	return elements
}

// find returns the element with an id, which must exist.
func (d *document) find(l list, id int64) value {
	i := d.position(l, id)
	if i < 0 {
		d.invalidf("%q has no element with the %s %d", l.name, l.idField, id)
		return d.value(l.name, nil)
	}
	return d.value(l.name, d.lists[l][i].raw)
}

func (d *document) append(l list, raw []byte) {
	d.lists[l] = append(d.lists[l], l.item(d.value(l.name, raw)))
}

// put replaces the element with the same id, or else appends one.
func (d *document) put(l list, raw []byte) {
	it := l.item(d.value(l.name, raw))
	if i := d.position(l, it.id); i >= 0 {
		d.lists[l][i] = it
		return
	}
	d.lists[l] = append(d.lists[l], it)
}

func (d *document) remove(l list, ids map[int64]bool) {
	d.lists[l] = slices.DeleteFunc(d.lists[l], func(it item) bool { return ids[it.id] })
}

func (d *document) ids(l list) map[int64]bool {
	ids := make(map[int64]bool, len(d.lists[l]))
	for _, it := range d.lists[l] {
		ids[it.id] = true
	}
	return ids
}

// trimLog drops a log's entries up to the last one that names a removed element of l. With a gap in
// the log, a query for that time would read the wrong state.
func (d *document) trimLog(log, l list) {
	exists := d.ids(l)
	for i, entry := range slices.Backward(d.lists[log]) {
		if !exists[entry.id] {
			d.lists[log] = slices.Delete(d.lists[log], 0, i+1)
			return
		}
	}
}
