package transfer

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestProgress checks that objects that the target already has count as done, so that the progress
// of a repeated run continues where the previous run stopped.
func TestProgress(t *testing.T) {
	there, here := t.TempDir(), t.TempDir()
	for name, size := range map[string]int{"photos/a": 10, "photos/b/c": 70_000} {
		name = filepath.Join(there, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o700))
		require.NoError(t, os.WriteFile(name, bytes.Repeat([]byte("x"), size), 0o600))
	}
	for _, copied := range []int64{2, 0} {
		from, err := OpenFolder(there)
		require.NoError(t, err)
		to, err := CreateFolder(here)
		require.NoError(t, err)
		tr, err := New(t.Context(), from, to, Options{Buckets: []Pair{{"photos", "photos"}}})
		require.NoError(t, err)
		_, err = tr.Run(t.Context())
		require.NoError(t, err)
		was := Progress{Bucket: "photos", Comparing: true, Listed: 2, Copied: copied, Done: 70_010, Total: 70_010}
		require.Equal(t, was, tr.Progress())
		tr.Count(t.Context())
		was.Counted = true
		require.Equal(t, was, tr.Progress())
	}
}
