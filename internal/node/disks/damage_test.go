package disks

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/storage/integrity"
	"minikv/internal/vfs"
)

// corruptFile overwrites three bytes of a file in a disk's copy of the metadata.
func corruptFile(t *testing.T, fs vfs.FS, disk, name string, off int64) {
	t.Helper()
	f, err := vfs.OpenFile(fs, disk+"/"+MetadataDir+"/"+strings.TrimPrefix(name, MetadataDir+"/"), os.O_RDWR, 0)
	require.NoError(t, err)
	_, err = f.WriteAt([]byte("rot"), off)
	require.NoError(t, errors.Join(err, f.Sync(), f.Close()))
}

// captureLog redirects the log of opt, and returns a function that returns the text logged so far.
func captureLog(opt *Options) (text func() string) {
	var mu sync.Mutex
	var all strings.Builder
	opt.Logf = func(format string, args ...any) {
		mu.Lock()
		defer mu.Unlock()
		fmt.Fprintf(&all, format+"\n", args...)
	}
	return func() string {
		mu.Lock()
		defer mu.Unlock()
		return all.String()
	}
}

// killedStore returns the disks of a store as kill -9 leaves them, and a clone of them from earlier
// in the same run.
func killedStore(t *testing.T, disks int) (fs, earlier *vfs.Mem, paths []string, acked *atomic.Int64) {
	fs, paths, acked = vfs.NewMem(), diskPaths(disks), new(atomic.Int64)
	_, m := mustStart(t, paths, testOptions(fs))
	j := openJournal(t, m, acked)
	j.append(t, 3)
	earlier = fs.CrashClone(vfs.Survival{Percent: 100})
	j.append(t, 7)
	return fs.CrashClone(vfs.Survival{Percent: 100}), earlier, paths, acked
}

func rollBack(t *testing.T, fs, earlier vfs.FS, path string) {
	require.NoError(t, fs.RemoveAll(path))
	require.NoError(t, newCopier(tree{earlier, path}, tree{fs, path}).pass(t.Context(), nil))
}

func requireAllIntact(t *testing.T, fs vfs.FS, paths []string, acked *atomic.Int64) {
	t.Helper()
	for _, path := range paths {
		require.NoError(t, checkJournal(fs, path, acked.Load()))
	}
}

// TestCopiesAreChosenByContent checks that a start uses the one good copy of the metadata even if
// all others are damaged or behind, and logs each of the others (I26, I30).
func TestCopiesAreChosenByContent(t *testing.T) {
	for _, good := range diskPaths(3) {
		for _, harm := range []string{"is damaged", "is behind"} {
			fs, earlier, paths, acked := killedStore(t, 3)
			opt := testOptions(fs)
			log := captureLog(&opt)
			for _, path := range paths {
				if path != good && harm == "is damaged" {
					corruptFile(t, fs, path, "log", 2*entryBytes)
				} else if path != good {
					rollBack(t, fs, earlier, path)
				}
			}
			startWriteStop(t, paths, opt, acked)
			requireAllIntact(t, fs, paths, acked)
			for _, path := range paths {
				require.Equal(t, path != good, strings.Contains(log(), "on "+path+" "+harm), log())
			}
		}
	}
}

func TestAStartCombinesTheIntactFilesOfAllCopies(t *testing.T) {
	fs, _, paths, acked := killedStore(t, 3)
	corruptFile(t, fs, "/d0", "log", 0)
	corruptFile(t, fs, "/d1", tableName(0), 9)
	corruptFile(t, fs, "/d2", tableName(4), 9)
	startWriteStop(t, paths, testOptions(fs), acked)
	requireAllIntact(t, fs, paths, acked)
}

// TestAnOldCopyDoesNotReplaceADamagedOne checks that a start is refused, and changes no copy, if
// one copy of the metadata is damaged and the other is outdated (I29, I32).
func TestAnOldCopyDoesNotReplaceADamagedOne(t *testing.T) {
	fs, earlier, paths, _ := killedStore(t, 2)
	corruptFile(t, fs, "/d0", "log", 5*entryBytes)
	rollBack(t, fs, earlier, "/d1")
	before := fs.CrashClone(vfs.Survival{Percent: 100})
	_, _, err := start(paths, testOptions(fs))
	require.ErrorAs(t, err, new(*integrity.UnusableError))
	require.ErrorContains(t, err, "/d0/coordinator/log")
	require.ErrorContains(t, err, "/d1/coordinator: it ends at entry 3")
	for _, path := range paths {
		require.True(t, sameContent(tree{fs, path + "/" + MetadataDir}, tree{before, path + "/" + MetadataDir}))
	}
}

// TestScrubRepairsEveryCopy checks that a scrub repairs all copies of the metadata although each
// has a different damaged file (I31).
func TestScrubRepairsEveryCopy(t *testing.T) {
	fs, paths, acked := stoppedStore(t, 3)
	s, m := mustStart(t, paths, testOptions(fs))
	require.NoError(t, s.WriteFile(keyName, []byte("key")))
	j := openJournal(t, m, acked)
	// The start waits for only a quorum of the disks to write the record. Wait for all, so that a late
	// write cannot undo the damage.
	require.NoError(t, s.commitTo(true, func(*Record) {}))
	corruptFile(t, fs, "/d0", tableName(0), 9)
	corruptFile(t, fs, "/d1", "log", 0)
	corruptFile(t, fs, "/d2", tableName(4), 9)
	require.NoError(t, vfs.AtomicWriteFile(fs, "/d1/"+keyName, []byte("rot"), 0o600))
	require.NoError(t, vfs.AtomicWriteFile(fs, "/d2/"+RecordName, []byte("rot"), 0o600))
	for _, want := range []struct {
		repair       bool
		files, small int
	}{{false, 3, 2}, {true, 3, 2}, {true, 0, 0}} {
		found, err := s.Scrub(t.Context(), integrity.Reading{}, want.repair)
		require.NoError(t, err)
		require.Len(t, found, want.files)
		small := s.ScrubFiles(want.repair)
		require.Len(t, small, want.small)
		for _, f := range append(found, small...) {
			require.Equal(t, want.repair, f.Repaired, f)
		}
	}
	j.append(t, 2)
	require.Equal(t, paths, copyPaths(s))
	requireAllIntact(t, fs, paths, acked)
}

// TestDamageIsNotCopied checks that a spare disk gets no copy of damaged metadata, and that a
// returning disk with the last intact table is used to repair it (I31).
func TestDamageIsNotCopied(t *testing.T) {
	fs, paths, acked := stoppedStore(t, 4)
	opt := testOptions(fs)
	log := captureLog(&opt)
	s, m := mustStart(t, paths, opt)
	for _, path := range paths[1:3] {
		corruptFile(t, fs, path, tableName(0), 9)
	}
	mount := unmount(t, fs, "/d0")
	require.NoError(t, vfs.SyncDir(m, MetadataDir))
	<-s.Suspect()
	eventually(t, "the refusal is logged", func() bool { return strings.Contains(log(), "must be repaired first") })
	_, err := fs.Stat("/d3/" + MetadataDir)
	require.True(t, vfs.IsNotExist(err), "%v", err)

	awaitRetired(t, s, "/d0")
	mount()
	_, err = s.Add("/d0", 0)
	require.NoError(t, err)
	eventually(t, "there are three copies", func() bool { return len(copyPaths(s)) == 3 })
	requireAllIntact(t, fs, copyPaths(s), acked)
}

// TestARefusedStartDeclaresNoDiskLost checks that a refused start with disks.lost leaves the named
// disks usable (I32). The error must advise a restore, because disks.lost alone cannot help.
func TestARefusedStartDeclaresNoDiskLost(t *testing.T) {
	for _, disks := range []int{5, 7} {
		fs, paths, acked := stoppedStore(t, disks)
		var mounts []func()
		for _, path := range paths[:3] {
			mounts = append(mounts, unmount(t, fs, path))
		}
		opt := testOptions(fs)
		for _, opt.Lost = range [][]string{nil, paths[:3]} {
			_, _, err := start(paths, opt)
			require.ErrorContains(t, err, "Mount one of them and start again. If they are permanently lost, restore a backup: minikv restore FILE --data /d3")
		}
		for _, mount := range mounts {
			mount()
		}
		s, m := mustStart(t, paths, testOptions(fs))
		require.Len(t, s.InUse(), disks)
		require.NoError(t, checkJournal(m, "", acked.Load()))
	}
}

// A disk that was removed may still have a record, but a node cannot start from that disk alone.
func TestStartFromRemovedDiskIsRefused(t *testing.T) {
	fs, paths, _ := stoppedStore(t, 2)
	opt := testOptions(fs)
	s, _ := mustStart(t, paths, opt)
	require.NoError(t, s.Remove(s.InUse()[1].ID))
	require.NoError(t, s.Close())
	unmount(t, fs, paths[0])
	opt.MetadataOptional = true
	for _, opt.Lost = range [][]string{nil, paths[:1]} {
		_, _, err := start(paths, opt)
		require.ErrorContains(t, err, "If they are permanently lost, start with empty disks only")
	}
}

func TestTheNumberOfCopiesChanges(t *testing.T) {
	fs, paths, acked := stoppedStore(t, 6)
	s, _ := mustStart(t, paths, testOptions(fs))
	s.SetCopiesWanted(5)
	eventually(t, "there are five copies", func() bool { return len(copyPaths(s)) == 5 })
	require.NoError(t, s.Close())
	require.Len(t, copyPaths(startWriteStop(t, paths, testOptions(fs), acked)), 5, "a start drops none")
}

// TestRolledBackCopyIsRefused checks that a start refuses copies of the metadata that were rolled
// back, although DISKS lists them as current and no newer copy is present (I26).
func TestRolledBackCopyIsRefused(t *testing.T) {
	for _, kill := range []bool{false, true} {
		fs, paths, acked := stoppedStore(t, 3)
		earlier := fs.CrashClone(vfs.Survival{Percent: 100})
		s, m := mustStart(t, paths, testOptions(fs))
		j := openJournal(t, m, acked)
		// After a clean stop, the stamp also reveals a copy that was taken during the same run.
		if !kill {
			earlier = fs.CrashClone(vfs.Survival{Percent: 100})
		}
		j.append(t, 3)
		require.NoError(t, j.log.Close())
		if !kill {
			require.NoError(t, s.Close())
		}
		fs = fs.CrashClone(vfs.Survival{})
		for _, path := range paths[:2] {
			rollBack(t, fs, earlier, path+"/"+MetadataDir)
		}
		mount := unmount(t, fs, "/d2")
		_, _, err := start(paths, testOptions(fs))
		require.ErrorAs(t, err, new(*integrity.UnusableError))
		require.ErrorContains(t, err, "/d0/coordinator: it was put back from an older copy")
		require.ErrorContains(t, err, "bring that disk back first")

		mount()
		startWriteStop(t, paths, testOptions(fs), acked)
		requireAllIntact(t, fs, paths, acked)
	}
}

// advisedLost returns the value of disks.lost that a refusal advises.
func advisedLost(t *testing.T, err error) []string {
	t.Helper()
	require.ErrorContains(t, err, "--disks.lost ")
	_, ids, _ := strings.Cut(err.Error(), "--disks.lost ")
	return strings.Split(ids, ",")
}

// TestOutdatedDisksAreNamed checks that a refused start names the disks that were rolled back, and
// that the start which it advises keeps using them (I32).
func TestOutdatedDisksAreNamed(t *testing.T) {
	fs, paths, acked := stoppedStore(t, 3)
	earlier := fs.CrashClone(vfs.Survival{Percent: 100})
	opt := testOptions(fs)
	startWriteStop(t, paths, opt, acked)
	for _, path := range paths[:2] {
		rollBack(t, fs, earlier, path)
	}
	_, _, err := start(paths, opt)
	require.ErrorContains(t, err, "at /d1 (DISKS was put back")
	opt.Lost = advisedLost(t, err)
	startWriteStop(t, paths, opt, acked)
	startWriteStop(t, paths, testOptions(fs), acked)
	requireAllIntact(t, fs, paths, acked)
}

// TestAStoreWithoutAnyRecordCanBeStarted checks that a store whose DISKS files are all missing
// starts again, but only if an operator confirms that with disks.lost (I32).
func TestAStoreWithoutAnyRecordCanBeStarted(t *testing.T) {
	fs, paths, acked := stoppedStore(t, 3)
	earlier := fs.CrashClone(vfs.Survival{Percent: 100})
	opt := testOptions(fs)
	startWriteStop(t, paths, opt, acked)
	rollBack(t, fs, earlier, "/d0")
	for _, path := range paths {
		require.NoError(t, fs.Remove(path+"/"+RecordName))
	}
	_, _, err := start(paths, opt)
	opt.Lost = advisedLost(t, err)

	s, err := Open(paths, opt)
	require.NoError(t, err)
	require.NoError(t, s.Close())
	_, _, err = start(paths, testOptions(fs))
	require.Equal(t, opt.Lost, advisedLost(t, err), "a start that did not go on has written nothing")

	startWriteStop(t, paths, opt, acked)
	startWriteStop(t, paths, testOptions(fs), acked)
	requireAllIntact(t, fs, paths, acked)
}

// TestAStartCombinesAFileThatIsDamagedOnAllDisks checks that a start reconstructs a file that is
// damaged in every copy of the metadata, and keeps the damaged version (I29).
func TestAStartCombinesAFileThatIsDamagedOnAllDisks(t *testing.T) {
	fs, _, paths, acked := killedStore(t, 2)
	corruptFile(t, fs, "/d0", "log", 0)
	corruptFile(t, fs, "/d1", "log", 5*entryBytes)
	opt := testOptions(fs)
	opt.Combine = func(name string, copies []integrity.File, _ uint64) (content []byte) {
		require.Equal(t, "log", name)
		require.Len(t, copies, 2)
		for i := range acked.Load() {
			content = append(content, entry(i)...)
		}
		return content
	}
	startWriteStop(t, paths, opt, acked)
	requireAllIntact(t, fs, paths, acked)
	_, err := fs.Stat("/d0/" + MetadataDir + ".old-1/log")
	require.NoError(t, err)
}
