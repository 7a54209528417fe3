package bulk

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func noETag() string { return "" }

func TestNameMatches(t *testing.T) {
	for name, want := range map[string]bool{
		"REPORT": true, "2026/q": true, "docs": false, "*.pdf": true, "*.pd": false, "q?-*": true, "2026*": false,
		"2026/*.pdf": true, "(1)": true, "*(1).*": true, `\*`: false, "ü": true,
	} {
		s, err := NewSearch(FindRequest{Bucket: "b", Prefix: "docs/", Name: name})
		require.NoError(t, err)
		s.Offer(FoundObject{Key: "docs/2026/Q1-Report Ü(1).PDF"}, noETag)
		assert.Equal(t, want, s.Response(false).Matched == 1, name)
	}
}

func TestSortedSearchKeepsTheBest(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for sort := range orders {
		s, err := NewSearch(FindRequest{Bucket: "b", Sort: sort, Limit: 7})
		require.NoError(t, err)
		var all []FoundObject
		for i := range 500 {
			all = append(all, FoundObject{Key: fmt.Sprintf("%04d", i), Size: random.Uint64N(40), Modified: time.Unix(random.Int64N(40), 0)})
			s.Offer(all[i], noETag)
		}
		slices.SortStableFunc(all, orders[sort])
		assert.Equal(t, all[:7], s.Response(false).Objects, sort)
	}
}

func FuzzSearch(f *testing.F) {
	f.Add(`a\*?[`, "p/", "cC9h", "p/a")
	f.Fuzz(func(t *testing.T, name, prefix, cursor, key string) {
		if s, err := NewSearch(FindRequest{Bucket: "b", Name: name, Prefix: prefix, Cursor: cursor}); err == nil {
			s.Offer(FoundObject{Key: key}, noETag)
			require.EqualValues(t, 1, s.Response(true).Scanned)
		}
	})
}

func entryNames(base string, keys ...string) (names []string) {
	entries := make([]Entry, len(keys))
	for i, key := range keys {
		entries[i] = Entry{Key: key, Empty: true}
	}
	NameEntries(entries, base)
	for _, e := range entries {
		names = append(names, e.Name)
	}
	return names
}

func TestEntryNames(t *testing.T) {
	assert.Equal(t, []string{"", "__/x (2).txt", "__/x.txt", "_/etc", "a (2)", "a/b", "C_/w_", "dir/"},
		entryNames("p/", "p/", "p/../x.txt", "p/__/x.txt", "p//etc", "p/a", "p/a/b", "p/C:/w\\", "p/dir/"))
}

func FuzzEntryNames(f *testing.F) {
	f.Add("", "a|a/b|..|__|/|//|a (2)|_/")
	f.Add("p", `p|p/|p\..|pc:`)
	f.Fuzz(func(t *testing.T, base, keys string) {
		if !utf8.ValidString(base) || !utf8.ValidString(keys) {
			return
		}
		all := slices.DeleteFunc(slices.Compact(slices.Sorted(strings.SplitSeq(keys, "|"))), func(k string) bool { return k == "" })
		names := slices.DeleteFunc(entryNames(base, all...), func(n string) bool { return n == "" })
		for i, name := range names {
			require.True(t, filepath.IsLocal(name) && !strings.Contains(name, `\`), name)
			require.Equal(t, strings.TrimSuffix(name, "/"), filepath.Clean(name))
			for j, other := range names {
				require.False(t, i != j && (other == name || strings.HasPrefix(other, name+"/")), "%q and %q", name, other)
			}
		}
	})
}
