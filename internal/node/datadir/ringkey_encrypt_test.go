package datadir

import (
	"encoding/hex"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/vfs"
)

// powerCutsOf encrypts ring.key, and returns what a power cut would leave after each write.
func powerCutsOf(t *testing.T, mem *vfs.Mem, paths []string) (cuts []vfs.FS) {
	var mu sync.Mutex
	d, err := openOn(vfs.NewInject(mem, vfs.Hooks{After: func(op vfs.Op, _ error) {
		if !op.Kind.Changes() {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		for _, survival := range vfs.Survivals {
			survival.Seed = uint64(len(cuts))
			cuts = append(cuts, mem.CrashClone(survival))
		}
	}}), paths)
	require.NoError(t, err)
	require.NoError(t, d.EncryptRingKeys(hex.EncodeToString))
	require.NoError(t, d.Close())
	return cuts
}

func TestAPowerCutNeverLosesTheRingKeyThatIsBeingEncrypted(t *testing.T) {
	for name, paths := range diskLayouts {
		t.Run(name, func(t *testing.T) {
			mem := vfs.NewMem()
			storeWithSecrets(t, mem, paths)
			plain, err := vfs.ReadFile(mem, filepath.Join(paths[0], ringKeyName), smallFileMax)
			require.NoError(t, err)
			cuts := powerCutsOf(t, mem, paths)
			require.Greater(t, len(cuts), 10)
			for i, fs := range cuts {
				d, err := openOn(fs, paths)
				require.NoError(t, err, i)
				require.NoError(t, d.EncryptRingKeys(hex.EncodeToString), i)
				require.NoError(t, d.Close())
				for _, path := range paths {
					encrypted, err := ReadEncryptedRingKeys(fs, path)
					require.NoError(t, err)
					require.Equal(t, []string{hex.EncodeToString(plain)}, strings.Fields(encrypted), i)
					_, err = fs.Stat(filepath.Join(path, ringKeyName))
					require.True(t, vfs.IsNotExist(err), i)
				}
			}
		})
	}
}

func TestRingKeyStaysIfItsEncryptedCopyCannotBeWritten(t *testing.T) {
	for name, paths := range diskLayouts {
		t.Run(name, func(t *testing.T) {
			mem := vfs.NewMem()
			storeWithSecrets(t, mem, paths)
			d, err := openOn(refusing(mem, vfs.OpRename, filepath.Join(paths[len(paths)-1], EncryptedRingKeyName)), paths)
			require.NoError(t, err)
			defer d.Close()
			if d.EncryptRingKeys(hex.EncodeToString) == nil {
				require.Greater(t, len(paths), 1, "only the failure of one disk among several is survived")
				encrypted, err := d.EncryptedRingKeys()
				require.NoError(t, err)
				require.NotEmpty(t, encrypted)
				return
			}
			key, err := d.RingKey()
			require.NoError(t, err)
			require.NotEmpty(t, key)
		})
	}
}
