package minio

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/minio/minioenv"
	"minikv/internal/testutil/foldertest"
)

func TestPlaceOfTheStoreOnMinIOsDrives(t *testing.T) {
	const store = "disk1/.minikv/minikv.json"
	markers := "disk{2...6}/.minikv/" + elsewhereFile
	for name, c := range map[string]struct{ add, remove, env, want, code, fails string }{
		"first start":           {want: "disk1/.minikv"},
		"separate disks":        {env: "MINIKV_DISKS_SHARED=on", want: "disk{1...6}/.minikv", code: "3+3"},
		"lower parity":          {env: "MINIKV_DISKS_SHARED=on MINIO_STORAGE_CLASS_STANDARD=EC:1", want: "disk{1...6}/.minikv", code: "3+3"},
		"first drive missing":   {remove: "disk1", want: "disk2/.minikv"},
		"first drive back":      {add: "disk2/.minikv/minikv.json", want: "disk2/.minikv"},
		"most drives missing":   {remove: "disk{1...4}", fails: "nothing was changed"},
		"MinIO deleted":         {add: store, remove: "disk{1...6}/.minio.sys", want: "disk1/.minikv"},
		"store deleted":         {add: markers, fails: "remove .minikv from every drive"},
		"plain store too":       {add: "disk1/minikv.json", fails: "holds a minikv store"},
		"named":                 {env: "MINIKV_DATA=other", want: "other"},
		"named, MinIO deleted":  {env: "MINIKV_DATA=other", add: "other/minikv.json", remove: "disk{1...6}", want: "other"},
		"named like a drive":    {env: "MINIKV_DATA=disk1", want: "disk1/.minikv"},
		"named like a bucket":   {env: "MINIKV_DATA=disk1/store", fails: "among MinIO's buckets"},
		"moved after the start": {env: "MINIKV_DATA=other", add: "other/minikv.json " + markers, want: "other"},
		"moved, but not there":  {env: "MINIKV_DATA=other", add: markers, fails: "its store"},
		"named after the start": {env: "MINIKV_DATA=other", add: store, fails: "Remove the setting"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			_, err := foldertest.New(foldertest.Layout{Data: 3, Parity: 3}).Write(".")
			require.NoError(t, err)
			for _, path := range minioenv.Expand(c.remove) {
				require.NoError(t, os.RemoveAll(path))
			}
			for _, pattern := range strings.Fields(c.add) {
				for _, path := range minioenv.Expand(pattern) {
					require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
					require.NoError(t, os.WriteFile(path, nil, 0o600))
				}
			}
			p, err := newPlan([]string{"server", "disk{1...6}"}, strings.Fields(c.env))
			if c.fails != "" {
				require.ErrorContains(t, err, c.fails)
				return
			}
			require.NoError(t, err)
			require.Equal(t, minioenv.Expand(c.want), slices.Compact(append([]string{p.data}, p.disks...)))
			require.Equal(t, c.code, p.settings["MINIKV_CODE"])
		})
	}
}
