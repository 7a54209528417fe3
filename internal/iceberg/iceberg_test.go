package iceberg

import (
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/meta/lifecycle"
	"minikv/internal/object"
)

const someUUID = "0f8fad5b-d9cb-469f-a165-70867728950e"

func TestNamespaceOwnsOnlyItsOwnTableDirectories(t *testing.T) {
	for directory, want := range map[string]bool{
		"sales/t-ID/": true, "sales/ID/": true,
		"sales/t-ID": false, "sales/eu/t-ID/": false, "sales/t-ID/data/": false, "sales2/t-ID/": false, "t-ID/": false, "sales/": false,
		"sales/t-" + NewUUID() + "/": false,
	} {
		require.Equal(t, want, Namespace{"sales"}.Owns(strings.ReplaceAll(directory, "ID", someUUID), someUUID), directory)
	}
}

func TestUUIDRecordsOnlyItsOwnEmptyDirectory(t *testing.T) {
	hex := "sales/t-" + strings.ReplaceAll(someUUID, "-", "") + "/"
	uuid := NewUUIDIn(hex)
	require.True(t, WasEmpty(hex, uuid))
	require.True(t, WasEmpty(hex, strings.ToUpper(uuid)))
	require.False(t, WasEmpty("other/"+hex, uuid))
	require.False(t, WasEmpty(hex, someUUID))
	require.False(t, WasEmpty("sales/t/", NewUUIDIn("sales/t/")))

	directory, uuid := NewDirectory("sales/", "t")
	require.True(t, WasEmpty(directory, uuid))
	require.False(t, WasEmpty("photos/t-"+uuid+"/", uuid))
}

// The UUIDs of stored tables depend on the hash.
func TestHashOfUUIDsStays(t *testing.T) {
	require.True(t, WasEmpty("sales/t-0123456789abcdef0123456789abcdef/", "0f8fad5b-d9cb-469f-a165-d8dd307aa71c"))
}

func TestEntryKeepsNewDirectoriesOutOfTheReleasedField(t *testing.T) {
	e := Entry{Table, someUUID, "a/1.json", "", []string{"a/" + someUUID + "/", someUUID + "/", "a/" + strings.Repeat("f", 32) + "/"}}
	require.Contains(t, string(e.Encode()), `"directories":["a/`+someUUID+`/"],`)
	again, err := ParseEntry(e.Encode())
	require.NoError(t, err)
	require.Equal(t, e, again)
}

func TestExpiringRuleFindsRulesThatDestroyATable(t *testing.T) {
	const days = "<Status>Enabled</Status><Expiration><Days>1</Days></Expiration>"
	for rule, want := range map[string]bool{
		days:                            true,
		days + "<Prefix>sa</Prefix>":    true,
		days + "<Prefix>other</Prefix>": false,
		days + "<Filter><And><Prefix>sales/t/data/</Prefix><ObjectSizeLessThan>9</ObjectSizeLessThan></And></Filter>":  true,
		days + "<Filter><Tag><Key>deleted</Key></Tag></Filter>":                                                        false,
		strings.Replace(days, "Enabled", "Disabled", 1):                                                                false,
		"<Status>Enabled</Status><Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>": false,
	} {
		rules, err := lifecycle.Parse([]byte("<L><Rule>" + rule + "</Rule></L>"))
		require.NoError(t, err)
		_, found := ExpiringRule(rules, "sales/t/")
		require.Equal(t, want, found, rule)
	}
}

func FuzzRecords(f *testing.F) {
	f.Add(Entry{Table, someUUID, "sales/t/metadata/1.json", "", []string{"sales/" + someUUID + "/"}}.Encode())
	f.Add([]byte(`{"properties":{"a":"b"},"nonce":"n"}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		text = text[:min(len(text), EntryBytesMax/8)] // escapes make the encoded form longer
		if e, err := ParseEntry(text); err == nil {
			again, err := ParseEntry(e.Encode())
			require.NoError(t, err)
			require.Equal(t, e.Encode(), again.Encode())
		}
		if r, err := ParseNamespaceRecord(text); err == nil {
			again, err := ParseNamespaceRecord(r.Encode())
			require.NoError(t, err)
			require.Equal(t, r.Properties, again.Properties)
			require.NotEqual(t, r.Nonce, again.Nonce)
		}
	})
}

func FuzzKeys(f *testing.F) {
	for _, seed := range []string{"a/b/.iceberg/entries/ü #", "a/t-" + someUUID + "/metadata/00001-x.metadata.json", "/a", "a/../b"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if id, ok := ParseEntryKey(text); ok {
			require.Equal(t, text, id.Key())
			directory, uuid := NewDirectory(id.Namespace.Prefix(), id.Name)
			require.Equal(t, !strings.ContainsAny(id.Namespace.Prefix(), "?#"), id.Namespace.Owns(directory, uuid))
			require.LessOrEqual(t, len(NewMetadataKey(directory+"metadata/", 1)), object.KeyBytesMax)
		}
		if key, err := ParseLocation("lake", "s3://lake/"+text); err == nil {
			require.Equal(t, "/"+key, path.Clean("/"+key))
			require.NotContains(t, "/"+key+"/", "/.iceberg/")
		}
		for _, directory := range TableDirectories(text) {
			require.True(t, strings.HasPrefix(text, directory))
		}
		number, _ := MetadataNumber(text)
		require.GreaterOrEqual(t, number, 0)
	})
}
