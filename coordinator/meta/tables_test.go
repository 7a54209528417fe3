package meta

import (
	"encoding/json"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"minikv/proto/metapb"
)

// secretFields can hold secrets or object data, or help to guess them. The error of a worker can
// quote a URL with a token.
var secretFields = []string{
	"AccessKeyRow.imported",
	"AccessKeyRow.policy",
	"AccessKeyRow.secret",
	"AdvanceWorker.error",
	"Attributes.redirect",
	"Checksum.value",
	"Cipher.salt",
	"Command.seed",
	"ConfigRow.document",
	"CutProgress.error",
	"DataKeyRow.sealed",
	"Document.document",
	"IdentityRow.imported",
	"IdentityRow.trust",
	"InlineRow.data",
	"InlineRow.sealed",
	"InterruptRestore.error",
	"LdapEntry.session_nonce",
	"LoginProfile.hash",
	"PackedBatch.checksums",
	"PackedBatch.data",
	"Pair.value",
	"PairState.token",
	"ParkedRow.change",
	"ParkedRow.error",
	"PolicyVersion.document",
	"PromoteWithCut.token",
	"PutDataKey.sealed",
	"RenameObject.token",
	"Replica.token",
	"Resealed.secret",
	"Resealed.was",
	"ResealedDataKey.sealed",
	"ResealedDataKey.was",
	"RestoreRow.error",
	"RingSlot.salt",
	"RingSlot.sealed",
	"Seal.context",
	"Seal.customer",
	"SetBucketConfig.document",
	"SetPair.random",
	"SetStoreDocument.document",
	"Setting.document",
	"WorkerRow.error",
}

// TestSchemaOnlyGrows keeps the schema file complete.
func TestEveryStoredFieldIsPublicOrSecret(t *testing.T) {
	schema, err := os.ReadFile(schemaFile)
	require.NoError(t, err)
	for line := range strings.Lines(string(schema)) {
		words := strings.Fields(line)
		if kind := words[len(words)-1]; kind != "bytes" && kind != "string" {
			continue
		}
		message, field := words[0], words[2]
		if slices.Contains(publicFields[message], field) == slices.Contains(secretFields, message+"."+field) {
			t.Errorf("list %s.%s in either publicFields or secretFields", message, field)
		}
	}
}

func TestEveryTableHasASchema(t *testing.T) {
	source, err := os.ReadFile("keys.go")
	require.NoError(t, err)
	constants := regexp.MustCompile(`(table\w+) += '(.)'`).FindAllSubmatch(source, -1)
	require.NotEmpty(t, constants)
	for _, c := range constants {
		found := slices.ContainsFunc(tableSchemas, func(s tableSchema) bool { return s.prefix[0] == c[2][0] })
		require.True(t, found, "add %s to tableSchemas", c[1])
	}
	require.Len(t, TablePrefixes(), len(tableSchemas), "two tables have the same name")
}

func TestPrinterEscapesKeysAndHidesSecrets(t *testing.T) {
	encode := func(m proto.Message) []byte {
		b, err := proto.Marshal(m)
		require.NoError(t, err)
		return b
	}
	ring := &metapb.RingRow{Slots: []*metapb.RingSlot{{Sealed: []byte("key")}}}
	for want, row := range map[string][2][]byte{
		`versions bucket=0000000000000000 key="a\x00\n" version=000000000000000100020003 {size=1}`: {
			versionKey(make([]byte, 8), "a\x00\n", stamp(1, 2, 3)), encode(&metapb.ObjectRow{Size: 1}),
		},
		`results {ring={slots=[{sealed=<hidden, 3 bytes>}]}}`: {
			{tableResults}, encode(&metapb.Result{Value: &metapb.Result_Ring{Ring: ring}}),
		},
		`inline {data=<hidden, 1 bytes> crc=<hidden>}`: {{tableInline}, encode(&metapb.InlineRow{Data: []byte("x"), Crc: 1})},
		`inline {unknown=<hidden, 3 bytes>}`:           {{tableInline}, []byte("\x7a\x01x")},
		`inline rest=01 undecodable <hidden, 1 bytes>`: {{tableInline, 1}, {0xff}},
		`unknown key=ff <hidden, 1 bytes>`:             {{0xff}, {1}},
	} {
		require.Equal(t, want, Printer{}.Row(row[0], row[1]).String())
	}
	require.Equal(t, `{slots=[{sealed="key"}]}`, Printer{ShowSecrets: true}.Message(ring).String())
}

func TestPrintedValuesMarshalAsStructuredJSON(t *testing.T) {
	var hiding Printer
	showing := Printer{ShowSecrets: true}
	inline := &metapb.InlineRow{Data: []byte{0xff}, Crc: 1}
	ring := &metapb.RingRow{Slots: []*metapb.RingSlot{{Sealed: []byte("key")}}}
	bucket := &metapb.BucketRow{Id: []byte{10}, Name: "a\n", Versioning: metapb.Versioning_ENABLED}
	for _, c := range []struct {
		value any
		want  string
	}{
		{hiding.Message(bucket), `{"id":"0a","name":"a\n","versioning":"ENABLED"}`},
		{hiding.Message(inline), `{"data":{"hidden":true,"bytes":1},"crc":{"hidden":true}}`},
		{showing.Message(inline), `{"data":{"base64":"/w=="},"crc":1}`},
		{hiding.Message(ring), `{"slots":[{"sealed":{"hidden":true,"bytes":3}}]}`},
		{showing.Message(ring), `{"slots":[{"sealed":"key"}]}`},
		{hiding.Row(ringKey(7), nil), `{"table":"ring","key":{"number":7},"value":{}}`},
		{
			hiding.Row([]byte{tableInline, 1}, []byte{0xff}),
			`{"table":"inline","key":{"rest":"01"},"value":{"undecodable":{"hidden":true,"bytes":1}}}`,
		},
	} {
		got, err := json.Marshal(c.value)
		require.NoError(t, err)
		require.JSONEq(t, c.want, string(got))
	}
}
