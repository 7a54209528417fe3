package tablemeta

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCreateAssignsFreshIDs(t *testing.T) {
	const schema = `{"type":"struct","schema-id":%d,"identifier-field-ids":[%d],"fields":[
		{"id":%d,"name":"tags","required":false,"type":{"type":"list","element-id":%d,"element-required":true,"element":"string"}},
		{"id":%[2]d,"name":"id","required":true,"type":"long","write-default":40}]}`
	m := create(t, Table, `{"location":"s3://b/own/","properties":{"format-version":"3","a":"b"},
		"schema":`+fmt.Sprintf(schema, 5, 40, 0, 20)+`,
		"partition-spec":{"spec-id":4,"fields":[{"source-id":40,"field-id":1007,"name":"p","transform":"bucket[4]"}]},
		"write-order":{"order-id":9,"fields":[{"source-id":40,"transform":"identity","direction":"asc","null-order":"nulls-last"}]}}`)
	requireFields(t, m, `{"format-version":3,"location":"s3://b/own","properties":{"a":"b"},"next-row-id":0,
		"last-column-id":3,"last-partition-id":1000,"default-sort-order-id":1,"current-snapshot-id":null,
		"schemas":[`+fmt.Sprintf(schema, 0, 2, 1, 3)+`],
		"partition-specs":[{"spec-id":0,"fields":[{"source-id":2,"field-id":1000,"name":"p","transform":"bucket[4]"}]}],
		"sort-orders":[{"order-id":1,"fields":[{"source-id":2,"transform":"identity","direction":"asc","null-order":"nulls-last"}]}]}`)
}

const stagedCommit = `{"requirements":[{"type":"assert-create"}],"updates":[{"action":"assign-uuid","uuid":"` + otherUUID + `"},
	{"action":"upgrade-format-version","format-version":1},{"action":"add-schema","schema":` + testSchema + `},
	{"action":"set-current-schema","schema-id":-1}]}`

func TestStagedCreationChoosesFormatAndUUID(t *testing.T) {
	m, err := try(Table, nil, stagedCommit)
	require.NoError(t, err)
	require.Equal(t, otherUUID, m.UUID())
	requireFields(t, m, `{"format-version":1,"last-sequence-number":null,"partition-spec":[],"metadata-log":[]}`)
	_, err = try(Table, m, stagedCommit)
	requireError[*ConflictError](t, err, "already exists")
}

func TestUnknownFieldsAndLargeIDsAreKept(t *testing.T) {
	const id, unknown = 1<<63 - 2, `"future":{"n":123456789012345678901234567890},`
	file := strings.ReplaceAll(string(tableWith(t, 0).JSON()), `{"`, `{`+unknown+`"`)
	snapshot := strings.Replace(addSnapshot(id, 1), `"schema-id"`, unknown+`"schema-id"`, 1)
	m := apply(t, parse(t, Table, file), snapshot, setRef("main", "branch", id))
	require.Equal(t, strings.Count(file, unknown)+1, strings.Count(string(m.JSON()), unknown))
	requireFields(t, m, `{"current-snapshot-id":9223372036854775806}`)
	_, err := try(Table, m, `{"updates":[],"requirements":[{"type":"assert-ref-snapshot-id","ref":"main","snapshot-id":9223372036854775805}]}`)
	requireError[*ConflictError](t, err, "main")
}

func TestMinimalFormat1IsUpgraded(t *testing.T) {
	requireFields(t, apply(t, parse(t, Table, minimalFormat1), toFormat3), `{"schema":null,"partition-spec":null,
		"current-schema-id":0,"last-partition-id":1000,"last-sequence-number":0,"next-row-id":0,"sort-orders":[{"order-id":0,"fields":[]}],
		"partition-specs":[{"spec-id":0,"fields":[{"source-id":1,"field-id":1000,"name":"id","transform":"identity"}]}]}`)
}

func TestMalformedFilesAreRefused(t *testing.T) {
	file := string(tableWith(t, 1).JSON())
	with := func(old, text string) string { return strings.Replace(file, old, text, 1) }
	for message, damaged := range map[string]string{
		"JSON object":              "",
		"not valid JSON":           file[:len(file)-1],
		"continues":                file + `,"config":{}`,
		"UTF-8":                    with("append", "\xff"),
		"format version 4":         with(`"format-version":2`, `"format-version":4`),
		`"location" occurs twice`:  with(`{`, `{"loc\u0061tion":"s3://other",`),
		`"snapshots" occurs twice`: with(`{`, `{"snapshots":[],`),
		`twice in "properties"`:    with(`"properties":{`, `"properties":{"a":"1","a":"2"`),
		"complete objects":         with(`"schemas":[`, `"schemas":[{"schema-id":1},`),
		"a UUID":                   with(testUUID, "../x"),
		"schema-id 8":              with(`"current-schema-id":0`, `"current-schema-id":8`),
		"current-snapshot-id is 8": with(`"current-snapshot-id":1`, `"current-snapshot-id":8`),
		"does not exist":           with(`"snapshots":`, `"other":`),
		`"table-uuid" is missing`:  string(create(t, View, viewRequest).JSON()),
	} {
		_, err := Parse(Table, []byte(damaged))
		requireError[*InvalidError](t, err, message)
	}
}

func TestViewsKeepTheirLatestVersions(t *testing.T) {
	m := apply(t, create(t, View, viewRequest), `{"action":"set-properties","updates":{"version.history.num-entries":"2"}}`)
	for _, sql := range []string{"select 1", "select 2", "select 1"} {
		m = apply(t, m, replaceQuery(sql, "spark"))
	}
	require.NotContains(t, string(m.JSON()), "select 0")
	requireFields(t, m, `{"current-version-id":2,"version-log":[
		{"version-id":2,"timestamp-ms":6},{"version-id":3,"timestamp-ms":6},{"version-id":2,"timestamp-ms":1000000}]}`)
}

func TestViewsKeepTheirDialects(t *testing.T) {
	m := create(t, View, viewRequest)
	_, err := try(View, m, commitOf(replaceQuery("select 1", "trino")))
	requireError[*InvalidError](t, err, `lacks the dialect "spark"`)
	apply(t, m, replaceQuery("select 1", "trino"), `{"action":"set-properties","updates":{"replace.drop-dialect.allowed":"true"}}`)
}

func BenchmarkTable(b *testing.B) {
	for _, n := range []int{10, 1000} {
		m := tableWith(b, n)
		b.Run(fmt.Sprint("parse/", n), func(b *testing.B) {
			b.SetBytes(int64(len(m.JSON())))
			for b.Loop() {
				_, err := Parse(Table, m.JSON())
				require.NoError(b, err)
			}
		})
		b.Run(fmt.Sprint("append/", n), func(b *testing.B) {
			for b.Loop() {
				apply(b, m, addSnapshot(5000, 5000), setRef("main", "branch", 5000))
			}
		})
	}
}
