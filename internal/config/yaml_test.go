package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestYAMLErrorsNameTheCause(t *testing.T) {
	for text, want := range map[string]string{
		"s3: ':9000'\n\n---\nencrypt: true\n":        `line 3: "---" starts a second YAML document`,
		"---\na: b\n---\n---\nc: d\n":                `line 4: "---" starts a second`,
		"a: b\n...\nencrypt: true\n":                 "line",
		"volume:\n\treserve: 2G\n":                   "line 2 is indented with a tab",
		"volume:\n  reserve: 2G\n\tother: 1\n":       "line 3 is indented with a tab",
		"users:\n-\taccess_key: a\n":                 "line 2 is indented with a tab",
		"\ta: b\n":                                   "line 1 is indented with a tab",
		"root-password:\u00a0top-secret\nfsync: x\n": "line 1 has a no-break space (U+00A0)",
		"volume:\n\u00a0\u00a0reserve: 2G\n":         "line 2 has a no-break space",
		"a: b\nencrypt\u00a0: true\n":                "line 2 has a no-break space",
		"a:\n  -\u200b b\n":                          "line 2 has an invisible or unusual space (U+200B)",
		"root-password:top-secret\n":                 `line 1 is not of the form "key: value"`,
		"root-password: @top-secret\n":               "in quotes",
		"a: b\n  c: d\n":                             "check the indentation",
	} {
		_, err := Texts([]byte(text))
		require.ErrorContains(t, err, want, "%q", text)
		require.NotContains(t, err.Error(), "top-secret")
	}
	for _, text := range []string{"---\na: b\n", "a: b\n---\n# end\n", "---\n---\na: b\n...\n", "a:\tb # c\u00a0d\n", "{\n\t\"a\": \"b\"\n}\n"} {
		got, err := Texts([]byte(text))
		require.NoError(t, err, "%q", text)
		require.Equal(t, map[string]any{"a": "b"}, got)
	}
	got, err := Texts([]byte("a: b\u00a0c\nl:\n  - d\u00a0e\n"))
	require.NoError(t, err)
	require.Equal(t, map[string]any{"a": "b\u00a0c", "l": []any{"d\u00a0e"}}, got)
}

func TestCheckAcceptsAnyCaseAndCommonUnits(t *testing.T) {
	for key, value := range map[string]string{
		"log-level": "INFO", "fsync": "Always", "roles": "Gateway", "volume.reserve": "2G", "memory.limit": "AUTO", "volume-weight": "1.5TB",
		"queue.delay": "7d", "rates": "caller=10/1.5mi", "root-password": "correct horse battery",
	} {
		require.NoError(t, Check(key, value), key)
	}
	require.ErrorContains(t, Check("volume.reserve", "2X"), `the unit "X" is unknown`)
	require.ErrorContains(t, Check("volume.reserve", "1k"), "below the minimum")
	require.ErrorContains(t, Check("queue.delay", "31d"), "above the maximum")
	require.ErrorContains(t, Check("cluster-secret", "a long secret with spaces"), "contains a space")
}

func FuzzParseYAML(f *testing.F) {
	for _, seed := range []string{"a: b\n---\nc: d\n", "a:\n\tb\n", "a:\u00a0b", "\xff\xfea\x00"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		root, err := ParseYAML(b)
		require.False(t, root != nil && err != nil)
	})
}
