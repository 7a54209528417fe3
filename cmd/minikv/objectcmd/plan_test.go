package objectcmd

import (
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// FuzzFileName checks that a key which is accepted for a download stays inside the target, and is
// the only key with its path.
func FuzzFileName(f *testing.F) {
	for _, key := range []string{"a/b", "a/", "..", "../a", "a/../b", "/a", "a//b", "a//", "./", "..a"} {
		f.Add(key)
	}
	f.Fuzz(func(t *testing.T, key string) {
		if isFileName(key) {
			require.Equal(t, "/target/"+strings.TrimSuffix(key, "/"), path.Join("/target", key))
		}
	})
}
