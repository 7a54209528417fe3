//go:build e2e

package backup

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

var addGolden = flag.String("golden.add", "", "write a new golden repository with this name into testdata")

// golden describes a repository in testdata. Every later version must be able to restore it, so a
// new format adds a repository and never replaces one.
type golden struct {
	User    accessKey
	Backups map[string]map[string]string // the result of versionsIn, by the backup's ID
}

func writeGolden(t *testing.T, dir string) {
	r := inDirectory(t)
	n := harness.Start(t, harness.Options{Disks: 4, Args: r.serveFlags("--code", "2+2")})
	run(t, n, 0, "repo", "init")
	run(t, n, 0, "kms", "add", "invoices")
	g := golden{answer[accessKey](t, n, 0, "user", "add", "app", "--policy", "readwrite"), map[string]map[string]string{}}
	createBucket(t, n.AWS(), "golden", true)
	upload := harness.NewUpload(t, n.AWS(), new("golden"), "parts")
	upload.Must(1, bytes.Repeat([]byte("part "), harness.PartMin/5))
	upload.Must(2, harness.Noise(1, 5000))
	succeeds(t)(upload.Complete())
	run(t, n, 0, "storage", "set", "golden", "--compress", "on")
	put(t, n, "golden", "compressed", bytes.Repeat([]byte("text "), 50_000))
	for i, size := range []int{5000, 100, 1000} {
		for _, key := range []string{"plain", "sse-s3", "sse-kms", "sse-c"} {
			put(t, n, "golden", key, harness.Noise(uint64(i), size))
		}
		remove(t, n, "golden", "plain")
		g.Backups[backUp(t, n).Backup.ID] = versionsIn(t, n.AWS(), "golden")
	}
	text, err := json.MarshalIndent(g, "", "  ")
	require.NoError(t, err)
	require.NoError(t, os.CopyFS(dir, os.DirFS(r.url)))
	require.NoError(t, os.WriteFile(dir+".json", append(text, '\n'), 0o644))
}

func TestGoldenRepositoriesAreRestored(t *testing.T) {
	t.Parallel()
	if *addGolden != "" {
		writeGolden(t, filepath.Join("testdata", *addGolden))
	}
	names, err := filepath.Glob("testdata/*.json")
	require.NoError(t, err)
	require.NotEmpty(t, names)
	for _, name := range names {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		g, r := decode[golden](t, string(text)), inDirectory(t)
		r.url = copyOf(t, strings.TrimSuffix(name, ".json"))
		r.offline(0, "repo", "verify", "--deep")
		backups := r.list()
		require.Len(t, backups, len(g.Backups))
		var n *harness.Node
		for _, b := range backups {
			n = r.serve(r.restore("--backup", b.ID))
			require.Equal(t, g.Backups[b.ID], versionsIn(t, n.AWS(), "golden"))
			require.NotEmpty(t, harness.Get(t, g.User.at(n), "golden", "sse-s3"))
		}
		run(t, n, 0, "repo", "adopt")
		backUp(t, n, "--check")
	}
}
