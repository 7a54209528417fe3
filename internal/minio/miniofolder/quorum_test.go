package miniofolder_test

import (
	"maps"
	"math/bits"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"minikv/internal/minio/miniofolder"
	"minikv/internal/testutil/foldertest"
)

func remove(drive fstest.MapFS, dir string) {
	maps.DeleteFunc(drive, func(name string, _ *fstest.MapFile) bool { return strings.HasPrefix(name+"/", dir+"/") })
}

// withStale runs write while the first n drives are offline.
func withStale(f *foldertest.Folder, n int, write func()) {
	var stale []fstest.MapFS
	for _, drive := range f.Drives[:n] {
		stale = append(stale, maps.Clone(drive))
	}
	write()
	copy(f.Drives, stale)
}

func readCurrent(f *foldertest.Folder, key string) ([]byte, error) {
	d, err := f.Open()
	if err != nil {
		return nil, err
	}
	k, err := d.Lookup("b", key)
	if err != nil {
		return nil, err
	} else if k.Loss != nil {
		return nil, k.Loss
	}
	return read(k.Versions[0], 0, k.Versions[0].Size)
}

func TestParityCoversEverySubsetOfDrives(t *testing.T) {
	for name, damage := range map[string]func(fstest.MapFS){
		"missing":  func(d fstest.MapFS) { clear(d) },
		"emptied":  func(d fstest.MapFS) { remove(d, "b") },
		"metadata": func(d fstest.MapFS) { flip(d, "xl.meta", 60) },
		"shards":   func(d fstest.MapFS) { flip(d, "part.1", 700) },
	} {
		for _, l := range []layout{twoPlusTwo, {Data: 3, Parity: 2, BlockSize: 1024}, {Data: 3, Parity: 1, BlockSize: 1024}} {
			for subset := range uint(1) << (l.Data + l.Parity) {
				f := newFolder(l)
				f.Put("b", "k", version{UUID: foldertest.UUID(1)}, version{Data: text(5001)})
				for i, drive := range f.Drives {
					if subset>>i&1 != 0 {
						damage(drive)
					}
				}
				got, err := readCurrent(f, "k")
				if bits.OnesCount(subset) > l.Parity {
					require.Error(t, err, "%s %b", name, subset)
				} else {
					require.NoError(t, err, "%s %b", name, subset)
					require.Equal(t, text(5001), got)
				}
			}
		}
	}
}

func TestEachBlockMayLoseOtherShards(t *testing.T) {
	f := newFolder(twoPlusTwo)
	f.Put("b", "k", version{Data: text(5000)})
	for i, drive := range f.Drives {
		flip(drive, "part.1", i*(32+512))
	}
	requireData(t, text(5000), lookup(t, open(t, f), "k").Versions[0])
}

func TestOneStaleDriveRevivesNothing(t *testing.T) {
	f := newFolder(twoPlusTwo)
	tagged := func(tags string) version {
		return version{Data: text(9), Modified: foldertest.Epoch, Metadata: map[string]string{"X-Amz-Tagging": tags}}
	}
	f.Bucket("gone", miniofolder.Settings{})
	f.User("gone", "secret")
	for _, key := range []string{"dir/deleted", "replaced", "tagged"} {
		f.Put("b", key, tagged("a=old"))
	}
	withStale(f, 1, func() {
		f.Put("b", "replaced", version{Data: text(20)})
		f.Put("b", "tagged", tagged("a=new"))
		for _, drive := range f.Drives {
			for _, dir := range []string{"b/dir", "gone", ".minio.sys/buckets/gone", ".minio.sys/config"} {
				remove(drive, dir)
			}
		}
	})
	d := open(t, f)
	require.Equal(t, []string{"replaced", "tagged"}, list(t, d, options{Delimiter: "/", Versions: true}))
	require.Equal(t, []string{"dir/deleted", "replaced", "tagged"}, list(t, d, options{Leftovers: true}))
	require.Equal(t, &miniofolder.Key{Name: "dir/deleted", Leftovers: 1}, lookup(t, d, "dir/deleted"))
	requireData(t, text(20), lookup(t, d, "replaced").Versions[0])
	require.Equal(t, "a=new", lookup(t, d, "tagged").Versions[0].Header.Get("X-Amz-Tagging"))
	buckets, err := d.Buckets()
	require.NoError(t, err)
	require.Equal(t, []string{"b"}, buckets)
	x, err := d.Identities()
	require.NoError(t, err)
	require.Empty(t, x.All.Users)
}

func TestTiesTakeTheLaterVersionAndTheStricterLock(t *testing.T) {
	f := newFolder(twoPlusTwo)
	locked := func(mode, year, hold string) version {
		return version{Data: text(9), Modified: foldertest.Epoch, Metadata: map[string]string{
			"x-amz-object-lock-mode": mode, "x-amz-object-lock-retain-until-date": year + "-01-01T00:00:00Z", "x-amz-object-lock-legal-hold": hold,
		}}
	}
	f.Put("b", "null", version{Data: text(10)})
	f.Put("b", "lock", locked("GOVERNANCE", "2040", "ON"))
	withStale(f, 2, func() {
		f.Put("b", "null", version{Data: text(20)})
		f.Put("b", "lock", locked("COMPLIANCE", "2050", "OFF"))
	})
	null, lock := lookup(t, open(t, f), "null"), lookup(t, open(t, f), "lock")
	require.Len(t, null.Versions, 1)
	requireData(t, text(20), null.Versions[0])
	for name, want := range locked("COMPLIANCE", "2050", "ON").Metadata {
		require.Equal(t, want, lock.Versions[0].Header.Get(name))
	}
	require.NotEmpty(t, null.Notes)
	require.NotEmpty(t, lock.Notes)
}

func TestDoubtfulVersionHidesOlderOnes(t *testing.T) {
	for _, newer := range []version{{Data: text(20)}, {DeleteMarker: true}} {
		f := newFolder(twoPlusTwo)
		f.Put("b", "k", version{Data: text(10)})
		withStale(f, 2, func() { f.Put("b", "k", newer) })
		clear(f.Drives[3])
		_, err := readCurrent(f, "k")
		requireLoss(t, miniofolder.LostDamaged, err)
		require.Equal(t, []string{"k"}, list(t, open(t, f), options{}))
	}
}

func TestPoolsAreMerged(t *testing.T) {
	f := newFolder(layout{Data: 2, Parity: 2, Pools: 2})
	moved := version{UUID: foldertest.UUID(1), Data: text(5), Modified: foldertest.Epoch}
	f.PutInSet(0, "b", "k", moved, version{Data: text(10)})
	f.PutInSet(1, "b", "k", moved, version{Data: text(20)},
		version{UUID: foldertest.UUID(2), DeleteMarker: true, System: map[string]string{"free-version": ""}},
		version{UUID: foldertest.UUID(3), System: map[string]string{"purgestatus": "PENDING"}})
	k := lookup(t, open(t, f), "k")
	require.Len(t, k.Versions, 2)
	requireData(t, text(20), k.Versions[0])
	requireData(t, text(5), k.Versions[1])
}
