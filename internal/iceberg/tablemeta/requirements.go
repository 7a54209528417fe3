package tablemeta

import "strings"

var requirements = map[Kind]map[string]action{
	Table: {
		"assert-create":                     (*builder).assertCreate,
		"assert-table-uuid":                 (*builder).assertUUID,
		"assert-ref-snapshot-id":            (*builder).assertRef,
		"assert-last-assigned-field-id":     assertID("last-assigned-field-id", "last-column-id"),
		"assert-current-schema-id":          assertID("current-schema-id", "current-schema-id"),
		"assert-last-assigned-partition-id": assertID("last-assigned-partition-id", "last-partition-id"),
		"assert-default-spec-id":            assertID("default-spec-id", "default-spec-id"),
		"assert-default-sort-order-id":      assertID("default-sort-order-id", "default-sort-order-id"),
	},
	View: {
		"assert-view-uuid": (*builder).assertUUID,
	},
}

func (b *builder) assertCreate(*object) {
	if b.base != nil {
		b.conflictf("requirement failed: the table already exists")
	}
}

// assertExists reports whether the table exists, and records a conflict if not.
func (b *builder) assertExists() bool {
	if b.base == nil {
		b.conflictf("requirement failed: the table does not exist")
	}
	return b.base != nil
}

func (b *builder) assertUUID(requirement *object) {
	want := requirement.get("uuid").string()
	if b.assertExists() && !strings.EqualFold(want, b.base.uuid) {
		b.conflictf("requirement failed: the %s has the UUID %q, not %.80q", b.kind, b.base.uuid, want)
	}
}

func (b *builder) assertRef(requirement *object) {
	name := requirement.get("ref").string()
	want := requirement.get("snapshot-id").or("-1").long()
	ref, exists := b.refs[name]
	switch {
	case exists && want == noSnapshot:
		b.conflictf("requirement failed: the ref %.80q already exists", name)
	case exists && want != ref.id:
		b.conflictf("requirement failed: the ref %.80q has the snapshot %d, not %d", name, ref.id, want)
	case !exists && want != noSnapshot:
		b.conflictf("requirement failed: the ref %.80q does not exist", name)
	}
}

// assertID returns the requirement that a field of the metadata equals an argument.
func assertID(argument, field string) action {
	return func(b *builder, requirement *object) {
		want := requirement.get(argument).int()
		if !b.assertExists() {
			return
		}
		if got := b.get(field).int(); got != want {
			b.conflictf("requirement failed: %s is %d, not %d", field, got, want)
		}
	}
}
