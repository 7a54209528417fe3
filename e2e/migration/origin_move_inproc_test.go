//go:build !e2e

package migration

import (
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/ops"
	"minikv/internal/testutil/foldertest"
	"minikv/proto/metapb"
)

// folderWith returns a folder whose bucket "data" has the keys, each with its name as its content.
func folderWith(l foldertest.Layout, keys ...string) *foldertest.Folder {
	f := foldertest.New(l)
	f.Bucket("data", miniofolder.Settings{})
	for _, key := range keys {
		f.Put("data", key, foldertest.Version{Data: []byte(key)})
	}
	return f
}

// filesIn returns the files of the bucket "data" on any drive, without the names of data folders.
func filesIn(f *foldertest.Folder) []string {
	found := map[string]bool{}
	for _, drive := range f.Drives {
		for name := range drive {
			if strings.HasPrefix(path.Base(name), "part.") {
				name = path.Dir(path.Dir(name)) + "/" + path.Base(name)
			}
			if rest, ok := strings.CutPrefix(name, "data/"); ok {
				found[rest] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// park takes the files with a prefix off the first drive, and returns them.
func park(f *foldertest.Folder, prefix string) fstest.MapFS {
	parked := fstest.MapFS{}
	for name, file := range f.Drives[0] {
		if strings.HasPrefix(name, prefix) {
			parked[name] = file
			delete(f.Drives[0], name)
		}
	}
	return parked
}

// markMinIORun changes the time that each start of MinIO changes.
func markMinIORun(f *foldertest.Folder) {
	tmp := f.Drives[0][".minio.sys/tmp"]
	tmp.ModTime = tmp.ModTime.Add(time.Hour)
}

func (s *folderStore) put(key, content string) string {
	_, err := s.c.PutObject(s.t.Context(), &s3.PutObjectInput{Bucket: new("data"), Key: &key, Body: strings.NewReader(content)})
	return statusText(err)
}

func (s *folderStore) remove(key string, version *string) {
	_, err := s.c.DeleteObject(s.t.Context(), &s3.DeleteObjectInput{Bucket: new("data"), Key: &key, VersionId: version})
	require.NoError(s.t, err)
}

func (s *folderStore) contents(keys ...string) (all []string) {
	for _, key := range keys {
		all = append(all, s.get("data", key, nil))
	}
	return all
}

func TestMoveEmptiesEveryLayout(t *testing.T) {
	t.Parallel()
	for _, l := range []foldertest.Layout{{}, {Data: 2, Parity: 2, Pools: 2}, {Format: foldertest.XL0}, {Format: foldertest.FS}} {
		t.Run(fmt.Sprint(l.Format, l.Data), func(t *testing.T) {
			keys := []string{"a", "b/c/d", "b/e"}
			f, large := folderWith(l, keys...), harness.Noise(1, 400_000)
			f.Put("data", "large", foldertest.Version{Data: large})
			s := startMoveOnFolder(t, f, "", "data")
			done, _ := s.copy("data")
			require.True(t, done.Ended)
			require.Empty(t, filesIn(f))
			require.Equal(t, append(keys, "large"), harness.ListKeys(t, s.c, "data"))
			require.Equal(t, append(keys, string(large)), s.contents(append(keys, "large")...))
			d, err := f.Open()
			require.NoError(t, err)
			require.True(t, d.IsMoved())
		})
	}
}

func TestMoveKeepsWhatTheStoreLacks(t *testing.T) {
	t.Parallel()
	f := folderWith(foldertest.Layout{}, "parent", "parent/garbled", "good")
	f.Drives[0]["data/parent/garbled/xl.meta"].Data = []byte("garbage")
	f.Drives[0]["data/good/notes.txt"] = &fstest.MapFile{Data: []byte("by hand")}
	f.Put("data", "large", foldertest.Version{Data: harness.Noise(2, 2<<20)})
	f.Put("data", "torn", foldertest.Version{Data: harness.Noise(1, 200_000)}, foldertest.Version{UUID: foldertest.UUID(1), Data: []byte("new")})
	for name, file := range f.Drives[0] {
		if strings.HasPrefix(name, "data/torn/") && strings.HasSuffix(name, "part.1") {
			file.Data = file.Data[:1000]
		}
	}
	marked, err := f.Open()
	require.NoError(t, err)
	require.NoError(t, marked.MarkMoved()) // A move that has begun waits for nothing.
	s := startMoveOnFolder(t, f, "Enabled", "data")
	s.free.Store(1 << 20)
	_, found := s.copy("data")
	require.Equal(t, []string{"large"}, found[ops.FoundNoSpace])
	require.Len(t, s.get("data", "large", nil), 2<<20)
	require.Contains(t, filesIn(f), "large/part.1")

	s.free.Store(1 << 30)
	_, err = s.Origins.EndAccepting(t.Context(), "data", false, []string{miniofolder.LostDamaged, miniofolder.LostStrayFiles})
	require.NoError(t, err)
	require.Equal(t, []string{"good/notes.txt", "parent/garbled/xl.meta", "torn/part.1", "torn/xl.meta"}, filesIn(f))
}

func TestMoveRemovesNothingWhileItIsUnsafe(t *testing.T) {
	t.Parallel()
	for cause, prepare := range map[string]func(*folderStore, *foldertest.Folder){
		"not a readable MinIO drive": func(_ *folderStore, f *foldertest.Folder) { clear(f.Drives[3]) },
		"MinIO has run":              func(_ *folderStore, f *foldertest.Folder) { markMinIORun(f) },
		"disk of the store is down":  func(s *folderStore, _ *foldertest.Folder) { s.diskDown = true },
		"fsync always":               func(s *folderStore, _ *foldertest.Folder) { s.fsync = "never" },
	} {
		t.Run(cause, func(t *testing.T) {
			f := folderWith(foldertest.Layout{Data: 2, Parity: 2}, "a", "deleted")
			s := startMoveOnFolder(t, f, "", "data")
			prepare(s, f)
			before := maps.Clone(f.Drives[0])
			s.remove("deleted", nil)
			s.copy("data")
			require.ErrorContains(t, s.Origins.MovePaused(), cause)
			require.Equal(t, before, f.Drives[0])
		})
	}
}

func TestMoveKeepsMinIOsLaterWrites(t *testing.T) {
	t.Parallel()
	f := folderWith(foldertest.Layout{}, "both", "deleted")
	s := startMoveOnFolder(t, f, "", "data")
	s.put("both", "minikv")
	s.remove("deleted", nil)
	f.Put("data", "both", laterVersion(0, "MinIO"))
	s.copy("data")
	require.Equal(t, []string{"both/xl.meta"}, filesIn(f))
}

func TestMoveKeepsTheFilesOfAnOpenDownload(t *testing.T) {
	t.Parallel()
	f, data := folderWith(foldertest.Layout{}), harness.Noise(1, 400_000)
	f.Put("data", "k", foldertest.Version{Data: data})
	s := startMoveOnFolder(t, f, "", "data")
	a, err := s.Origins.Read(t.Context(), &metapb.Query{Q: &metapb.Query_GetObject{GetObject: &metapb.GetObjectQuery{Bucket: "data", Key: "k"}}})
	require.NoError(t, err)
	r, err := s.Origins.Open(t.Context(), a.GetGetObject().Bucket, "k", a.GetGetObject().Row, 0, uint64(len(data)))
	require.NoError(t, err)
	s.copy("data")
	got, err := io.ReadAll(r)
	require.NoError(t, err)
	require.Equal(t, data, got)
	require.NoError(t, r.Close())
}

func TestFilesThatDisappearBeforeTheirCopyAreALoss(t *testing.T) {
	t.Parallel()
	f := folderWith(foldertest.Layout{}, "2024/a", "2024/b", "2025/a", "lost")
	s := startOnFolder(t, f, "Enabled", "data")
	s.free.Store(0)
	s.copy("data")
	s.free.Store(1 << 30)
	parked := park(f, "data/2024/")
	park(f, "data/lost/")

	done, found := s.copy("data")
	require.False(t, done.Ended)
	require.Equal(t, []string{"2024/a", "2024/b", "lost"}, found[miniofolder.LostMissingFiles])
	require.Equal(t, []string{"503", "404"}, s.contents("2024/a", "never"))
	require.Equal(t, "503", s.put("2024/a", "would hide the parked version"))

	maps.Copy(f.Drives[0], parked)
	park(f, "data/2025/") // It is copied, so this is no loss.
	_, found = s.copy("data")
	require.Equal(t, []string{"lost"}, found[miniofolder.LostMissingFiles])
	_, err := s.Origins.EndAccepting(t.Context(), "data", false, []string{miniofolder.LostMissingFiles})
	require.NoError(t, err)
	require.Equal(t, []string{"2024/a", "2025/a", "404"}, s.contents("2024/a", "2025/a", "lost"))
}
