package miniofolder_test

import (
	"bytes"
	"crypto/md5"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/testutil/foldertest"
)

type (
	layout  = foldertest.Layout
	version = foldertest.Version
	options = miniofolder.ListOptions
)

var (
	layouts = []layout{
		{}, {Data: 3, Parity: 2, Sets: 2, Pools: 2}, {Format: foldertest.XL2, Data: 2, Parity: 2},
		{Format: foldertest.XL1, Data: 2, Parity: 2}, {Format: foldertest.XL0, Data: 3, Parity: 3}, {Format: foldertest.FS},
	}
	twoPlusTwo = layout{Data: 2, Parity: 2, BlockSize: 1024}
)

// newFolder returns a folder with the bucket "b".
func newFolder(l layout) *foldertest.Folder {
	f := foldertest.New(l)
	f.Bucket("b", miniofolder.Settings{})
	return f
}

func open(t testing.TB, f *foldertest.Folder) *miniofolder.Deployment {
	t.Helper()
	d, err := f.Open()
	require.NoError(t, err)
	return d
}

func openOnDisk(t testing.TB, f *foldertest.Folder) *miniofolder.Deployment {
	t.Helper()
	paths, err := f.Write(t.TempDir())
	require.NoError(t, err)
	d, err := miniofolder.Open(paths, miniofolder.Secrets{KMSKey: foldertest.KMSKey})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, d.Close()) })
	return d
}

// hookedFS is a drive whose Open is a function.
type hookedFS func(name string) (fs.File, error)

func (h hookedFS) Open(name string) (fs.File, error) { return h(name) }

func openHooked(t testing.TB, h hookedFS) *miniofolder.Deployment {
	t.Helper()
	d, err := miniofolder.OpenFS([]miniofolder.Drive{{Name: "disk", FS: h}}, miniofolder.Secrets{})
	require.NoError(t, err)
	return d
}

func lookup(t testing.TB, d *miniofolder.Deployment, key string) *miniofolder.Key {
	t.Helper()
	k, err := d.Lookup("b", key)
	require.NoError(t, err)
	return k
}

func read(v *miniofolder.Version, offset, length int64) ([]byte, error) {
	r, err := v.Open(offset, length)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}

func requireData(t testing.TB, want []byte, v *miniofolder.Version) {
	t.Helper()
	got, err := read(v, 0, v.Size)
	require.NoError(t, err)
	require.True(t, bytes.Equal(want, got), "the data differs")
}

func requireLoss(t testing.TB, property string, err error) {
	t.Helper()
	var loss *miniofolder.Loss
	require.ErrorAs(t, err, &loss)
	require.NotNil(t, loss)
	require.Equal(t, property, loss.Property, loss.Reason)
}

// text returns n compressible bytes that never repeat.
func text(n int) (b []byte) {
	for i := n; len(b) < n; i++ {
		b = append(b, "this is line "...)
		b = append(strconv.AppendInt(b, int64(i), 10), '\n')
	}
	return b[:n]
}

// flip inverts the byte at offset in each file of the bucket "b" whose name ends in suffix.
func flip(drive fstest.MapFS, suffix string, offset int) {
	for name, f := range drive {
		if strings.HasPrefix(name, "b/") && strings.HasSuffix(name, suffix) {
			f.Data[offset] ^= 0xff
		}
	}
}

func TestEveryFormatGivesEveryRange(t *testing.T) {
	for _, l := range layouts {
		t.Run(l.Format.String(), func(t *testing.T) {
			l.BlockSize = 100_000
			f, want := newFolder(l), map[string][]byte{}
			for mode := range 4 {
				v := version{Compressed: mode&1 != 0, Encrypted: mode&2 != 0}
				for _, size := range []int{0, 1, 12_000, 65_536, 200_001} {
					key := fmt.Sprintf("&<é\f\\f/%d-%d", mode, size)
					v.Data, want[key] = text(size), text(size)
					f.Put("b", key, v)
				}
				key := fmt.Sprint("parts", mode)
				v.Parts = []foldertest.Part{{Number: 1, Data: text(140_000)}, {Number: 3, Data: text(70_000)}, {Number: 7}}
				want[key] = slices.Concat(text(140_000), text(70_000))
				f.Put("b", key, v)
			}
			d, random := openOnDisk(t, f), rand.New(rand.NewPCG(1, 1))
			for key, data := range want {
				k := lookup(t, d, key)
				incomplete, err := k.IsIncomplete()
				require.NoError(t, err)
				require.False(t, incomplete, key)
				v := k.Versions[0]
				requireData(t, data, v)
				if strings.HasPrefix(key, "parts") {
					require.Equal(t, []miniofolder.Part{{Number: 1, Size: 140_000}, {Number: 3, Size: 70_000}, {Number: 7}}, v.Parts)
				} else {
					require.Equal(t, fmt.Sprintf("%x", md5.Sum(data)), v.ETag)
				}
				for range 10 {
					offset := random.Int64N(v.Size + 1)
					length := random.Int64N(v.Size - offset + 1)
					got, err := read(v, offset, length)
					require.NoError(t, err)
					require.True(t, bytes.Equal(data[offset:][:length], got), "%q at %d+%d", key, offset, length)
				}
				_, err = v.Open(1, v.Size)
				require.True(t, errs.Is(err, errs.InvalidRange))
			}
		})
	}
}

func TestRangesDoNotReadEarlierBlocks(t *testing.T) {
	data := text(3 << 20)
	for _, v := range []version{{Data: data}, {Data: data, Compressed: true}, {Data: data, Encrypted: true}} {
		f := newFolder(layout{BlockSize: 4096})
		f.Put("b", "k", v)
		flip(f.Drives[0], "part.1", 100)
		stored := lookup(t, open(t, f), "k").Versions[0]
		got, err := read(stored, 2_500_000, 100)
		require.NoError(t, err)
		require.Equal(t, data[2_500_000:][:100], got)
		got, err = read(stored, 0, 100)
		requireLoss(t, miniofolder.LostDamaged, err)
		require.Empty(t, got)
	}
}

func TestManyInlineVersionsAreNewestFirst(t *testing.T) {
	for _, l := range layouts[:len(layouts)-1] {
		var versions []version
		for i := range 60 {
			versions = append(versions, version{UUID: foldertest.UUID(i), Data: text(i * 10), DeleteMarker: i%7 == 0})
		}
		versions[30].UUID = nil
		f := newFolder(l)
		f.Put("b", "k", versions...)
		k := lookup(t, open(t, f), "k")
		require.Len(t, k.Versions, len(versions))
		for i, v := range k.Versions {
			want := versions[len(versions)-1-i]
			require.Equal(t, want.UUID, v.UUID)
			require.Equal(t, want.DeleteMarker, v.DeleteMarker)
			if !v.DeleteMarker {
				requireData(t, want.Data, v)
			}
		}
	}
}

func TestUnreadableVersionsAreLosses(t *testing.T) {
	f := newFolder(layout{})
	for property, system := range map[string]map[string]string{
		miniofolder.LostTiered:      {"transition-status": "complete"},
		miniofolder.LostEncryption:  {"Server-Side-Encryption-Sealed-Key": "AAAA"},
		miniofolder.LostUnsupported: {"compression": "new"},
	} {
		f.Put("b", "k", version{Data: text(100), System: system})
		_, err := lookup(t, open(t, f), "k").Versions[0].Open(0, 0)
		requireLoss(t, property, err)
	}
	f.Drives[0]["b/old/xl.json"] = &fstest.MapFile{}
	requireLoss(t, miniofolder.LostLegacyFormat, lookup(t, open(t, f), "old").Versions[0].Loss)

	f.Put("b", "k", version{Data: text(100), Encrypted: true})
	for _, key := range []string{"", "short:AAAA", strings.Replace(foldertest.KMSKey, "MDEy", "AAAA", 1)} {
		d, err := miniofolder.OpenFS([]miniofolder.Drive{{FS: f.Drives[0]}}, miniofolder.Secrets{KMSKey: key})
		require.NoError(t, err)
		v := lookup(t, d, "k").Versions[0]
		requireLoss(t, miniofolder.LostEncryption, v.Loss)
		require.ErrorContains(t, v.Loss, "MINIO_KMS_SECRET_KEY")
		require.EqualValues(t, 100, v.Size)
	}
}

func TestLackOfFileDescriptorsIsNoLoss(t *testing.T) {
	f, failing := newFolder(layout{BlockSize: 1024}), "part.1"
	f.Put("b", "k", version{Data: text(5000)})
	d := openHooked(t, func(name string) (fs.File, error) {
		if strings.HasSuffix(name, failing) {
			return nil, syscall.EMFILE
		}
		return f.Drives[0].Open(name)
	})
	_, err := read(lookup(t, d, "k").Versions[0], 0, 1)
	require.True(t, errs.Is(err, errs.Unavailable), err)
	failing = "xl.meta"
	_, err = d.Lookup("b", "k")
	require.True(t, errs.Is(err, errs.Unavailable), err)
}

func TestOverwrittenFileIsNotReadAsTheOldVersion(t *testing.T) {
	for _, l := range []layout{{}, {Format: foldertest.FS}} {
		f := newFolder(l)
		f.Put("b", "k", version{Data: text(20_000)})
		v := lookup(t, open(t, f), "k").Versions[0]
		f.Put("b", "k", version{Data: make([]byte, 20_000)})
		_, err := read(v, 0, v.Size)
		require.True(t, errs.Is(err, errs.Unavailable), err)
	}
}

func TestFSModeServesWhatUsersChangedByHand(t *testing.T) {
	f := newFolder(layout{Format: foldertest.FS})
	for _, key := range []string{"edited", "deleted/k", "broken", "empty/"} {
		f.Put("b", key, version{Data: text(10)})
	}
	drive := f.Drives[0]
	drive["b/added.html"] = &fstest.MapFile{Data: text(5), ModTime: foldertest.Epoch}
	drive["b/edited"] = &fstest.MapFile{Data: text(7), ModTime: foldertest.Epoch.Add(time.Hour)}
	drive["b/deleted"] = &fstest.MapFile{Mode: fs.ModeDir}
	delete(drive, "b/deleted/k")
	drive[".minio.sys/buckets/b/broken/fs.json"].Data = []byte("{")
	d := open(t, f)
	require.Equal(t, []string{"added.html", "broken", "edited", "empty/"}, list(t, d, options{}))

	added := lookup(t, d, "added.html").Versions[0]
	require.Equal(t, strings.Repeat("0", 32)+"-1", added.ETag)
	require.Equal(t, "text/html", added.Header.Get("Content-Type"))
	require.Equal(t, foldertest.Epoch, added.Modified)
	edited := lookup(t, d, "edited").Versions[0]
	requireData(t, text(7), edited)
	require.False(t, added.ETagIsMD5 || edited.ETagIsMD5)
	requireLoss(t, miniofolder.LostDamaged, lookup(t, d, "broken").Loss)
}

func TestOnlyETagsThatMustBeHashesAreVerified(t *testing.T) {
	for etag, want := range map[string]bool{
		"1cb251ec0d568de6a929b520c4aed8d1": true, "e8a670921865413eab5af03999411a85": false, "1cb251ec0d568de6a929b520c4aed8d1-1": false,
	} {
		f := newFolder(layout{})
		f.Put("b", "k", version{Data: text(4), Metadata: map[string]string{"etag": etag}})
		require.Equal(t, want, lookup(t, open(t, f), "k").Versions[0].ETagIsMD5, etag)
	}
}
