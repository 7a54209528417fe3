package tablemeta

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	testUUID   = "0b7c4f0e-5a4d-4c1b-9d55-3f2a6e8c1d90"
	otherUUID  = "11111111-2222-4333-8444-555555555555"
	testSchema = `{"type":"struct","fields":[{"id":1,"name":"id","required":true,"type":"long"},` +
		`{"id":2,"name":"at","required":false,"type":"timestamp"}]}`
	tableRequest = `{"name":"t","schema":` + testSchema +
		`,"partition-spec":{"fields":[{"source-id":2,"name":"day","transform":"day"}]}}`
	viewRequest = `{"name":"v","schema":` + testSchema + `,"view-version":{"version-id":1,"schema-id":7,"timestamp-ms":5,` +
		`"default-namespace":["n"],"representations":[{"type":"sql","sql":"select 0","dialect":"spark"}]}}`
	// minimalFormat1 has only a UUID and the fields that format 1 requires.
	minimalFormat1 = `{"format-version":1,"table-uuid":"` + testUUID + `","location":"s3://b/t","last-updated-ms":1,` +
		`"last-column-id":2,"schema":` + testSchema + `,"partition-spec":[{"source-id":1,"name":"id","transform":"identity"}]}`
	toFormat3 = `{"action":"upgrade-format-version","format-version":3}`
)

var testEnv = Env{Now: time.UnixMilli(1_000_000), BaseFile: "s3://b/t/base.json", UUID: testUUID, Location: "s3://b/t"}

func create(t testing.TB, kind Kind, request string) *Metadata {
	t.Helper()
	m, err := Create(kind, []byte(request), testEnv)
	require.NoError(t, err)
	return m
}

func parse(t testing.TB, kind Kind, file string) *Metadata {
	t.Helper()
	m, err := Parse(kind, []byte(file))
	require.NoError(t, err)
	return m
}

func commitOf(updates ...string) string { return `{"updates":[` + strings.Join(updates, ",") + `]}` }

func try(kind Kind, base *Metadata, request string) (*Metadata, error) {
	c, err := ParseCommit(kind, []byte(request))
	if err != nil {
		return nil, err
	}
	return c.Apply(base, testEnv)
}

func apply(t testing.TB, base *Metadata, updates ...string) *Metadata {
	t.Helper()
	m, err := try(base.kind, base, commitOf(updates...))
	require.NoError(t, err)
	return m
}

// addSnapshot returns an update for a snapshot whose sequence number and time are n.
func addSnapshot(id int64, n int) string {
	return fmt.Sprintf(`{"action":"add-snapshot","snapshot":{"snapshot-id":%d,"parent-snapshot-id":1,"sequence-number":%d,`+
		`"timestamp-ms":%[2]d,"manifest-list":"s3://b/t/metadata/snap-%[1]d-0-%[3]s.avro","schema-id":0,"first-row-id":0,"added-rows":9,`+
		`"summary":{"operation":"append","added-data-files":"1","added-records":"9","added-files-size":"1234",`+
		`"total-data-files":"1","total-delete-files":"0","total-records":"9","total-files-size":"1234"}}}`, id, n, testUUID)
}

func setRef(name, kind string, id int64) string {
	return fmt.Sprintf(`{"action":"set-snapshot-ref","ref-name":%q,"type":%q,"snapshot-id":%d}`, name, kind, id)
}

func addColumn(dataType string) string {
	return `{"action":"add-schema","schema":{"fields":[{"id":3,"name":"c","required":false,"type":` + dataType + `}]}}`
}

func replaceQuery(sql, dialect string) string {
	return fmt.Sprintf(`{"action":"add-view-version","view-version":{"schema-id":0,"timestamp-ms":6,"default-namespace":["n"],`+
		`"representations":[{"type":"sql","sql":%q,"dialect":%q}]}},{"action":"set-current-view-version","view-version-id":-1}`, sql, dialect)
}

// tableWith returns a table whose main branch has had the snapshots 1 to n.
func tableWith(t testing.TB, n int) *Metadata {
	m := create(t, Table, tableRequest)
	for i := 1; i <= n; i++ {
		m = apply(t, m, addSnapshot(int64(i), i), setRef("main", "branch", int64(i)))
	}
	return m
}

// requireFields compares the top-level fields that want has. Null stands for an absent field.
func requireFields(t *testing.T, m *Metadata, want string) {
	t.Helper()
	decode := func(text []byte) (fields map[string]any) {
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		require.NoError(t, d.Decode(&fields))
		return fields
	}
	got := decode(m.JSON())
	for name, value := range decode([]byte(want)) {
		require.Equal(t, value, got[name], name)
	}
}

func requireError[E error](t *testing.T, err error, text string) {
	t.Helper()
	require.ErrorContains(t, err, text)
	require.ErrorAs(t, err, new(E))
}
