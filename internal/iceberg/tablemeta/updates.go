package tablemeta

import (
	"encoding/base64"
	"maps"
	"strconv"
	"strings"
)

var updates = map[Kind]map[string]action{
	Table: {
		"assign-uuid":                 (*builder).assignUUID,
		"upgrade-format-version":      (*builder).upgradeFormat,
		"set-location":                with("location", (*builder).setLocation),
		"set-properties":              (*builder).setProperties,
		"remove-properties":           (*builder).removeProperties,
		"add-schema":                  (*builder).addTableSchema,
		"set-current-schema":          selectFrom(schemas, "schema-id"),
		"remove-schemas":              removeFrom(schemas, "schema-ids"),
		"add-spec":                    with("spec", (*builder).addSpec),
		"set-default-spec":            selectFrom(specs, "spec-id"),
		"remove-partition-specs":      removeFrom(specs, "spec-ids"),
		"add-sort-order":              with("sort-order", (*builder).addSortOrder),
		"set-default-sort-order":      selectFrom(sortOrders, "sort-order-id"),
		"add-snapshot":                with("snapshot", (*builder).addSnapshot),
		"remove-snapshots":            (*builder).removeSnapshots,
		"set-snapshot-ref":            (*builder).setRef,
		"remove-snapshot-ref":         (*builder).removeRef,
		"set-statistics":              (*builder).setStatistics,
		"remove-statistics":           removeOne(statistics),
		"set-partition-statistics":    (*builder).setPartitionStatistics,
		"remove-partition-statistics": removeOne(partitionStatistics),
		"add-encryption-key":          with("encryption-key", (*builder).addEncryptionKey),
		"remove-encryption-key":       removeOne(encryptionKeys),
	},
	View: {
		"assign-uuid":              (*builder).assignUUID,
		"upgrade-format-version":   (*builder).upgradeFormat,
		"set-location":             with("location", (*builder).setLocation),
		"set-properties":           (*builder).setProperties,
		"remove-properties":        (*builder).removeProperties,
		"add-schema":               with("schema", (*builder).addViewSchema),
		"add-view-version":         with("view-version", (*builder).addVersion),
		"set-current-view-version": selectFrom(versions, "view-version-id"),
	},
}

// with returns an update that has one argument.
func with(argument string, apply func(*builder, value)) action {
	return func(b *builder, update *object) { apply(b, update.get(argument)) }
}

// selectFrom returns the update that makes an element of a list the current one.
func selectFrom(l list, argument string) action {
	return func(b *builder, update *object) { b.setCurrent(l, update.get(argument).int()) }
}

// removeFrom returns the update that removes elements of a list other than the current one.
func removeFrom(l list, argument string) action {
	return func(b *builder, update *object) {
		ids := update.get(argument).ids()
		if current := b.currentID(l); ids[current] {
			b.invalidf("%d cannot be removed from %q, because it is the %s", current, l.name, currentFields[l])
		}
		b.remove(l, ids)
	}
}

// removeOne returns the update that removes an element, and names it as the list does.
func removeOne(l list) action {
	return func(b *builder, update *object) { b.removeLater(l, l.id(update.get(l.idField))) }
}

func (b *builder) assignUUID(update *object) {
	uuid := update.get("uuid").uuid()
	if b.base != nil && uuid != b.base.uuid {
		b.invalidf("assign-uuid cannot change the UUID of an existing %s", b.kind)
	}
	b.set(b.kind.uuidField(), quote(uuid))
}

func (b *builder) upgradeFormat(update *object) { b.setFormat(update.get("format-version").int()) }

func (b *builder) setFormat(format int64) {
	b.checkFormat(format)
	blank := b.base == nil && len(b.added) == 0
	if format < b.format() && !blank {
		b.invalidf("the format version cannot be lowered from %d to %d", b.format(), format)
	}
	b.setNumber("format-version", format)
	if format >= 2 {
		b.setDefault("last-sequence-number", "0")
	}
	if format >= 3 {
		b.setDefault("next-row-id", "0")
	}
}

func (b *builder) setLocation(location value) { b.set("location", quote(location.location())) }

// The properties that this package interprets.
const (
	formatProperty            = "format-version"
	previousVersionsProperty  = "write.metadata.previous-versions-max"
	deleteAfterCommitProperty = "write.metadata.delete-after-commit.enabled"
	viewHistoryProperty       = "version.history.num-entries"
	dropDialectProperty       = "replace.drop-dialect.allowed"
)

func (b *builder) setProperties(update *object) { b.putProperties(update.get("updates").stringMap()) }

func (b *builder) putProperties(properties map[string]string) {
	// The format is a field of the file, and is never stored as a property.
	if format, set := properties[formatProperty]; set {
		b.setFormat(b.integerProperty(formatProperty, format))
		delete(properties, formatProperty)
	}
	for _, name := range []string{previousVersionsProperty, viewHistoryProperty} {
		if text, set := properties[name]; set {
			b.integerProperty(name, text)
		}
	}
	maps.Copy(b.properties, properties)
	b.checkLimits()
}

func (b *builder) integerProperty(name, text string) int64 {
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil {
		b.invalidf("the property %s must be an integer, not %.80q", name, text)
	}
	return n
}

func (b *builder) enabled(property string) bool {
	return strings.EqualFold(b.properties[property], "true")
}

// retention returns the number of entries that a property asks to keep, which is at least one.
func (b *builder) retention(property string, standard int) int {
	n, err := strconv.Atoi(b.properties[property])
	if err != nil {
		return standard
	}
	return max(n, 1)
}

func (b *builder) removeProperties(update *object) {
	for name := range update.get("removals").elements() {
		delete(b.properties, name.string())
	}
}

func (b *builder) addEncryptionKey(v value) {
	if b.format() < 3 {
		b.invalidf("add-encryption-key needs format version 3: upgrade the table")
	}
	key := v.object()
	key.get("encrypted-by-id").or(`""`).string()
	key.get("properties").or("{}").stringMap()
	encrypted := key.get("encrypted-key-metadata")
	if _, err := base64.StdEncoding.DecodeString(encrypted.string()); err != nil {
		encrypted.mustBe("base64")
	}
	it := encryptionKeys.item(v)
	i := b.position(encryptionKeys, it.id)
	if i < 0 || b.removed[encryptionKeys][it.id] {
		b.store(encryptionKeys, key)
		return
	}
	if b.hashOf(encryptionKeys, b.lists[encryptionKeys][i]) != key.contentHash(encryptionKeys.idField) {
		b.invalidf("another encryption key has the key-id %.80q", key.get("key-id").string())
	}
}
