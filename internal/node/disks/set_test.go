package disks

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// stoppedStore returns the disks of a store that has written some journal entries and stopped
// cleanly.
func stoppedStore(t *testing.T, disks int) (*vfs.Mem, []string, *atomic.Int64) {
	fs, paths, acked := vfs.NewMem(), diskPaths(disks), new(atomic.Int64)
	startWriteStop(t, paths, testOptions(fs), acked)
	return fs, paths, acked
}

// startWriteStop starts the store, checks the acknowledged journal entries, appends five more, and
// stops the store.
func startWriteStop(t *testing.T, paths []string, opt Options, acked *atomic.Int64) *Set {
	t.Helper()
	s, m := mustStart(t, paths, opt)
	require.NoError(t, checkJournal(m, "", acked.Load()))
	openJournal(t, m, acked).append(t, 5)
	require.NoError(t, s.Close())
	return s
}

func unmount(t *testing.T, fs vfs.FS, path string) (mount func()) {
	require.NoError(t, errors.Join(fs.Rename(path, path+".away"), fs.MkdirAll(path, 0o700)))
	return func() {
		require.NoError(t, fs.Remove(path), "the mount point is still empty (I27)")
		require.NoError(t, fs.Rename(path+".away", path))
	}
}

func TestDisksAreFoundByTheirIDs(t *testing.T) {
	fs, paths, acked := stoppedStore(t, 4)
	require.NoError(t, errors.Join(fs.Rename("/d0", "/x"), fs.Rename("/d3", "/d0"), fs.Rename("/x", "/d3")))
	require.Equal(t, []string{"/d3", "/d1", "/d2"}, copyPaths(startWriteStop(t, paths, testOptions(fs), acked)))
	s, _ := mustStart(t, paths[:1], testOptions(fs))
	require.Len(t, s.InUse(), 4, "the record names the others")
}

func TestForeignDisksAreRefused(t *testing.T) {
	fs, paths, _ := stoppedStore(t, 2)
	startWriteStop(t, []string{"/e0", "/e1"}, testOptions(fs), new(atomic.Int64))
	before := fs.CrashClone(vfs.Survival{Percent: 100})
	_, err := Open(append(paths, "/e0"), testOptions(fs))
	require.ErrorContains(t, err, "belong to different stores")
	s, _ := mustStart(t, paths, testOptions(fs))
	_, err = s.Add("/e0", 0)
	require.ErrorContains(t, err, "belongs to another store")
	require.True(t, sameContent(tree{fs, "/e0"}, tree{before, "/e0"}))
	_, err = s.Add("/nowhere", 0)
	require.ErrorContains(t, err, "does not exist")
}

// TestOutdatedMetadataNeedsDisksLost checks that a start from only the disk that failed first is
// refused without disks.lost, although that disk's own record lists its metadata as current (I26).
func TestOutdatedMetadataNeedsDisksLost(t *testing.T) {
	fs, paths, acked := stoppedStore(t, 2)
	old := acked.Load()
	s, m := mustStart(t, paths, testOptions(fs))
	mount1 := unmount(t, fs, "/d1")
	openJournal(t, m, acked).append(t, 3)
	awaitRetired(t, s, "/d1")
	require.NoError(t, s.Close())
	mount1()
	mount0 := unmount(t, fs, "/d0")
	_, err := Open(paths, testOptions(fs))
	require.ErrorContains(t, err, "start once with --disks.lost "+s.Record().Disks[0].ID)

	mount0()
	for range 3 { // Each start takes the epoch of /d0 further ahead of /d1.
		mount1 = unmount(t, fs, "/d1")
		startWriteStop(t, paths, testOptions(fs), acked)
		mount1()
	}
	mount0 = unmount(t, fs, "/d0")
	opt := testOptions(fs)
	opt.Lost = []string{"/d0"}
	acked.Store(old)
	startWriteStop(t, paths, opt, acked)

	mount0()
	s, _ = mustStart(t, paths, testOptions(fs))
	require.Equal(t, []string{"/d1"}, copyPaths(s), "a lost disk that comes back has no say")
	_, err = s.Add("/d0", 0)
	require.NoError(t, err)
	require.NoError(t, checkJournalIn(fs, "/d0/"+MetadataDir+".old-1", old+3+3*5), "its newer writes are kept")
	eventually(t, "it gets a copy", func() bool { return len(copyPaths(s)) == 2 })
	require.NoError(t, s.Close())
	require.True(t, sameContent(tree{fs, "/d0/" + MetadataDir}, tree{fs, "/d1/" + MetadataDir}))
	startWriteStop(t, paths, testOptions(fs), acked)
}

func TestUnusableCopiesAreReplacedAtTheStart(t *testing.T) {
	for name, harm := range map[string]func(fs *vfs.Mem, paths []string, acked *atomic.Int64) error{
		"deleted": func(fs *vfs.Mem, _ []string, _ *atomic.Int64) error { return fs.RemoveAll("/d0/" + MetadataDir) },
		"DISKS is empty": func(fs *vfs.Mem, _ []string, _ *atomic.Int64) error {
			return vfs.AtomicWriteFile(fs, "/d0/DISKS", nil, 0o600)
		},
		"its log is cut short": func(fs *vfs.Mem, _ []string, _ *atomic.Int64) error {
			return vfs.AtomicWriteFile(fs, "/d0/coordinator/log", entry(0), 0o600)
		},
		"an older, larger copy is put back": func(fs *vfs.Mem, paths []string, acked *atomic.Int64) error {
			dir := "/d0/" + MetadataDir
			err := newCopier(tree{fs, dir}, tree{fs, "/old"}).pass(t.Context(), nil)
			startWriteStop(t, paths, testOptions(fs), acked)
			return errors.Join(err, fs.RemoveAll(dir), fs.Rename("/old", dir), vfs.AtomicWriteFile(fs, dir+"/obsolete", make([]byte, 1<<16), 0o600))
		},
		"put back": func(fs *vfs.Mem, paths []string, acked *atomic.Int64) error {
			err := newCopier(tree{fs, "/d0"}, tree{fs, "/old"}).pass(t.Context(), nil)
			startWriteStop(t, paths, testOptions(fs), acked)
			return errors.Join(err, fs.RemoveAll("/d0"), fs.Rename("/old", "/d0"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			fs, paths, acked := stoppedStore(t, 3)
			require.NoError(t, harm(fs, paths, acked))
			startWriteStop(t, paths, testOptions(fs), acked)
			require.NoError(t, checkJournal(fs, "/d0", acked.Load()))
		})
	}
}

func TestNoStartWithoutMetadata(t *testing.T) {
	fs, paths, _ := stoppedStore(t, 2)
	require.NoError(t, errors.Join(fs.RemoveAll("/d0/"+MetadataDir), fs.RemoveAll("/d1/"+MetadataDir)))
	_, _, err := start(paths, testOptions(fs))
	require.ErrorContains(t, err, "minikv restore")
}

// TestHungDiskDoesNotBlockCallers checks that calls to a hung disk time out, that an abandoned read
// does not write to its caller's buffer, and that the disk is used again only after that read has
// returned.
func TestHungDiskDoesNotBlockCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, acked := newMachine(vfs.NewMem(), nil), new(atomic.Int64)
		opt := testOptions(fs)
		opt.Timeout = 30 * time.Second
		s, m := mustStart(t, diskPaths(4), opt)
		j := openJournal(t, m, acked)
		j.append(t, 2)
		f, err := s.InUse()[0].FS.Open("/d0/coordinator/log")
		require.NoError(t, err)

		release := make(chan struct{})
		fs.faults.Store("/d0", release)
		began := time.Now()
		j.append(t, 1)
		require.Equal(t, lagMax, time.Since(began))
		buf := make([]byte, entryBytes)
		_, err = f.ReadAt(buf, 0)
		require.ErrorContains(t, err, "did not complete within 30s")
		time.Sleep(time.Hour)
		require.Equal(t, []string{"/d1", "/d2", "/d3"}, copyPaths(s))
		fs.repair("/d0")
		time.Sleep(time.Hour)
		require.Len(t, s.InUse(), 3)

		close(release)
		time.Sleep(time.Minute)
		require.Equal(t, make([]byte, entryBytes), buf)
		require.Len(t, s.InUse(), 4)

		release = make(chan struct{})
		fs.faults.Store("/d1", release)
		s.Stopping()
		began = time.Now()
		require.NoError(t, s.Close())
		require.Less(t, time.Since(began), 15*time.Second)
		close(release)
		require.NoError(t, checkJournal(fs.mem, "/d3", acked.Load()))
	})
}

func TestFullDisks(t *testing.T) {
	fs, acked := newMachine(vfs.NewMem(), nil), new(atomic.Int64)
	s, m := mustStart(t, diskPaths(3), testOptions(fs))
	j := openJournal(t, m, acked)
	fs.faults.Store("/d0", error(syscall.ENOSPC))
	j.append(t, 1)
	require.Equal(t, []string{"/d1", "/d2"}, copyPaths(s), "two copies are enough to go on")

	fs.faults.Store("/d1", error(syscall.ENOSPC))
	_, err := vfs.OpenFile(m, MetadataDir+"/new", os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	require.True(t, vfs.IsNoSpace(err), "%v", err)
	fs.repair("/d1")
	require.NoError(t, vfs.AtomicWriteFile(m, MetadataDir+"/new", nil, 0o600))
	require.Equal(t, []string{"/d1", "/d2"}, copyPaths(s), "one copy is not")
	require.Len(t, s.InUse(), 3)
}

func TestCopiesFollowRanks(t *testing.T) {
	s, m := mustStart(t, diskPaths(4), testOptions(vfs.NewMem()))
	j := openJournal(t, m, new(atomic.Int64))
	s.SetRank(s.InUse()[0].ID, Avoided)
	j.append(t, 20)
	eventually(t, "the copy moves", func() bool { return slices.Equal(copyPaths(s), []string{"/d1", "/d2", "/d3"}) })
	require.NoError(t, checkJournal(s.opt.FS, "/d3", 20))
}

func TestMajorityKeyFileReplacesOthers(t *testing.T) {
	fs, paths, _ := stoppedStore(t, 4)
	for path, key := range map[string]string{"/d0": "other", "/d1": "key", "/d2": "key"} {
		require.NoError(t, vfs.AtomicWriteFile(fs, path+"/"+keyName, []byte(key), 0o600))
	}
	mustStart(t, paths, testOptions(fs))
	for _, path := range paths {
		key, err := vfs.ReadFile(fs, path+"/"+keyName, 10)
		require.NoError(t, err)
		require.Equal(t, "key", string(key))
	}
}

func TestTiedKeyFilesAreLeftUnchanged(t *testing.T) {
	fs, paths, _ := stoppedStore(t, 2)
	for _, path := range paths {
		require.NoError(t, vfs.AtomicWriteFile(fs, path+"/"+keyName, []byte(path), 0o600))
	}
	s, _ := mustStart(t, paths, testOptions(fs))
	_, err := s.ReadFile(keyName)
	require.ErrorContains(t, err, "differs between the disks")
	key, err := vfs.ReadFile(fs, "/d1/"+keyName, 10)
	require.NoError(t, err)
	require.Equal(t, "/d1", string(key))
}

func TestAddRefusesMountPointOfMissingDisk(t *testing.T) {
	fs, paths, _ := stoppedStore(t, 3)
	mount := unmount(t, fs, "/d1")
	s, _ := mustStart(t, paths, testOptions(fs))
	_, err := s.Add("/d1", 0)
	require.ErrorContains(t, err, "mount that disk again")
	mount()
	_, err = s.Add("/d1", 0)
	require.NoError(t, err)
}

// Heartbeats and metrics read the status at any time. The race detector checks this test.
func TestStatusWhileADiskIsReplaced(t *testing.T) {
	for range 20 {
		fs, paths, _ := stoppedStore(t, 3)
		unmount(t, fs, "/d1")
		s, _ := mustStart(t, paths, testOptions(fs))
		added := make(chan error, 1)
		go func() {
			_, err := s.Add("/d1", 1)
			added <- err
		}()
		for len(added) == 0 {
			require.True(t, s.Status()[1].Missing, "the old disk stays missing")
		}
		require.NoError(t, <-added)
		require.True(t, s.Status()[3].InUse)
	}
}

func FuzzLabel(f *testing.F) {
	f.Add(label{Writes: 2, Reserved: 1, Record: &Record{Store: "s", Disks: []Entry{{ID: "a", Path: "/d", Sound: true}}}}.encode())
	f.Add([]byte("mkvdisks 2 0 00000000\n"))
	f.Fuzz(func(t *testing.T, file []byte) {
		l, err := decodeLabel(file)
		if err != nil {
			require.True(t, errs.Is(err, errs.Corrupt) || errs.Is(err, errs.Unsupported), "%v", err)
			return
		}
		require.NotNil(t, l.Record)
	})
}

// TestFormatVersion1 checks that a DISKS file of version 1 still decodes, and that the largest
// record fits into a slot.
func TestFormatVersion1(t *testing.T) {
	l := label{Writes: 3, Reserved: 2, Record: &Record{Store: "s", Generation: Generation{2, 5}, Metadata: true, Clean: true, Disks: []Entry{
		{ID: "a", Path: "/d", Volume: "v", Sound: true, Current: true, Lost: true, Synced: Generation{2, 4}, Added: true, Replaces: 7},
	}}}
	golden, err := os.ReadFile("testdata/DISKS-v1")
	require.NoError(t, err)
	got, err := decodeLabel(golden)
	require.NoError(t, err)
	require.Equal(t, l, got)

	e := l.Record.Disks[0]
	e.ID, e.Volume, e.Path = newID(4), newID(16), string(bytes.Repeat([]byte("x"), pathLenMax-2))
	e.Synced, e.Replaces, e.Mount = Generation{1 << 40, 1 << 40}, 1<<31, 100
	l.Record.Disks = slices.Repeat([]Entry{e}, DisksMax)
	require.Less(t, len(l.encode()), slotBytes)
}
