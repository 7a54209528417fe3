package bucketconfig

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestMinIOFilterMatchesLikeARegexp(t *testing.T) {
	text := rapid.StringOfN(rapid.RuneFrom([]rune("ab/é*?")), 0, 6, -1)
	asRegexp := strings.NewReplacer("*", ".*", "?", ".")
	rapid.Check(t, func(t *rapid.T) {
		f, key := MinIOFilter{text.Draw(t, "prefix"), text.Draw(t, "suffix")}, text.Draw(t, "key")
		want := regexp.MustCompile("^"+asRegexp.Replace(f.Prefix)).MatchString(key) && regexp.MustCompile(asRegexp.Replace(f.Suffix)+"$").MatchString(key)
		require.Equal(t, want, f.Matches(key))
		require.True(t, !want || strings.HasPrefix(key, f.Start()))
	})
}
