package transfer

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOpenFolderRefusesMinIODataDirectory(t *testing.T) {
	for file, c := range map[string]struct {
		content string
		refused bool
	}{
		".minio.sys/format.json":       {"{}", true},
		"data1/.minio.sys/format.json": {"{}", true},
		"2026/cat.jpg/xl.meta":         {"XL2 \x01\x00", true},
		"cat.jpg/xl.json":              {`{"version":"1.0.1","format":"xl","stat":{}}`, true},
		"notes/xl.meta":                {"my own file", false},
		"notes/.minio.sys":             {"a file", false},
	} {
		dir := t.TempDir()
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, file)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, file), []byte(c.content), 0o600))
		_, err := OpenFolder(dir)
		if c.refused {
			require.ErrorContains(t, err, "holds the data of a MinIO server", file)
		} else {
			require.NoError(t, err, file)
		}
	}
}
