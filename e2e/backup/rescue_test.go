//go:build e2e

package backup

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func TestRepairTakesLostDataFromTheRepository(t *testing.T) {
	t.Parallel()
	for name, moreDisks := range map[string]int{"one disk": 0, "replicas": 1, "2+2": 3} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			flags, disks := []string{"--encrypt", "--disks.shared"}, []string{}
			for range moreDisks {
				disks = append(disks, t.TempDir())
				flags = append(flags, "--data", disks[len(disks)-1])
			}
			n := inDirectory(t).serve(t.TempDir(), flags...)
			run(t, n, 0, "repo", "init")
			putMany(t, n, "data", 1, 1<<20)
			want := objectsIn(t, n, "data")
			backUp(t, n)
			require.NoError(t, n.Stop())
			for _, disk := range append(disks, n.Data) {
				rotLargeSegments(t, disk)
			}
			n.Run()
			awaitSound(t, n)
			awaitRescue(t, n)
			n.Restart()
			require.Equal(t, want, objectsIn(t, n, "data"))
		})
	}
}

// rotLargeSegments damages the first blob in each large segment of a disk.
func rotLargeSegments(t *testing.T, disk string) {
	const offset = 100_000
	names, err := filepath.Glob(filepath.Join(disk, "volume-*", "*.large.seg"))
	require.NoError(t, err)
	for _, name := range names {
		content, err := os.ReadFile(name)
		require.NoError(t, err)
		if len(bytes.TrimRight(content, "\x00")) > offset {
			f, err := os.OpenFile(name, os.O_WRONLY, 0)
			require.NoError(t, err)
			_, err = f.WriteAt([]byte{content[offset] ^ 1}, offset)
			require.NoError(t, errors.Join(err, f.Close()))
		}
	}
}

func TestConversionNeedsABackupThatHasItsData(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	n := r.serve(t.TempDir(), "--disks.shared", "--code=off", "--data", t.TempDir(), "--data", t.TempDir(), "--data", t.TempDir())
	run(t, n, 0, "repo", "init")
	backUp(t, n)
	putMany(t, n, "data", 1, 1<<20)
	run(t, n, 0, "pool", "add", "2+2", "--default")
	require.Contains(t, run(t, n, 1, "convert", "start").Err, "has only 0 B")
	backUp(t, n)
	require.NoError(t, os.RemoveAll(filepath.Join(r.url, "packs")))
	run(t, n, 1, "convert", "start")
	backUp(t, n)
	run(t, n, 0, "convert", "start")
}

func awaitSound(t *testing.T, n *harness.Node) {
	harness.Eventually(t, patience, "a sound store", func() error {
		if ran := n.CLI(t, "verify", "--deep", "--repair"); ran.Code != 0 {
			return errors.New(ran.Out + ran.Err)
		}
		return nil
	})
}

func awaitRescue(t *testing.T, nodes ...*harness.Node) {
	await(t, "a repair from the repository", func() bool {
		return slices.ContainsFunc(nodes, func(n *harness.Node) bool {
			return strings.Contains(n.Log(), "repaired lost data from the backup repository")
		})
	})
}

// A volume may still have the tombstone of such data, which would delete the new copy too.
func TestRestoredMetadataDoesNotBringBackErasedData(t *testing.T) {
	t.Parallel()
	n := inDirectory(t).newStore("--soft-delete.period=off", "--queue.delay=0s")
	putMany(t, n, "erased", 1, 16<<20)
	putMany(t, n, "data", 1, 1<<20)
	want := objectsIn(t, n, "data")
	backUp(t, n)
	metadata := filepath.Join(t.TempDir(), "metadata")
	run(t, n, 0, "backup", metadata)
	segments, err := filepath.Glob(filepath.Join(n.Data, "volume-1", "*.large.seg"))
	require.NoError(t, err)
	remove(t, n, "erased", "0")
	await(t, "a compaction makes the volume forget the blobs", func() bool {
		_, err := os.Stat(segments[0])
		return err != nil
	})
	require.NoError(t, n.Stop())
	rotLargeSegments(t, n.Data)
	finishLoad(t, metadata, []*harness.Node{n})

	run(t, n, 5, "verify", "--deep", "--repair")
	awaitRescue(t, n)
	harness.AwaitLog(t, n, "may have been erased")
	require.Equal(t, want, objectsIn(t, n, "data"))
	require.Contains(t, run(t, n, 5, "verify").Out, `"0" of bucket erased`)
}
