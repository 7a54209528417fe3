package miniofolder_test

import (
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/testutil/foldertest"
)

// list returns the names of a listing, with common prefixes in parentheses.
func list(t testing.TB, d *miniofolder.Deployment, o options) (names []string) {
	t.Helper()
	for k, err := range d.List("b", o) {
		require.NoError(t, err)
		switch {
		case k.IsPrefix:
			k.Name = "(" + k.Name + ")"
		case k.Unlisted:
			k.Name += " unlisted"
		}
		names = append(names, k.Name)
	}
	return names
}

func naiveList(deleted map[string]bool, o options) (names []string) {
	for _, key := range slices.Sorted(maps.Keys(deleted)) {
		rest, ok := strings.CutPrefix(key, o.Prefix)
		if !ok || deleted[key] && !o.Versions {
			continue
		}
		name := key
		if before, _, found := strings.Cut(rest, o.Delimiter); found && o.Delimiter != "" {
			key = o.Prefix + before + o.Delimiter
			name = "(" + key + ")"
		}
		if key > o.After {
			names = append(names, name)
		}
	}
	return slices.Compact(names)
}

func TestListingsEqualANaiveModel(t *testing.T) {
	for seed, l := range []layout{{BlockSize: 64}, {Data: 1, Parity: 1, Sets: 2}, {Format: foldertest.FS}} {
		random := rand.New(rand.NewPCG(uint64(seed), 0))
		word := func(most int) (s string) {
			for range random.IntN(most + 1) {
				s += []string{"a", "a/", "/", "-", "0", "é", "_", "."}[random.IntN(8)]
			}
			return s
		}
		f, deleted := newFolder(l), map[string]bool{}
		for len(deleted) < 150 {
			key := word(5)
			if len(deleted) < 2 {
				key = []string{"x/xl.meta", "a__XLDIR__/a"}[len(deleted)]
			}
			path := strings.TrimSuffix(key, "/")
			nested := func(other string) bool {
				return strings.HasPrefix(other, path+"/") || strings.HasPrefix(key, strings.TrimSuffix(other, "/")+"/")
			}
			if !fs.ValidPath(path) || path == "." || l.Format == foldertest.FS && slices.ContainsFunc(slices.Collect(maps.Keys(deleted)), nested) {
				continue
			}
			deleted[key] = l.Format != foldertest.FS && random.IntN(3) == 0
			f.Put("b", key, version{DeleteMarker: deleted[key], Data: text(random.IntN(16))})
		}
		d := openOnDisk(t, f)
		for range 200 {
			o := options{Prefix: word(2), Delimiter: []string{"", "/", word(2)}[random.IntN(3)], Versions: random.IntN(2) == 0, Leftovers: true}
			o.After = []string{"", word(4), o.Prefix + word(3)}[random.IntN(3)]
			require.Equal(t, naiveList(deleted, o), list(t, d, o), "%v %+v", l.Format, o)
			_, exists := deleted[o.After]
			require.Equal(t, exists, lookup(t, d, o.After) != nil, "%q", o.After)
		}
	}
}

// countedDirectory counts the entries that are read.
type countedDirectory struct {
	fs.ReadDirFile
	count *int
}

func (c countedDirectory) ReadDir(n int) ([]fs.DirEntry, error) {
	entries, err := c.ReadDirFile.ReadDir(n)
	*c.count += len(entries)
	return entries, err
}

func TestPagesReadOnlyWhatTheyShow(t *testing.T) {
	f := newFolder(layout{})
	for i := range 1000 {
		f.Put("b", fmt.Sprintf("dir/%03d", i), version{})
	}
	entries, objects := 0, 0
	d := openHooked(t, func(name string) (fs.File, error) {
		file, err := f.Drives[0].Open(name)
		if name == "b/dir" {
			file = countedDirectory{file.(fs.ReadDirFile), &entries}
		} else if err == nil && strings.HasSuffix(name, "xl.meta") {
			objects++
		}
		return file, err
	})
	require.Zero(t, entries+objects)
	require.Equal(t, []string{"(dir/)"}, list(t, d, options{Delimiter: "/"}))
	require.Less(t, entries, 50)
	for i := 500; i < 505; i++ {
		for k, err := range d.List("b", options{After: fmt.Sprint("dir/", i)}) {
			require.NoError(t, err)
			require.Equal(t, fmt.Sprint("dir/", i+1), k.Name)
			break
		}
	}
	require.Less(t, entries, 1200)
	require.Equal(t, 6, objects)

	remove(f.Drives[0], "b/dir/998")
	require.Equal(t, []string{"dir/999"}, list(t, d, options{After: "dir/997"}))
}

func TestNoNameReachesAnotherObject(t *testing.T) {
	for _, l := range []layout{{}, {Format: foldertest.FS}} {
		f := newFolder(l)
		f.Put("b", "a/k", version{Data: text(5)})
		f.Put("b", "d/", version{})
		ignoringCase := openHooked(t, func(name string) (fs.File, error) { return f.Drives[0].Open(strings.ToLower(name)) })
		for _, d := range []*miniofolder.Deployment{openOnDisk(t, f), ignoringCase} {
			require.NotNil(t, lookup(t, d, "a/k"))
			for _, key := range []string{
				"", "/", ".", "a", "a/", "d", "d//", "/a/k", "a//k", "a/./k", "a/k/", "a/k/.", "a/../a/k", "../b/a/k", "a/k\x00", "A/k", "a/K",
				"d__XLDIR__", "a/k/xl.meta", "../.minio.sys/pool.bin", strings.Repeat("x", 300), "\xff",
			} {
				require.Nil(t, lookup(t, d, key), "%q", key)
			}
			for _, prefix := range []string{"/", "../", "./", "a//", "A/", "a/../"} {
				require.Empty(t, list(t, d, options{Prefix: prefix}), prefix)
			}
			for _, bucket := range []string{".minio.sys", "b/a", "B", "", ".."} {
				_, err := d.Lookup(bucket, "k")
				require.Error(t, err, bucket)
			}
		}
	}
}

func TestLinksAndPipesAreLosses(t *testing.T) {
	for _, l := range []layout{{}, {Format: foldertest.FS}} {
		f := newFolder(l)
		f.Put("b", "a/k", version{Data: text(5)})
		d := openOnDisk(t, f)
		require.NoError(t, os.Symlink("a", d.Paths()[0]+"/b/link"))
		require.NoError(t, syscall.Mkfifo(d.Paths()[0]+"/b/pipe", 0o600))
		require.Equal(t, []string{"a/k", "link", "pipe"}, list(t, d, options{}))
		for _, key := range []string{"link", "link/k", "pipe"} {
			requireLoss(t, miniofolder.LostUnsupported, lookup(t, d, key).Loss)
			require.Empty(t, lookup(t, d, key).Versions)
		}
	}
}

func TestUnreadableDirectoryIsNotEmpty(t *testing.T) {
	f := newFolder(layout{})
	for _, key := range []string{"a", "dir/k", "z"} {
		f.Put("b", key, version{})
	}
	d := openHooked(t, func(name string) (fs.File, error) {
		if strings.HasPrefix(name, "b/dir") {
			return nil, syscall.EIO
		}
		return f.Drives[0].Open(name)
	})
	require.Equal(t, []string{"a", "dir", "dir/ unlisted", "z"}, list(t, d, options{}))
	require.Equal(t, []string{"dir/ unlisted"}, list(t, d, options{Prefix: "dir/k"}))
	requireLoss(t, miniofolder.LostDamaged, lookup(t, d, "dir/k").Loss)
}

func TestFilesOfNoObjectAreLeftovers(t *testing.T) {
	f := newFolder(layout{})
	f.Drives[0]["b/dir/notes.txt"] = &fstest.MapFile{}
	require.Empty(t, list(t, open(t, f), options{Delimiter: "/"}))
	require.Equal(t, []string{"dir/notes.txt"}, list(t, open(t, f), options{Leftovers: true}))
}

func TestVanishedFolderIsUnavailable(t *testing.T) {
	for _, dir := range []string{"b", ".minio.sys"} {
		f := newFolder(layout{})
		f.Put("b", "first", version{})
		f.Put("b", "second", version{})
		d := open(t, f)
		var err error
		for _, err = range d.List("b", options{}) {
			remove(f.Drives[0], dir)
		}
		require.True(t, errs.Is(err, errs.Unavailable), err)
		_, err = d.Lookup("b", "second")
		require.True(t, errs.Is(err, errs.Unavailable), err)
		_, ok := d.LastWrite()
		require.Equal(t, dir == "b", ok)
	}
}

func BenchmarkListAndReadSmallObjects(b *testing.B) {
	const objects = 10_000
	f := newFolder(layout{})
	for i := range objects {
		f.Put("b", fmt.Sprintf("%d/%d", i/1000, i), version{Data: text(1000)})
	}
	d := openOnDisk(b, f)
	for b.Loop() {
		for k, err := range d.List("b", options{}) {
			if err == nil {
				_, err = read(k.Versions[0], 0, 1000)
			}
			if err != nil {
				b.Fatal(err)
			}
		}
	}
	b.ReportMetric(float64(b.N*objects)/b.Elapsed().Seconds(), "objects/s")
}
