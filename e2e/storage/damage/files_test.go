//go:build e2e

package damage

import (
	"bytes"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

const sector = 512

// image is an in-memory copy of a directory tree, which a test can inspect or write back.
type image struct {
	root  string
	files []file // each directory precedes its contents
}

type file struct {
	name    string // relative to the image's root
	mode    fs.FileMode
	size    int64
	written []byte // the file's contents without trailing zeros
	// link is the name of an earlier file in the image of which this file is a hard link. It is empty
	// if there is none.
	link string
}

func readImage(t *testing.T, root string) *image {
	t.Helper()
	im, inodes := &image{root: root}, map[uint64]string{}
	require.NoError(t, filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		var b []byte
		if err == nil && !info.IsDir() {
			b, err = os.ReadFile(path)
		}
		// A running node may delete a file during the walk.
		if errors.Is(err, fs.ErrNotExist) && path != root {
			return nil
		}
		if err != nil {
			return err
		}
		f := file{name: strings.TrimPrefix(path[len(root):], "/"), mode: info.Mode(), size: info.Size()}
		inode := info.Sys().(*syscall.Stat_t).Ino
		if !info.IsDir() {
			f.link, inodes[inode] = inodes[inode], f.name
			f.written = bytes.Clone(bytes.TrimRight(b, "\x00"))
		}
		im.files = append(im.files, f)
		return nil
	}))
	return im
}

// restore replaces the directory im.root with the contents of the image.
func (im *image) restore(t *testing.T) {
	t.Helper()
	require.NoError(t, os.RemoveAll(im.root))
	for _, f := range im.files {
		switch path := filepath.Join(im.root, f.name); {
		case f.mode.IsDir():
			require.NoError(t, os.Mkdir(path, f.mode.Perm()))
		case f.link != "":
			require.NoError(t, os.Link(filepath.Join(im.root, f.link), path))
		default:
			require.NoError(t, os.WriteFile(path, f.written, f.mode.Perm()))
			require.NoError(t, os.Truncate(path, f.size))
		}
	}
}

var numbers = regexp.MustCompile(`DISK-\w+|[0-9][0-9a-f-]*`)

// kindOf replaces the numbers and IDs in a file's path with "N", so that files of the same kind
// have the same result, such as "coordinator/log/N.wal".
func kindOf(name string) string { return numbers.ReplaceAllString(name, "N") }

// badSector describes damage to one sector of a file.
type badSector struct {
	// kind selects the file, as kindOf names it. place is "start", "middle" or "end" of its written
	// bytes.
	kind, place string
	zeros       bool // if true, the sector is zeroed instead of filled with random bytes
	seed        uint64
}

func (h badSector) String() string { return strings.ReplaceAll(h.kind, "/", ",") + "@" + h.place }

// badSectors returns a bad sector at the start, in the middle and at the end of each kind of file
// in the image. A file with at most one written sector gets only the first of these, and empty
// files are skipped.
func (im *image) badSectors(rng *rand.Rand) (all []badSector) {
	var kinds []string
	for _, f := range im.files {
		if kind := kindOf(f.name); !f.mode.IsDir() && f.size > 0 && !slices.Contains(kinds, kind) {
			kinds = append(kinds, kind)
		}
	}
	for _, kind := range kinds {
		places := []string{"start", "middle", "end"}
		if len(im.largest(kind).written) <= sector {
			places = places[:1]
		}
		for _, place := range places {
			all = append(all, badSector{kind, place, rng.IntN(2) == 0, rng.Uint64()})
		}
	}
	return all
}

// largest returns the file of the given kind that has the most written bytes. Its name is empty if
// the image has no such file.
func (im *image) largest(kind string) (best file) {
	for _, f := range im.files {
		if kindOf(f.name) == kind && !f.mode.IsDir() && (best.name == "" || len(f.written) > len(best.written)) {
			best = f
		}
	}
	return best
}

// apply writes the bad sector to the largest file of its kind on disk, and returns that file's
// path. The directory must still match im.
func (h badSector) apply(t *testing.T, im *image) string {
	t.Helper()
	f := im.largest(h.kind)
	require.NotEmpty(t, f.name, "the store has no such file")
	offset := map[string]int{"middle": len(f.written) / 2, "end": max(0, len(f.written)-1)}[h.place] / sector * sector
	bad := make([]byte, min(sector, int(f.size)-offset))
	rng := rand.New(rand.NewPCG(h.seed, 0))
	if !h.zeros || len(f.written) == 0 {
		for i := range bad {
			bad[i] = byte(rng.Uint32())
		}
	}
	path := filepath.Join(im.root, f.name)
	overwrite(t, path, int64(offset), bad)
	t.Logf("damaged %s at byte %d (zeros: %v)", path, offset, h.zeros)
	return path
}

func overwrite(t *testing.T, path string, offset int64, b []byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	require.NoError(t, err)
	_, err = f.WriteAt(b, offset)
	require.NoError(t, err)
	require.NoError(t, f.Close())
}

// logSector returns a zeroed sector at the given place in the Raft log.
func logSector(place string) badSector {
	return badSector{kind: "coordinator/log/N.wal", place: place, zeros: true}
}
