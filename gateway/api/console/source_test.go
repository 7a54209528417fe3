package console_test

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestBundleMatchesSource checks that the committed bundle was built from the current source, by
// comparing the hash that src/build.mjs has recorded. It needs no Node.js. CI also rebuilds the
// bundle and compares the result.
func TestBundleMatchesSource(t *testing.T) {
	source := os.DirFS("src")
	var files []string
	require.NoError(t, fs.WalkDir(source, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		ignored := entry.Name() == "node_modules" || strings.HasPrefix(entry.Name(), ".")
		switch {
		case entry.IsDir() && ignored:
			return fs.SkipDir
		case !entry.IsDir() && !ignored && !strings.HasSuffix(name, ".gen.ts"):
			files = append(files, name)
		}
		return nil
	}))
	slices.Sort(files)
	hash := sha256.New()
	for _, name := range files {
		content, err := fs.ReadFile(source, name)
		require.NoError(t, err)
		fmt.Fprintf(hash, "%x %s\n", sha256.Sum256(content), name)
	}
	recorded, err := os.ReadFile("dist/source.sha256")
	require.NoError(t, err)
	require.Equal(t, fmt.Sprintf("%x\n", hash.Sum(nil)), string(recorded), "the bundle is out of date: run `make console`")
}
