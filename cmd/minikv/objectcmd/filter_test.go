package objectcmd

import (
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

func TestPatternsHaveTheSyntaxOfFnmatch(t *testing.T) {
	for _, c := range []struct{ pattern, match, other string }{
		{"*.txt", "a/\n.txt", "a.TXT"}, {"?", "ä", "ab"}, {"a", "a", "b/a"}, {"[a-c]", "b", "-"},
		{"[!a]", "/", "a"}, {"[^a]", "^", "b"}, {"[]]", "]", "["}, {"[!]]", "a", "]"},
		{"[!]", "[!]", "!"}, {"[a", "[a", "a"}, {`\*`, `\a`, "*"}, {"{a,b}", "{a,b}", "a"},
	} {
		var f Filter
		require.NoError(t, f.Add(c.pattern, false))
		require.True(t, f.excludes(c.match), c)
		require.False(t, f.excludes(c.other), c)
	}
}

func TestExcludingAFolderExcludesItsContents(t *testing.T) {
	for excluded, cases := range map[bool][][2]string{
		true: {
			{"keep", "keep/x"}, {"keep", "a/keep/b/x"}, {"keep", "keep/"}, {"a/b", "x/a/b/c"}, {"*-raw", "2026-raw/x"},
			{"*.egg-info", "src/a.egg-info/x"}, {"tmp?", "a/tmp1/x"}, {"*/keep", "keep/x"}, {"**/keep", "a/keep/x"},
			{"**/keep/**", "keep/x"}, {"[old]", "[old]/x"}, {"/keep", "keep/x"}, {"/keep/*", "keep/x"}, {"/a/b/**", "a/b/c/x"},
			{"/top/keep", "keep/x"},
		},
		false: {
			{"keep", "a/keep"}, {"keep", "keeper/x"}, {"keep", "upkeep/x"}, {"keep/*", "a/keep/b/x"}, {"/keep/*", "a/keep/x"},
			{"*/keep/*", "keep/x"}, {"*/", "a/x"}, {"/top", "a/x"},
		},
	} {
		for _, c := range cases {
			f := Filter{root: "/top/"}
			require.NoError(t, f.Add(c[0], false))
			require.Equal(t, excluded, f.excludes(c[1]), c)

			require.NoError(t, f.Add("*", true))
			require.False(t, f.excludes(c[1]), "a later inclusion decides: %v", c)
		}
	}
}

// FuzzFilter checks that a walk skips no directory that has an included name.
func FuzzFilter(f *testing.F) {
	f.Add("*", "*.jpg", "a", "b.jpg")
	f.Add("a/*", "a/b/c", "a/b", "c")
	f.Add("a/*", "b/*", "a", "c")
	f.Add("a?", "b", "a", "c")
	f.Add("a", "b/a/c", "b/a", "c")
	f.Fuzz(func(t *testing.T, exclude, include, dir, name string) {
		var filter Filter
		if filter.Add(exclude, false) != nil || filter.Add(include, true) != nil || !utf8.ValidString(dir) {
			return
		}
		if filter.excludesAllIn(dir) {
			require.True(t, filter.excludes(dir+"/"+name))
		}
	})
}
