//go:build e2e && long

package miniofolder

import (
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/minio/miniofolder"
	"minikv/internal/ops"
)

// corrupt inverts a byte in each file below dir whose name has the given prefix.
func corrupt(t *testing.T, dir, prefix string) {
	require.NoError(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil || info.IsDir() || info.Size() == 0 || !strings.HasPrefix(info.Name(), prefix) {
			return err
		}
		data, err := os.ReadFile(path)
		require.NoError(t, err)
		data[min(40, len(data)-1)] ^= 0xff
		require.NoError(t, os.Remove(path))
		return os.WriteFile(path, data, 0o644)
	}))
}

// damaged returns a clone with damage to the first n drives of each set.
func (f folder) damaged(t *testing.T, n int, damage func(drive string)) folder {
	f = f.clone(t)
	for i, drive := range f.paths() {
		if i%f.setSize < n {
			damage(drive)
		}
	}
	return f
}

func (f filled) testTolerableDamage(t *testing.T) {
	parity := f.setSize / 2
	remove := func(drive string) { require.NoError(t, os.RemoveAll(drive)) }
	for name, damaged := range map[string]folder{
		"missing":  f.damaged(t, parity, remove),
		"metadata": f.damaged(t, parity, func(drive string) { corrupt(t, drive, "xl.meta") }),
		"shards":   f.damaged(t, parity, func(drive string) { corrupt(t, drive, "part.") }),
		"stale": f.damaged(t, 1, func(drive string) {
			if earlier := filepath.Join(f.earlier.dir, filepath.Base(drive)); miniofolder.IsDrive(earlier) {
				remove(drive)
				run(t, "cp", "-al", earlier, drive)
			}
		}),
	} {
		t.Run(name, func(t *testing.T) {
			assertSame(t, f.want.keys, damaged.read(t))
			if f.name != twoPlusTwo.name { // Only the reader depends on the layout.
				return
			}
			n := startMinikv(t)
			requireCode(t, 0, damaged.importInto(t, n))
			f.want.requireFrom(t, n)
			n = damaged.startImage(t)
			f.want.requireFrom(t, n)
			awaitCopies(t, n)
		})
	}
}

func (f filled) testTooMuchDamage(t *testing.T) {
	n, tooMany := startMinikv(t), f.setSize/2+1
	if f.drives > 1 {
		missing := f.damaged(t, tooMany, func(drive string) { require.NoError(t, os.RemoveAll(drive)) })
		r := missing.importInto(t, n)
		require.NotZero(t, r.Code)
		require.Contains(t, r.Out, "needs at least")
		require.Contains(t, missing.imageFails(t), "needs at least")
	}

	lost := map[string]string{"formats/plain/1048577": "part.", "formats/parts.txt": "part.", "formats/headers": "xl.meta", "null-between/object": "xl.meta"}
	damaged := f.damaged(t, tooMany, func(drive string) {
		for path, file := range lost {
			if _, err := os.Stat(filepath.Join(drive, path)); err == nil {
				corrupt(t, filepath.Join(drive, path), file)
			}
		}
	})
	out, rest := requireCode(t, codeLosses, damaged.importInto(t, n)), maps.Clone(f.want.keys)
	image := damaged.startImage(t)
	held, c := awaitCopies(t, image, ops.FolderHeld), rootClient(t, image)
	for path := range lost {
		bucket, key, _ := strings.Cut(path, "/")
		require.Contains(t, out, key)
		require.Equal(t, []string{miniofolder.LostDamaged}, held[bucket].Losses)
		require.Equal(t, http.StatusServiceUnavailable, c.send("GET", path, nil).status, path)
		delete(rest, path)
	}
	assertSame(t, rest, rootClient(t, n).record().keys)
	require.NotZero(t, image.CLI(t, "status").Code)
	for bucket := range held {
		require.NotZero(t, image.CLI(t, "origin", "end", bucket).Code)
		requireCode(t, 0, image.CLI(t, "origin", "end", bucket, "--accept-loss", miniofolder.LostDamaged))
	}
	for path := range lost {
		require.Equal(t, http.StatusNotFound, c.send("GET", path, nil).status, path)
	}
}
