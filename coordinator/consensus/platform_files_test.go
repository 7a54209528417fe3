package consensus

import (
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/vfs"
)

// A NAS or a desktop puts its own files into every directory that it sees.
func TestFilesOfThePlatformAreLeftAlone(t *testing.T) {
	mem := vfs.NewMem()
	n := behindNode(t, mem)
	want := hash(t, n)
	ids, err := n.snaps.ids()
	must(t, err)
	dirs := []string{testDir, n.log.filer.dir, n.state.dir, n.state.path(n.state.number), n.snaps.dir, n.snaps.database(ids[0])}
	must(t, n.Close())
	for _, dir := range dirs {
		must(t, mem.MkdirAll(path.Join(dir, "@eaDir"), 0o700))
		must(t, vfs.AtomicWriteFile(mem, path.Join(dir, ".DS_Store"), []byte("folder view"), 0o600))
	}

	n = openNode(t, testOptions(t, mem, testDir))
	awaitReady(t, n)
	require.Equal(t, want, hash(t, n))
	_, stream, err := n.snaps.Open(ids[0])
	must(t, err)
	must(t, stream.Close())
	for _, dir := range dirs {
		names, err := mem.List(dir)
		must(t, err)
		require.Subset(t, names, []string{"@eaDir", ".DS_Store"}, dir)
	}
	createBucket(t, n, "bucket")
	must(t, n.renewSnapshots(t.Context(), 0))
}
