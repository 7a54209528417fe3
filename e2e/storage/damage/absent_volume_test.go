//go:build e2e

package damage

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func TestRestoreOfMetadataWarnsOfAbsentVolumes(t *testing.T) {
	t.Parallel()
	const warning = "restored only the metadata"
	for _, disks := range []int{1, 3} {
		s, other := startServer(t, disks), startServer(t, 1)
		n, file := s.nodes[0], filepath.Join(t.TempDir(), "backup")
		s.write(t, n, 3)
		require.Zero(t, n.CLI(t, "backup", file).Code)
		s.stop(t)
		other.stop(t)
		restore := func(dirs []string, args ...string) string {
			for _, dir := range dirs {
				require.NoError(t, os.RemoveAll(filepath.Join(dir, "coordinator")))
				args = append(args, "--data", dir)
			}
			ran := harness.Command(t, nil, append([]string{"restore"}, args...)...)
			require.Zero(t, ran.Code, ran.Err)
			return ran.Err
		}
		require.Contains(t, restore([]string{t.TempDir()}, file), warning)
		require.Contains(t, restore([]string{t.TempDir()}, file, "--json"), warning)
		require.Contains(t, restore([]string{t.TempDir()}, "--from-coordinator", s.dirs()[0], "--yes"), warning)
		require.Contains(t, restore(other.dirs(), file), warning, "the volume of another store")
		require.NotContains(t, restore(s.dirs(), file), warning)
	}
}
