package tablemeta

import (
	"maps"
	"slices"
	"strings"
)

func (b *builder) addViewSchema(v value) {
	schema := v.object()
	b.readNewSchema(schema)
	b.intern(schemas, schema, 0)
}

func (b *builder) addVersion(v value) {
	version := v.object()
	version.setNumber("schema-id", b.resolve(schemas, version.get("schema-id").int()))
	version.get("timestamp-ms").count()
	version.setDefault("summary", "{}")
	version.get("summary").stringMap()
	version.get("default-catalog").or(`""`).string()
	for level := range version.get("default-namespace").elements() {
		level.string()
	}
	readDialects(version.get("representations"))
	b.intern(versions, version, max(1, version.get("version-id").or("1").int()))
}

// readDialects checks the representations of a version, and returns their dialects.
func readDialects(representations value) map[string]bool {
	dialects := map[string]bool{}
	for v := range representations.elements() {
		representation := v.object()
		representation.get("type").oneOf("sql")
		representation.get("sql").nonEmpty()
		dialect := strings.ToLower(representation.get("dialect").nonEmpty())
		if dialects[dialect] {
			v.invalidf("the view version has two queries in the dialect %.80q", dialect)
		}
		dialects[dialect] = true
	}
	if len(dialects) == 0 {
		representations.mustBe("an array with at least one query")
	}
	return dialects
}

// checkDialectsKept keeps one engine from making a view unusable for another.
func (b *builder) checkDialectsKept() {
	if b.base == nil || !b.selected || b.enabled(dropDialectProperty) {
		return
	}
	kept := readDialects(b.current(versions).peek("representations"))
	for dialect := range readDialects(b.base.edit().current(versions).peek("representations")) {
		if !kept[dialect] {
			b.invalidf("the new version lacks the dialect %.80q: add it, or set %s", dialect, dropDialectProperty)
		}
	}
}

// finishView logs a change of the current version, and expires the oldest versions, except for the
// current one and those of this commit.
func (b *builder) finishView() {
	b.checkDialectsKept()
	current := b.currentID(versions)
	if log := b.lists[versionLog]; len(log) == 0 || log[len(log)-1].id != current {
		b.logChange(versionLog, versions, current)
	}
	excess := len(b.lists[versions]) - b.retention(viewHistoryProperty, 10)
	expired := map[int64]bool{}
	for _, id := range slices.Sorted(maps.Keys(b.ids(versions))) {
		if len(expired) < excess && id != current && !slices.Contains(b.added[versions], id) {
			expired[id] = true
		}
	}
	b.remove(versions, expired)
	b.trimLog(versionLog, versions)
}
