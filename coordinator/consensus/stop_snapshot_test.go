package consensus

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/storage/integrity"
	"minikv/internal/testutil/testenv"
	"minikv/internal/vfs"
)

// runUntilLongLog opens a node, and writes keys until a stop is worth a snapshot.
func runUntilLongLog(t *testing.T, fs vfs.FS, keys *[]string) *Node {
	o := testOptions(t, fs, testDir)
	o.SnapshotEveryBytes = spanBytesMax
	n := openNode(t, o)
	awaitReady(t, n)
	if len(*keys) == 0 {
		foundCluster(t, n)
		createBucket(t, n, "bucket")
	}
	for b := bucketOf(t, n); n.log.appended.Load() < stopSnapshotBytes; {
		key := fmt.Sprintf("%01000d", len(*keys))
		mustApply(t, n, putCommand(b, key))
		*keys = append(*keys, key)
	}
	return n
}

// newestSharedTable returns the newest table of the database that a snapshot has too. A compaction
// that ends during the stop can leave newer ones.
func newestSharedTable(t *testing.T, fs vfs.FS) string {
	inSnapshots := map[string]bool{}
	for name := range filesBelow(t, fs, path.Join(testDir, snapshotDir)) {
		inSnapshots[path.Base(name)] = true
	}
	files := slices.Collect(maps.Keys(filesBelow(t, fs, path.Join(testDir, stateDir))))
	return slices.Max(slices.DeleteFunc(files, func(name string) bool {
		return !isTable(name) || !inSnapshots[path.Base(name)]
	}))
}

func TestADamagedNewestTableIsRebuiltAfterACleanStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		var keys []string
		n := runUntilLongLog(t, fs, &keys)
		must(t, n.Close())
		previous := n.newestSnapshot()
		require.Equal(t, n.Applied(), previous)
		must(t, runUntilLongLog(t, fs, &keys).Close())

		intact := openNode(t, testOptions(t, fs.Clone(), testDir))
		require.Zero(t, intact.log.bytesAtOpen)
		first, err := intact.log.FirstIndex()
		require.NoError(t, err)
		require.Equal(t, previous+1, first, "the log reaches back to the previous snapshot, and no further")

		modifyFile(t, fs, newestSharedTable(t, fs), func(b []byte) { b[10] ^= 1 })
		in, err := inspect(fs, testDir, integrity.Start)
		require.NoError(t, err)
		require.False(t, in.state.intact || in.snapshots[0].intact, "the snapshot shares the table")

		n = openNode(t, testOptions(t, fs, testDir))
		awaitReady(t, n)
		for _, key := range keys {
			require.True(t, keyExists(t, n, key), strings.TrimLeft(key, "0"))
		}
	})
}

func TestPowerCutsDuringACleanStopLoseNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		fs := vfs.NewInject(mem, vfs.Hooks{})
		var keys []string
		must(t, runUntilLongLog(t, fs, &keys).Close())
		n := runUntilLongLog(t, fs, &keys)
		want := hash(t, n)
		cuts := powerCutsDuring(mem, fs, func() { must(t, n.Close()) })
		require.Equal(t, n.Applied(), n.newestSnapshot())
		const stride = 11 // odd, because the cuts alternate between two kinds
		require.Greater(t, len(cuts), 10*stride)
		for i := int(testenv.Seed(t) % stride); i < len(cuts); i += stride {
			n := openNode(t, testOptions(t, cuts[i], testDir))
			awaitReady(t, n)
			require.Equal(t, want, hash(t, n))
			must(t, n.Close())
		}
	})
}

func TestAStopOnAFullDiskTakesNoSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		fs.SetCapacity(1 << 30)
		var keys []string
		n := runUntilLongLog(t, fs, &keys)
		disk, err := fs.GetDiskUsage(testDir)
		require.NoError(t, err)
		fs.SetNeighbor(int64(disk.AvailBytes) - stopSnapshotBytes)
		began := time.Now()
		must(t, n.Close())
		require.Less(t, time.Since(began), stopSnapshotWait)
		require.Zero(t, n.newestSnapshot())
	})
}
