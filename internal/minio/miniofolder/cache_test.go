package miniofolder

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCacheIsBoundedAndKeepsAHugeDirectoryInUse(t *testing.T) {
	var c directoryCache
	put := func(path string, size int) {
		dir := &directory{node: node{path: path}, entries: map[string]kinds{}}
		for i := range size {
			dir.entries[strconv.Itoa(i)] = nil
		}
		c.put(cachedDirectory{directory: dir})
	}
	put("huge", 2*cachedEntriesMax)
	for i := range 100 {
		put(strconv.Itoa(i), 1000)
		if i < 10 {
			require.NotNil(t, c.get(node{path: "huge"}, time.Time{}))
		}
	}
	require.Len(t, c.dirs, cachedEntriesMax/1000+2)
	require.Nil(t, c.get(node{path: "99"}, time.Unix(1, 0)), "the directory has changed")
}
