package minioadmin

import (
	"encoding/json"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func archiveOf(t testing.TB, file, text string) []byte {
	b, err := WriteArchive([]string{identitiesDir + file}, func(string) []byte { return []byte(text) })
	require.NoError(t, err)
	return b
}

// TestArchivesTakeBoundedMemory checks that JSON which would take much memory to decode is either
// refused or kept as raw text.
func TestArchivesTakeBoundedMemory(t *testing.T) {
	for _, c := range []struct{ file, text, refusal string }{
		{"svcaccts.json", `{"k":{"claims":{"a":[` + strings.Repeat("{},", valuesMax/3) + `{}]}}}`, ""},
		{"groups.json", `{"g":{"members":[` + strings.Repeat(`"",`, valuesMax) + `""]}}`, "JSON values"},
		{"users.json", `{` + strings.Repeat(`"a":null,`, identitiesMax) + `"b":null}`, "entries"},
		{"minikv.json", `{"Keys":{` + strings.Repeat(`"a":null,`, identitiesMax) + `"b":null}}`, "entries"},
		{"svcaccts.json", `{"k":{"claims":{` + strings.Repeat(`"a":1,`, claimsMax) + `"b":1}}}`, "claims"},
		{"users.json", `{"` + strings.Repeat("<", nameBytesMax+1) + `":null}`, "the name"},
		{"policies.json", `{"readonly":[` + strings.Repeat("{},", policyBytesMax) + `{}]}`, `policy "readonly"`},
		{"user_mappings.json", `{"u":{"policy":"` + strings.Repeat("a,", mappingBytesMax) + `"}}`, "names of the policies"},
	} {
		archive := archiveOf(t, c.file, c.text)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := ReadIdentities(archive)
		runtime.ReadMemStats(&after)
		require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(4*len(c.text)+1<<20), c.file)
		if c.refusal == "" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, c.refusal)
		}
	}
}

func TestClaimsKeepTheirValues(t *testing.T) {
	x, err := ReadIdentities(archiveOf(t, "svcaccts.json", `{"k":{"parent":"ann","claims":{"parent":"ann","groups":["a"]}}}`))
	require.NoError(t, err)
	require.Equal(t, ServiceAccount{Parent: "ann", Claims: map[string]any{"parent": "ann", "groups": json.RawMessage(`["a"]`)}}, x.Keys["k"])
}

func FuzzCountJSON(f *testing.F) {
	f.Add(`{"a":{"b":[1,2]},"c\"":"x:,{"}`)
	f.Fuzz(func(t *testing.T, text string) {
		members, _ := countJSON([]byte(text), 1)
		var decoded map[string]json.RawMessage
		if json.Unmarshal([]byte(text), &decoded) == nil {
			require.GreaterOrEqual(t, members, len(decoded))
		}
	})
}
