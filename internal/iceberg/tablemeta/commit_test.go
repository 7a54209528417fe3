package tablemeta

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	statisticsFile = `{"snapshot-id":1,"statistics-path":"p","file-size-in-bytes":9,"file-footer-size-in-bytes":1,"blob-metadata":[]}`
	setStatistics  = `{"action":"set-statistics","statistics":` + statisticsFile + `},` +
		`{"action":"set-partition-statistics","partition-statistics":` + statisticsFile + `}`
	addKey = `{"action":"add-encryption-key","encryption-key":{"key-id":"k","encrypted-key-metadata":"AAAA"}}`
)

// accepted has updates of a table with three snapshots, and fields of the result.
var accepted = map[string]struct{ updates, want string }{
	"an equal schema is reused": {
		`{"action":"add-schema","schema":{"schema-id":1,"identifier-field-ids":[], ` + testSchema[1:] + `},{"action":"set-current-schema","schema-id":-1}`,
		`{"current-schema-id":0}`,
	},
	"ids of a removed schema stay used": {addColumn(`"int"`) + `,{"action":"remove-schemas","schema-ids":[1]}`, `{"last-column-id":3}`},
	"partition fields keep their ids": {
		`{"action":"add-spec","spec":{"fields":[{"source-id":1,"name":"a","transform":"identity"},{"source-id":2,"name":"b","transform":"day"}]}},
		{"action":"set-default-spec","spec-id":-1},{"action":"remove-partition-specs","spec-ids":[0]}`,
		`{"last-partition-id":1001,"partition-specs":[{"spec-id":1,"fields":[
		{"source-id":1,"name":"a","transform":"identity","field-id":1001},{"source-id":2,"name":"b","transform":"day","field-id":1000}]}]}`,
	},
	"unsorted has the id 0": {
		`{"action":"add-sort-order","sort-order":{"order-id":4,"fields":[]}},{"action":"set-default-sort-order","sort-order-id":-1}`,
		`{"default-sort-order-id":0,"sort-orders":[{"order-id":0,"fields":[]}]}`,
	},
	"the log has no gaps": {`{"action":"remove-snapshots","snapshot-ids":[2,77]}`, `{"snapshot-log":[{"snapshot-id":3,"timestamp-ms":3}]}`},
	"only the last snapshot is logged": {
		strings.Join([]string{addSnapshot(4, 4), setRef("main", "branch", 4), addSnapshot(5, 5), setRef("main", "branch", 5),
			`{"action":"remove-snapshots","snapshot-ids":[3]}`}, ","),
		`{"last-sequence-number":5,"snapshot-log":[{"snapshot-id":5,"timestamp-ms":5}]}`,
	},
	"a wrong clock is limited": {addSnapshot(4, 9_000_000) + "," + setRef("main", "branch", 4), `{"last-updated-ms":1030000}`},
	"main is removed":          {`{"action":"remove-snapshot-ref","ref-name":"main"}`, `{"current-snapshot-id":-1,"refs":{}}`},
	"rows get ids":             {toFormat3 + "," + addSnapshot(4, 4), `{"next-row-id":9}`},
	"statistics are replaced":  {setStatistics + "," + setStatistics, `{"statistics":[` + statisticsFile + `]}`},
	"statistics expire":        {setStatistics + `,{"action":"remove-snapshots","snapshot-ids":[1]}`, `{"statistics":[],"partition-statistics":[]}`},
	"statistics are removed": {
		setStatistics + `,{"action":"remove-statistics","snapshot-id":1},{"action":"remove-partition-statistics","snapshot-id":1}`,
		`{"statistics":[],"partition-statistics":[]}`,
	},
	"statistics return": {
		setStatistics + `,{"action":"remove-statistics","snapshot-id":1},` + setStatistics, `{"statistics":[` + statisticsFile + `]}`,
	},
	"a spec precedes the selection of its schema": {
		addColumn(`"int"`) + `,{"action":"add-spec","spec":{"fields":[{"source-id":3,"name":"c","transform":"identity"}]}},
		{"action":"set-default-spec","spec-id":-1},{"action":"set-current-schema","schema-id":-1}`,
		`{"default-spec-id":1,"current-schema-id":1}`,
	},
	"a key is added once": {toFormat3 + "," + addKey + "," + addKey, `{"encryption-keys":[{"key-id":"k","encrypted-key-metadata":"AAAA"}]}`},
	"a key is removed":    {toFormat3 + "," + addKey + `,{"action":"remove-encryption-key","key-id":"k"}`, `{"encryption-keys":null}`},
	"properties and location": {
		`{"action":"set-properties","updates":{"a":"1","b":"\n"}},{"action":"remove-properties","removals":["a"]},{"action":"set-location","location":"s3://b/u/"}`,
		`{"properties":{"b":"\n"},"location":"s3://b/u"}`,
	},
}

func TestUpdatesChangeOnlyTheResult(t *testing.T) {
	base := tableWith(t, 3)
	before := apply(t, base, toFormat3).JSON()
	for name, c := range accepted {
		t.Run(name, func(t *testing.T) { requireFields(t, apply(t, base, c.updates), c.want) })
	}
	require.Equal(t, before, apply(t, base, toFormat3).JSON())
}

func TestInvalidUpdatesAreRefused(t *testing.T) {
	const addSpec = `{"action":"add-spec","spec":{"fields":[{"source-id":1,"name":"p","transform":%q}]}}`
	base := tableWith(t, 3)
	for _, c := range [][2]string{
		{`{"action":"compact"}`, `"compact" is not supported`},
		{replaceQuery("select 1", "spark"), `"add-view-version" is not supported for a table`},
		{`{"action":"upgrade-format-version","format-version":4}`, "format version 4 is not supported"},
		{`{"action":"upgrade-format-version","format-version":1}`, "cannot be lowered"},
		{`{"action":"assign-uuid","uuid":"` + otherUUID + `"}`, "cannot change the UUID"},
		{`{"action":"set-current-schema","schema-id":-1}`, "schema-id -1"},
		{`{"action":"remove-schemas","schema-ids":[0]}`, "current-schema-id"},
		{`{"action":"remove-snapshots","snapshot-ids":[1e3]}`, "an integer"},
		{`{"action":"set-properties","updates":{"a":1}}`, "a string"},
		{`{"action":"set-properties","updates":{"write.metadata.previous-versions-max":"few"}}`, "an integer"},
		{addColumn(`"varchar"`), `"varchar" is not supported`},
		{addColumn(`"variant"`), "needs format version 3"},
		{addColumn(`{"type":"list","element-id":3,"element-required":true,"element":"int"}`), "occurs twice"},
		{addColumn(`"int"`) + `,{"action":"set-current-schema","schema-id":-1}`, "not in the current schema"},
		{addColumn(`{"type":"struct","fields":[{"id":4,"name":"b","required":false,"type":"int"}]}},` +
			`{"id":5,"name":"c.b","required":false,"type":"int"`), "the same full name"},
		{fmt.Sprintf(addSpec, "zorder"), `"zorder" is not supported`},
		{fmt.Sprintf(addSpec, "hour"), "does not accept"},
		{addSnapshot(3, 4), "already in use"},
		{setRef("main", "tag", 1), "must be a branch"},
		{setRef("main", "branch", 9), "snapshot-id 9"},
		{addKey, "needs format version 3"},
		{strings.Repeat("[", 200) + strings.Repeat("]", 200), "128 levels"},
		{strings.Repeat(toFormat3+",", updatesMax) + toFormat3, "split it"},
	} {
		_, err := try(Table, base, commitOf(c[0]))
		requireError[*InvalidError](t, err, c[1])
	}
}

// creation returns the commit that ends a staged creation.
func creation(updates ...string) string {
	return `{"requirements":[{"type":"assert-create"}],"updates":[` + strings.Join(updates, ",") + `]}`
}

func TestCreationDoesNotDependOnTheOrderOfItsParts(t *testing.T) {
	const (
		addSchema = `{"action":"add-schema","schema":` + testSchema + `}`
		useSchema = `{"action":"set-current-schema","schema-id":0}`
		spec      = `{"action":"add-spec","spec":{"fields":[{"source-id":2,"name":"d","transform":"day"}]}},` +
			`{"action":"set-default-spec","spec-id":0}`
		order = `{"action":"add-sort-order","sort-order":{"fields":[` +
			`{"source-id":1,"transform":"identity","direction":"asc","null-order":"nulls-first"}]}},` +
			`{"action":"set-default-sort-order","sort-order-id":-1}`
		toFormat1 = `{"action":"upgrade-format-version","format-version":1}`
	)
	want, err := try(Table, nil, creation(toFormat1, addSchema, useSchema, spec, order))
	require.NoError(t, err)
	for _, updates := range [][]string{{toFormat1, addSchema, spec, order, useSchema}, {spec, order, addSchema, useSchema, toFormat1}} {
		got, err := try(Table, nil, creation(updates...))
		require.NoError(t, err)
		require.JSONEq(t, string(want.JSON()), string(got.JSON()))
	}
	_, err = try(Table, nil, creation(addSchema, strings.Replace(spec, `"source-id":2`, `"source-id":1`, 1), useSchema))
	requireError[*InvalidError](t, err, "does not accept")
}

func TestOneCommitAddsOrExpiresThousandsOfSnapshots(t *testing.T) {
	const count = 1500
	var additions, expiry []string
	for id := 2; id < 2+count; id++ {
		own := strings.NewReplacer(`"snapshot-id":1`, fmt.Sprint(`"snapshot-id":`, id))
		additions = append(additions, addSnapshot(int64(id), id), own.Replace(setStatistics), setRef(fmt.Sprint(id), "tag", int64(id)))
	}
	for id := 2; id < 2+10*count; id++ {
		expiry = append(expiry, fmt.Sprintf(`{"action":"remove-snapshot-ref","ref-name":"%[1]d"},{"action":"remove-statistics","snapshot-id":%[1]d},
			{"action":"remove-partition-statistics","snapshot-id":%[1]d},{"action":"remove-snapshots","snapshot-ids":[%[1]d]}`, id))
	}
	grown := apply(t, tableWith(t, 1), additions...)
	require.Equal(t, 1+count, grown.Snapshots())
	expired := apply(t, grown, expiry...)
	require.Equal(t, 1, expired.Snapshots())
	requireFields(t, expired, `{"statistics":[],"partition-statistics":[]}`)
}

func TestNullFieldsAreNotStored(t *testing.T) {
	m := apply(t, tableWith(t, 1), toFormat3,
		addColumn(`{"type":"struct","fields":[{"id":4,"name":"n","required":false,"type":"int","doc":null,"write-default":null}]}`),
		strings.Replace(addSnapshot(2, 2), `"parent-snapshot-id":1`, `"parent-snapshot-id":null`, 1),
		strings.Replace(setRef("audit", "tag", 2), `}`, `,"other":null}`, 1),
		strings.Replace(setStatistics, `"blob-metadata"`, `"key-metadata":null,"blob-metadata"`, 2),
		strings.Replace(addKey, `"key-id"`, `"encrypted-by-id":null,"key-id"`, 1))
	require.NotContains(t, string(m.JSON()), "null")
	require.Contains(t, string(m.JSON()), `{"id":4,"name":"n","required":false,"type":"int"}`)
}

func TestDefaultsMustHaveTheTypeOfTheirColumn(t *testing.T) {
	base := apply(t, tableWith(t, 1), toFormat3)
	for dataType, values := range map[string]struct{ valid, invalid string }{
		`"boolean"`:        {`true`, `"true" 1`},
		`"int"`:            {`-7`, `"7" 7.5 2147483648`},
		`"long"`:           {`2147483648`, `"7"`},
		`"double"`:         {`1 1.5e3`, `"1"`},
		`"decimal(9, 2)"`:  {`"14.20" "-.50" "1.234E1"`, `14.20 "14.2" "14" "x"`},
		`"string"`:         {`""`, `1`},
		`"uuid"`:           {`"` + testUUID + `"`, `"0b7c"`},
		`"date"`:           {`"2017-11-16"`, `20000 "2017-02-30" "16.11.2017"`},
		`"time"`:           {`"22:31:08.123456" "22:31"`, `"2:31:08" "22:31:08,5"`},
		`"timestamp"`:      {`"2017-11-16T22:31:08.123456" "2017-11-16T22:30"`, `"2017-11-16T22:31:08Z" "2017-11-16"`},
		`"timestamptz_ns"`: {`"2017-11-16T22:31:08.123456789+00:00" "2017-11-16T22:30:00Z"`, `"2017-11-16T22:31:08+01:00"`},
		`"fixed[2]"`:       {`"00fF"`, `"00" "zzzz"`},
		`"binary"`:         {`"" "00"`, `"0"`},
		`"variant"`:        {`null`, `{}`},

		`{"type":"list","element-id":4,"element-required":true,"element":"int"}`: {`[1]`, `1 {}`},
	} {
		for _, name := range []string{"initial-default", "write-default"} {
			for value := range strings.FieldsSeq(values.valid) {
				apply(t, base, addColumn(fmt.Sprintf(`%s,%q:%s`, dataType, name, value)))
			}
			for value := range strings.FieldsSeq(values.invalid) {
				_, err := try(Table, base, commitOf(addColumn(fmt.Sprintf(`%s,%q:%s`, dataType, name, value))))
				requireError[*InvalidError](t, err, name+` of c" must be`)
			}
		}
	}
}

func TestTableWithAFaultySchemaCanGetACorrectOne(t *testing.T) {
	file := strings.Replace(string(tableWith(t, 1).JSON()), `"type":"long"`, `"type":"long","write-default":"7"`, 1)
	faulty := parse(t, Table, file)
	apply(t, faulty, `{"action":"set-default-spec","spec-id":0}`)
	repaired := apply(t, faulty, `{"action":"add-schema","schema":`+testSchema+`},{"action":"set-current-schema","schema-id":-1}`,
		`{"action":"remove-schemas","schema-ids":[0]}`)
	require.NotContains(t, string(repaired.JSON()), "write-default")
}

func TestOvertakenUpdatesAreConflicts(t *testing.T) {
	base := apply(t, tableWith(t, 3), toFormat3, addSnapshot(4, 4), setRef("audit", "tag", 1))
	for message, update := range map[string]string{
		"sequence number 4": addSnapshot(5, 4),
		"first-row-id 0":    addSnapshot(5, 5),
		`the ref "audit"`:   `{"action":"remove-snapshots","snapshot-ids":[1]}`,
	} {
		_, err := try(Table, base, commitOf(update))
		requireError[*ConflictError](t, err, message)
	}
}

func TestRequirementsHoldConflictOrAreInvalid(t *testing.T) {
	base := tableWith(t, 3)
	check := func(requirement string) error {
		_, err := try(Table, base, `{"updates":[],"requirements":[{"type":`+requirement+`}]}`)
		return err
	}
	for _, c := range []struct{ requirement, holds, fails string }{
		{`"assert-table-uuid","uuid":`, `"` + strings.ToUpper(testUUID) + `"`, `"` + otherUUID + `"`},
		{`"assert-ref-snapshot-id","ref":"main","snapshot-id":`, "3", "2"},
		{`"assert-ref-snapshot-id","ref":"main","snapshot-id":`, "3", "null"},
		{`"assert-ref-snapshot-id","ref":"new","snapshot-id":`, "null", "0"},
		{`"assert-last-assigned-field-id","last-assigned-field-id":`, "2", "1"},
		{`"assert-current-schema-id","current-schema-id":`, "0", "1"},
		{`"assert-last-assigned-partition-id","last-assigned-partition-id":`, "1000", "999"},
		{`"assert-default-spec-id","default-spec-id":`, "0", "1"},
		{`"assert-default-sort-order-id","default-sort-order-id":`, "0", "1"},
	} {
		require.NoError(t, check(c.requirement+c.holds))
		requireError[*ConflictError](t, check(c.requirement+c.fails), "requirement failed")
		requireError[*InvalidError](t, check(c.requirement+"true"), "must be")
	}
	requireError[*InvalidError](t, check(`"assert-view-uuid"`), `"assert-view-uuid" is not supported`)
}

func TestFilesExpireOnlyOnRequest(t *testing.T) {
	m := apply(t, tableWith(t, 3), `{"action":"set-properties","updates":{"write.metadata.previous-versions-max":"1"}}`)
	require.Empty(t, m.Expired())
	requireFields(t, m, `{"metadata-log":[{"timestamp-ms":1000000,"metadata-file":"s3://b/t/base.json"}]}`)
	m = apply(t, m, `{"action":"set-properties","updates":{"write.metadata.delete-after-commit.enabled":"true"}}`)
	require.Equal(t, []string{testEnv.BaseFile}, m.Expired())
}
