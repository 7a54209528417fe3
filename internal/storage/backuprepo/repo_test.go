package backuprepo

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/backuprepo/target"
	"minikv/internal/throttle"
	"minikv/internal/vfs"
)

const testPassphrase = "correct horse battery"

// hooked is a Target that calls a function before each change and listing.
type hooked struct {
	target.Target
	before func()
}

func (h hooked) Create(ctx context.Context, name string, data []byte) error {
	h.before()
	return h.Target.Create(ctx, name, data)
}

func (h hooked) CreateExclusive(ctx context.Context, name string, data []byte) error {
	h.before()
	return h.Target.CreateExclusive(ctx, name, data)
}

func (h hooked) Delete(ctx context.Context, name string) error {
	h.before()
	return h.Target.Delete(ctx, name)
}

func (h hooked) List(ctx context.Context, folder string) (map[string]int64, error) {
	h.before()
	return h.Target.List(ctx, folder)
}

// fixture is a repository in memory. Its backups have a range of numbered blobs, which their fields
// Buckets and Objects record.
type fixture struct {
	*Repository
	t      *testing.T
	fs     *vfs.Mem
	keep   Retention
	now    time.Time
	drop   bool
	counts *Counts // of the last backup
	// pauseAt and unreadable are numbers of blobs, or 0.
	pauseAt, unreadable uint64
}

func targetIn(t *testing.T, fs *vfs.Mem) target.Target {
	dir, err := target.Open(t.Context(), target.Location{Dir: "/repo"}, target.Access{FS: fs})
	require.NoError(t, err)
	return dir
}

func newFixture(t *testing.T) *fixture {
	fs := vfs.NewMem()
	require.NoError(t, Init(t.Context(), targetIn(t, fs), InitOptions{Passphrase: testPassphrase, KeyMemory: 32}))
	return openFixture(t, fs)
}

func openFixture(t *testing.T, fs *vfs.Mem) *fixture {
	r, err := Open(t.Context(), targetIn(t, fs), testPassphrase)
	require.NoError(t, err)
	return &fixture{Repository: r, t: t, fs: fs, keep: Retention{Last: 2}}
}

// onEachCall makes the fixture call f before each change and listing, one call at a time.
func (f *fixture) onEachCall(call func()) {
	var mu throttle.Mutex
	f.target = hooked{f.target, func() {
		mu.Lock()
		defer mu.Unlock()
		call()
	}}
}

func blobID(n uint64) object.BlobID { return object.RunBase{1: 1}.Blob(uint32(n)) }

// blobData can be compressed for every third blob.
func blobData(n uint64) []byte {
	data := make([]byte, 1000+n)
	if n%3 != 0 {
		rand.NewChaCha8([32]byte{byte(n)}).Read(data)
	}
	return data
}

func (f *fixture) tryBackup(first, last uint64) (lost int, err error) {
	ctx := f.t.Context()
	s, err := f.State(ctx)
	if err != nil {
		return 0, err
	}
	f.counts = new(Counts)
	w, err := f.NewWriter(ctx, s, WriteOptions{Keep: f.keep, DropDamaged: f.drop, Now: time.Now, Limit: throttle.New(nil, 0), PackBytes: 8 << 10, Counts: f.counts})
	if err != nil {
		return 0, err
	}
	defer w.Close(ctx)
	require.NoError(f.t, w.CheckPacks(ctx, 100))
	err = w.CopyBlobs(ctx, Source{
		Blobs: func(yield func(Blob, error) bool) {
			for n := first; n <= last; n++ {
				var err error
				if n == f.pauseAt {
					err = ErrPaused
				}
				if !yield(Blob{ID: blobID(n), Len: len(blobData(n))}, err) {
					return
				}
			}
		},
		Read: func(_ context.Context, b Blob, dst []byte) error {
			if uint64(b.ID.Counter()) == f.unreadable {
				return errors.New("bad sector")
			}
			copy(dst, blobData(uint64(b.ID.Counter())))
			return nil
		},
		Unreadable: func(Blob, error) { lost++ },
	})
	if err == ErrPaused {
		_, err = w.CommitProgress(ctx, Position{})
		return lost, err
	}
	if err = errors.Join(err, w.AddFile(ctx, "table", 4, strings.NewReader("rows"))); err == nil {
		_, err = w.Commit(ctx, &Manifest{Backup: Backup{Buckets: first, Objects: last, Trusted: f.now}})
	}
	return lost, err
}

// backup makes a complete backup, and returns how many blobs it has copied.
func (f *fixture) backup(first, last uint64) int {
	f.t.Helper()
	lost, err := f.tryBackup(first, last)
	require.NoError(f.t, err)
	require.Zero(f.t, lost)
	return int(f.counts.CopiedBlobs.Load())
}

func (f *fixture) current() *State {
	s, err := f.State(f.t.Context())
	require.NoError(f.t, err)
	return s
}

// lostIn returns the number of blobs that a backup cannot restore.
func (f *fixture) lostIn(b Backup) (lost int) {
	ctx := f.t.Context()
	m, err := f.Manifest(ctx, b.Manifest)
	require.NoError(f.t, err)
	require.NoError(f.t, f.CheckDatabase(ctx, m))
	var entries []Entry
	for n, index := m.Buckets, f.Index(m); n <= m.Objects; n++ {
		e, _, err := index.Find(ctx, KeyOf(blobID(n)))
		require.NoError(f.t, err)
		entries = append(entries, e)
	}
	blobs, err := f.ReadBlobs(ctx, entries, new([]byte))
	require.NoError(f.t, err)
	for i, blob := range blobs {
		if blob == nil {
			lost++
		} else {
			require.Equal(f.t, blobData(m.Buckets+uint64(i)), blob)
		}
	}
	return lost
}

// intact requires that all retained backups can be restored, and returns their first blobs.
func (f *fixture) intact() (firsts []uint64) {
	for _, b := range f.current().Backups {
		require.Zero(f.t, f.lostIn(b), b.ID())
		firsts = append(firsts, b.Buckets)
	}
	return firsts
}

func (f *fixture) names(folder string) []string {
	files, err := f.target.List(f.t.Context(), folder)
	require.NoError(f.t, err)
	return slices.Sorted(maps.Keys(files))
}

// flip damages one byte of a file.
func (f *fixture) flip(name string, offset int) {
	b, err := vfs.ReadFile(f.fs, "/repo/"+name, 1<<20)
	require.NoError(f.t, err)
	b[offset] ^= 1
	require.NoError(f.t, vfs.AtomicWriteFile(f.fs, "/repo/"+name, b, 0o600))
}

func TestBackupsCopyOnlyNewBlobsAndFreeExpiredOnes(t *testing.T) {
	f := newFixture(t)
	require.NoError(t, f.target.Create(t.Context(), "packs/notes.txt", nil))
	require.Equal(t, 40, f.backup(1, 40))
	require.Equal(t, 5, f.backup(1, 45))
	require.Zero(t, f.backup(1, 45))
	require.Len(t, f.names(catalogFolder), 1)
	require.Len(t, f.names(metadataFolder), 1)

	require.Zero(t, f.backup(2, 2))
	require.Equal(t, 1, f.backup(2, 2), "the pack is less than half alive")
	require.Zero(t, f.backup(2, 2))
	require.Len(t, f.names(packsFolder), 2)
	require.Contains(t, f.names(packsFolder), "packs/notes.txt")
	require.Equal(t, []uint64{2, 2}, f.intact())
}

func TestAPausedCopyKeepsTheRestOfTheCatalog(t *testing.T) {
	f := newFixture(t)
	f.backup(20, 40)
	f.pauseAt = 11
	require.Equal(t, 10, f.backup(1, 40))
	require.Equal(t, []uint64{20}, f.intact())
	f.pauseAt = 0
	require.Equal(t, 9, f.backup(1, 40))
	require.Equal(t, []uint64{20, 1}, f.intact())
	require.Empty(t, f.names(progressFolder))
}

// I36
func TestNoPowerCutDamagesARetainedBackup(t *testing.T) {
	f := newFixture(t)
	f.backup(1, 20)
	f.backup(15, 30)
	var crashes []*vfs.Mem
	f.onEachCall(func() {
		crashes = append(crashes, f.fs.CrashClone(vfs.Survival{}), f.fs.CrashClone(vfs.Survival{Percent: 50, Seed: uint64(len(crashes))}))
	})
	f.backup(25, 50)
	require.Equal(t, []uint64{15, 25}, openFixture(t, f.fs.CrashClone(vfs.Survival{})).intact())
	for _, fs := range crashes {
		after := openFixture(t, fs)
		require.Contains(t, after.intact(), uint64(15))
		after.backup(26, 50)
		require.Contains(t, after.intact(), uint64(26))
	}
}

// I36
func TestAWriterThatWasFrozenDestroysNothing(t *testing.T) {
	base := newFixture(t)
	base.backup(1, 20)
	base.backup(15, 30)
	for others := 1; others <= 3; others++ {
		for freezeAt, calls := 1, 1; calls >= freezeAt; freezeAt++ {
			frozen := openFixture(t, base.fs.Clone())
			other := openFixture(t, frozen.fs)
			calls = 0
			frozen.onEachCall(func() {
				if calls++; calls == freezeAt {
					for range others {
						other.backup(16, 35)
					}
				}
			})
			_, err := frozen.tryBackup(40, 50)
			require.True(t, err == nil || errs.Is(err, errs.Conflict) || errs.Is(err, errs.Corrupt) || vfs.IsNotExist(err), "%v", err)
			retained := other.intact()
			if calls >= freezeAt {
				require.Contains(t, retained, uint64(16))
			}
		}
	}
}

func TestEveryDamagedByteOfAPackIsFound(t *testing.T) {
	f := newFixture(t)
	f.backup(2, 3)
	pack := File{Name: f.names(packsFolder)[0]}
	pack.Size = f.current().files[pack.Name]
	for offset := range int(pack.Size) {
		f.flip(pack.Name, offset)
		require.True(t, errs.Is(f.checkFile(t.Context(), pack), errs.Corrupt), offset)
		f.flip(pack.Name, offset)
	}
	require.NoError(t, f.checkFile(t.Context(), pack))
}

func TestANewBackupSharesNoDamagedFile(t *testing.T) {
	for _, folder := range []string{packsFolder, catalogFolder, metadataFolder, manifestsFolder} {
		f := newFixture(t)
		f.backup(1, 5)
		f.flip(f.names(folder)[0], 20)
		f.backup(1, 5)
		backups := f.current().Backups
		require.Equal(t, folder == manifestsFolder, backups[0].Damaged, folder)
		require.False(t, backups[1].Damaged, folder)
		require.Zero(t, f.lostIn(backups[1]))
	}
}

func TestThePacksReplaceADamagedCatalog(t *testing.T) {
	f := newFixture(t)
	f.backup(1, 40)
	f.flip(f.names(catalogFolder)[0], 20)
	require.Equal(t, []uint64{1}, f.intact())
}

func TestTheLastGoodCopyIsSavedFromADamagedPack(t *testing.T) {
	f := newFixture(t)
	f.backup(1, 5)
	f.flip(f.names(packsFolder)[0], 20)
	f.unreadable = 2
	f.backup(1, 5)
	require.Equal(t, 1, f.lostIn(f.current().Backups[0]))
	require.Zero(t, f.lostIn(f.current().Backups[1]))
}

func TestNothingIsDeletedWhileARetainedManifestIsDamaged(t *testing.T) {
	f := newFixture(t)
	f.backup(1, 5)
	manifest := f.names(manifestsFolder)[0]
	f.flip(manifest, 20)
	f.backup(6, 9)
	f.flip(manifest, 20)
	require.Equal(t, []uint64{1, 6}, f.intact())
}

func TestAdoptReplacesALostHead(t *testing.T) {
	f := newFixture(t)
	f.backup(1, 5)
	f.backup(3, 9)
	require.NoError(t, f.target.Delete(t.Context(), f.names(headsFolder)[0]))
	require.Equal(t, []uint64{1, 3}, f.intact())
	_, err := f.tryBackup(4, 9)
	require.ErrorContains(t, err, "missing")
	require.NoError(t, f.Adopt(t.Context(), f.current(), Position{}, time.Now()))
	require.Zero(t, f.backup(3, 9))
	require.Equal(t, []uint64{3, 3}, f.intact())
}

func TestAnOlderBackupDoesNotPassForALostOne(t *testing.T) {
	f := newFixture(t)
	f.backup(1, 5)
	f.backup(3, 9)
	older, newer := f.current().Backups[0], f.current().Backups[1]
	require.NoError(t, f.target.Delete(t.Context(), f.names(headsFolder)[0]))
	found, err := f.current().Find("")
	require.NoError(t, err)
	require.Equal(t, newer.Manifest.Name, found.Name)

	require.NoError(t, f.target.Delete(t.Context(), newer.Manifest.Name))
	_, err = f.current().Find("")
	require.ErrorContains(t, err, "--backup")
	found, err = f.current().Find(older.ID())
	require.NoError(t, err)
	require.Equal(t, older.Manifest.Name, found.Name)
}

func TestAnInterruptedInitCanBeRepeated(t *testing.T) {
	fs, o := vfs.NewMem(), InitOptions{Passphrase: testPassphrase, KeyMemory: 32}
	var crashes []*vfs.Mem
	require.NoError(t, Init(t.Context(), hooked{targetIn(t, fs), func() { crashes = append(crashes, fs.CrashClone(vfs.Survival{})) }}, o))
	require.ErrorContains(t, Init(t.Context(), targetIn(t, fs), o), "is a repository already")
	for _, fs := range crashes[:len(crashes)-1] {
		require.NoError(t, Init(t.Context(), targetIn(t, fs), o))
		openFixture(t, fs).backup(1, 1)
	}
}

// failingLock is a Target whose Lock returns an error.
type failingLock struct {
	target.Target
	err error
}

func (f failingLock) Lock(context.Context, string, time.Time) error { return f.err }

func TestInitDoesNotMistakeAnOutageForABucketWithoutObjectLock(t *testing.T) {
	initWith := func(err error) error {
		o := InitOptions{Passphrase: testPassphrase, KeyMemory: 32, Lock: time.Hour}
		return Init(t.Context(), failingLock{targetIn(t, vfs.NewMem()), err}, o)
	}
	for _, cause := range []error{errs.E("", errs.Unavailable, "connection refused"), context.Canceled} {
		require.Equal(t, cause, initWith(cause))
	}
	require.ErrorContains(t, initWith(errs.E("", errs.InvalidRequest, "no lock configuration")), "needs a bucket with object lock")
}

func FuzzDecodeEntries(f *testing.F) {
	f.Add(encodeEntries([]Entry{{Key{1}, "packs/aa/1-aa", 0, 40, 12}, {Key{2}, "b", 40, 300, 4000}, {Key{3}, "b", 340, 29, 1}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if entries, err := decodeEntries("chunk", b); err == nil {
			again, err := decodeEntries("chunk", encodeEntries(entries))
			require.NoError(t, err)
			require.Equal(t, entries, again)
		}
	})
}

func FuzzKeyFile(f *testing.F) {
	key := bytes.Repeat([]byte{7}, keyLen)
	f.Add([]byte(newKeyFile(key, testPassphrase, 0, 32)))
	f.Fuzz(func(t *testing.T, b []byte) {
		if checkKeyFile("key", b) == nil && keyFile(b).memory() <= 32 {
			got, ok := keyFile(b).unwrap(testPassphrase)
			require.True(t, !ok || bytes.Equal(key, got))
		}
	})
}
