//go:build !e2e

package migration

import (
	"fmt"
	"maps"
	"syscall"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/gateway/origin"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/testutil/foldertest"
)

// requireMoveWaits runs a pass over the bucket "data", which must leave the folder as it is.
func (s *folderStore) requireMoveWaits(f *foldertest.Folder, cause string) {
	s.t.Helper()
	before := maps.Clone(f.Drives[0])
	s.copy("data")
	require.ErrorContains(s.t, s.Origins.MovePaused(), cause)
	require.Equal(s.t, before, f.Drives[0])
}

func TestMoveWaitsUntilTheResultFits(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		keys      int
		version   foldertest.Version
		elsewhere float64
	}{
		"one large key":         {1, foldertest.Version{Data: harness.Noise(1, 2<<20)}, 0},
		"compressed by MinIO":   {8, foldertest.Version{Data: make([]byte, 256<<10), Compressed: true}, 0},
		"store on another disk": {8, foldertest.Version{Data: harness.Noise(1, 256<<10)}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			f := folderWith(foldertest.Layout{}, "fits")
			f.Bucket("large", miniofolder.Settings{})
			for i := range c.keys {
				f.Put("large", fmt.Sprint(i), c.version)
			}
			s := startFolderStore(t, origin.FolderOptions{Open: f.Open, Move: true, ShareElsewhere: c.elsewhere}, "", []string{"data", "large"})
			s.free.Store(1 << 20)
			s.requireMoveWaits(f, "do not fit")
			s.requireMoveWaits(f, "The largest key is in the bucket large,")
			s.free.Store(5 << 20)
			done, _ := s.copy("large")
			require.True(t, done.Ended)
			require.Empty(t, filesIn(f))
		})
	}
}

func TestLossesAreAcceptedWithoutRoomForACopy(t *testing.T) {
	t.Parallel()
	f := folderWith(foldertest.Layout{}, "garbled", "later", "parked")
	f.Drives[0]["data/garbled/xl.meta"].Data = []byte("garbage")
	f.Drives[0]["data/notes.txt"] = &fstest.MapFile{Data: []byte("by hand")}
	for i := range 8 {
		f.Put("data", fmt.Sprint(i), foldertest.Version{Data: harness.Noise(1, 256<<10)})
	}
	s := startMoveOnFolder(t, f, "", "data")
	require.NoError(t, s.Origins.Record(t.Context(), "data", []origin.Loss{{Property: "policy"}}))
	s.free.Store(0)
	s.copy("data")
	park(f, "data/parked/")
	s.requireMoveWaits(f, "--accept-loss damaged,missing-files,policy,stray-files")
	_, err := s.Origins.EndAccepting(t.Context(), "data", false, []string{"damaged", "missing-files", "policy", "stray-files"})
	require.ErrorContains(t, err, "do not fit")
	require.NotContains(t, err.Error(), "--accept-loss")

	f.Drives[0]["data/later/xl.meta"].Data = []byte("garbage")
	s.requireMoveWaits(f, "--accept-loss damaged")
	s.free.Store(1 << 20)
	_, err = s.Origins.EndAccepting(t.Context(), "data", false, []string{"damaged"})
	require.NoError(t, err)
	require.Equal(t, []string{"garbled/xl.meta", "later/xl.meta", "notes.txt"}, filesIn(f))
}

func TestMoveDoesNotCountOnHardLinkedFiles(t *testing.T) {
	t.Parallel()
	f := folderWith(foldertest.Layout{}, "small")
	for i := range 8 {
		f.Put("data", fmt.Sprint(i), foldertest.Version{Data: harness.Noise(1, 256<<10)})
	}
	for _, file := range f.Drives[0] {
		file.Sys = &syscall.Stat_t{Nlink: 2}
	}
	s := startMoveOnFolder(t, f, "", "data")
	s.free.Store(1 << 20)
	s.requireMoveWaits(f, "hard links")
}
