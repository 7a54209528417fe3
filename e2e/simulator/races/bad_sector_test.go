package races

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/consensus"
	"minikv/e2e/harness"
	"minikv/internal/storage/integrity"
	"minikv/internal/testutil/testenv"
	"minikv/internal/vfs"
)

// TestSimulatedBadSector checks I29. While one coordinator is down, the other two acknowledge
// writes and then lose power. A sector in a random file of one of those two is zeroed. If the
// damaged coordinator can start, it may elect the one that was down. No acknowledged write may be
// lost.
func TestSimulatedBadSector(t *testing.T) {
	t.Parallel()
	seed := testenv.Seed(t)
	for n := range uint64(*simHistories / historiesPerRun) {
		t.Run(fmt.Sprintf("seed-%d", seed+n), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { simBadSector(t, seed+n) })
		})
	}
}

func simBadSector(t *testing.T, seed uint64) {
	s := openSim(t, seed)
	defer s.close()
	order := s.shuffled()
	damaged, away, intact := order[0], order[1], order[2]
	w := &simWriter{s: s, st: simStore{s.openGate("g1")}}

	w.write("before", 1+s.random(20))
	away.crash()
	s.forceElections(damaged, intact)
	w.write("without", 1+s.random(20))
	harness.Pause(t.Context(), simNoted)
	damaged.crash()
	intact.crash()

	disk := damaged.copy()
	files := writtenFiles(t, disk, "/coordinator")
	name := files[s.random(len(files))]
	content, err := vfs.ReadFile(disk, name, 1<<30)
	require.NoError(t, err)
	at := s.random(len(bytes.TrimRight(content, "\x00"))) / 512 * 512
	t.Logf("%s is damaged at byte %d", name, at)
	f, err := vfs.OpenFile(disk, name, os.O_RDWR, 0)
	require.NoError(t, err)
	require.NoError(t, vfs.WriteZeros(f, int64(at), int64(min(at+512, len(content)))))
	require.NoError(t, f.Close())
	damaged.putBack(disk)

	r, err := consensus.Inspect(disk, "/coordinator", integrity.Start)
	require.NoError(t, err)
	away.restart()
	if r.Usable {
		damaged.restart()
	} else {
		intact.restart()
	}
	w.write("after", 1)
	for _, key := range w.acked {
		require.True(t, w.exists(key), "%s was acknowledged and is gone", key)
	}
}

// writtenFiles lists the files below dir that contain at least one nonzero byte.
func writtenFiles(t *testing.T, fs vfs.FS, dir string) (files []string) {
	names, err := fs.List(dir)
	require.NoError(t, err)
	for _, name := range slices.Sorted(slices.Values(names)) {
		path := fs.PathJoin(dir, name)
		if info, err := fs.Stat(path); err == nil && info.IsDir() {
			files = append(files, writtenFiles(t, fs, path)...)
		} else if b, _ := vfs.ReadFile(fs, path, 1<<30); len(bytes.TrimRight(b, "\x00")) > 0 {
			files = append(files, path)
		}
	}
	return files
}
