package transfer

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// FuzzFileNames checks that each segment of a key becomes valid file names that lead back to it.
func FuzzFileNames(f *testing.F) {
	for _, seed := range []string{
		"", ".", "..", "a b", "100%", "%", "%2E", "a%+", "a%meta", manifestName, "tab\t\x00", "\xff", "日本",
		strings.Repeat("a", nameMax), strings.Repeat("ü%", 300),
		strings.Repeat("a", nameMax) + ".", strings.Repeat("a", nameMax) + "..",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, key string) {
		segment, _, _ := strings.Cut(key, "/")
		names, restored := escapeName(segment), ""
		for i, name := range names {
			require.NotContains(t, []string{"", ".", "..", manifestName}, name)
			require.False(t, strings.HasSuffix(name, metaSuffix) || strings.HasPrefix(name, tempPrefix) || strings.Contains(name, "\x00"), name)
			require.LessOrEqual(t, len(name+dirSuffix+metaSuffix), 255)
			piece, ends, err := unescapeName(name)
			require.NoError(t, err)
			require.Equal(t, i == len(names)-1, ends)
			restored += piece
		}
		require.Equal(t, segment, restored)
	})
}

func TestForeignFileNamesAreRefused(t *testing.T) {
	for _, name := range []string{"100%", "a%2", "a%zz"} {
		_, _, err := unescapeName(name)
		require.ErrorContains(t, err, name)
	}
}
