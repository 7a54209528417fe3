package consensus

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"minikv/internal/storage/integrity"
	"minikv/internal/testutil/testenv"
	"minikv/internal/vfs"
)

var damageAll = flag.Bool("damage.all", false, "damage each file in every way, instead of in one")

// agedOptions returns options with small segments and few trailing entries.
func agedOptions(t testing.TB, fs vfs.FS) Options {
	o := testOptions(t, fs, testDir)
	o.SegmentBytes, o.TrailingEntries = 4<<10, 80
	return o
}

// agedNode runs a node that has two snapshots, and sealed segments both before and after the newer
// snapshot.
func agedNode(t *testing.T, fs vfs.FS) *Node {
	n := openNode(t, agedOptions(t, fs))
	awaitReady(t, n)
	foundCluster(t, n)
	for i := range 450 {
		createBucket(t, n, fmt.Sprintf("bucket-%03d", i))
		if i == 150 || i == 300 {
			must(t, n.Snapshot(t.Context()))
		}
	}
	return n
}

// filesBelow returns the content of all files by their paths.
func filesBelow(t *testing.T, fs vfs.FS, dir string) map[string][]byte {
	all := map[string][]byte{}
	for _, name := range pathsIn(fs, dir) {
		if info, err := fs.Stat(name); err == nil && info.IsDir() {
			for name, b := range filesBelow(t, fs, name) {
				all[name] = b
			}
		} else if b, err := vfs.ReadFile(fs, name, 1<<30); err == nil {
			all[name] = b
		}
	}
	return all
}

const badSectorFaults = 4

// eachBadSector calls f with damaged copies of base. For each file, it zeroes a sector at the
// start, in the middle and at the end, and finally makes reads of the file fail with EIO. Without
// -damage.all, each file gets only one of these four faults, in turn.
func eachBadSector(t *testing.T, base *vfs.Mem, f func(t *testing.T, fs vfs.FS, name string)) {
	files, turn := filesBelow(t, base, testDir), testenv.Seed(t)
	selected := func(fault int) bool { return *damageAll || turn%badSectorFaults == uint64(fault) }
	for _, name := range slices.Sorted(maps.Keys(files)) {
		written := len(bytes.TrimRight(files[name], "\x00"))
		if written == 0 {
			continue
		}
		turn++
		offsets := []int{0, written / 2, written - 1}
		for fault, at := range offsets {
			if !selected(fault) {
				continue
			}
			t.Run(fmt.Sprint(name, "@", at), func(t *testing.T) {
				fs := base.CrashClone(vfs.Survival{Percent: 100})
				modifyFile(t, fs, name, func(b []byte) { clear(b[at/512*512 : min(len(b), at/512*512+512)]) })
				f(t, fs, name)
			})
		}
		if !selected(len(offsets)) {
			continue
		}
		t.Run(name+"@EIO", func(t *testing.T) {
			var gone atomic.Bool // set once the file is rewritten or removed, which ends the EIO
			f(t, vfs.NewInject(base.CrashClone(vfs.Survival{Percent: 100}), vfs.Hooks{Before: func(op vfs.Op) (fault vfs.Fault) {
				switch {
				case op.Kind.Changes() && strings.HasPrefix(name, strings.TrimSuffix(op.Path, tmpSuffix)) && op.Kind != vfs.OpSync && op.Kind != vfs.OpMkdir:
					gone.Store(true)
				case op.Path == name && op.Kind == vfs.OpRead && !gone.Load():
					fault.Err = syscall.EIO
				}
				return fault
			}}), name)
		})
	}
}

// Package disks copies the paths that an inspection reports as intact, and can copy only files.
func TestOnlyFilesAreReportedAsIntact(t *testing.T) {
	fs := vfs.NewMem()
	must(t, agedNode(t, fs).Close())
	r, err := Inspect(fs, testDir, integrity.Deep)
	must(t, err)
	files := filesBelow(t, fs, testDir)
	require.NotEmpty(t, r.Intact)
	for name := range r.Intact {
		_, isFile := files[path.Join(testDir, name)]
		require.True(t, isFile, name)
	}
}

// TestABadSectorLosesNothingUnnoticed checks that a start either has every write, or is refused
// with the name of the file and changes nothing (C8, I29, I32). After a refusal, Export recovers
// everything that it does not report as lost.
func TestABadSectorLosesNothingUnnoticed(t *testing.T) {
	live := vfs.NewMem()
	n := agedNode(t, live)
	want, killed := hash(t, n), live.CrashClone(vfs.Survival{Percent: 100})
	must(t, n.Close())
	started, refused := 0, 0
	for _, base := range []*vfs.Mem{killed, live} {
		eachBadSector(t, base, func(t *testing.T, fs vfs.FS, name string) {
			before := filesBelow(t, fs, testDir)
			n, err := Open(agedOptions(t, fs))
			if err == nil {
				defer n.Close()
				awaitReady(t, n)
				require.Equal(t, want, hash(t, n))
				started++
				return
			}
			refused++
			require.ErrorAs(t, err, new(*integrity.UnusableError))
			require.ErrorContains(t, err, path.Base(name))
			require.Equal(t, before, filesBelow(t, fs, testDir))
			err = Export(fs, testDir, func(at Checkpointed, _ time.Time, _ io.Reader) error {
				if at.Loss.RowRanges == 0 {
					require.EqualValues(t, 450, min(450, at.Stats.Buckets+at.Loss.Entries), "%+v", at.Loss)
				}
				return nil
			})
			if err != nil {
				require.True(t, isTable(name), "%v", err)
				require.ErrorContains(t, err, "restore a backup")
			}
		})
	}
	least := 20
	if !*damageAll {
		least /= badSectorFaults
	}
	require.Greater(t, min(started, refused), least)
}

// TestARunningNodeRepairsItsFiles damages each file and checks that Repair replaces it (I31). It
// skips tables, which the live database and the snapshots may all share.
func TestARunningNodeRepairsItsFiles(t *testing.T) {
	base := vfs.NewMem()
	must(t, agedNode(t, base).Close())
	for name, content := range filesBelow(t, base, testDir) {
		if len(bytes.TrimRight(content, "\x00")) == 0 || isTable(name) || path.Base(name) == syncedName || path.Ext(name) == ".log" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			fs := base.CrashClone(vfs.Survival{Percent: 100})
			n := openNode(t, agedOptions(t, fs))
			awaitReady(t, n)
			if kind, _, numbered := strings.Cut(name, "-0"); numbered && strings.Contains(name, stateDir) { // each start gives Pebble's numbered files new numbers
				name = ""
				for other := range filesBelow(t, fs, testDir) {
					if strings.HasPrefix(other, kind) {
						name = max(name, other)
					}
				}
			}
			modifyFile(t, fs, name, func(b []byte) { clear(b[:min(len(b), 512)]) })
			requireRepaired(t, n, nil)
			createBucket(t, n, "afterwards")
			want := hash(t, n)
			again := openNode(t, agedOptions(t, fs.CrashClone(vfs.Survival{})))
			awaitReady(t, again)
			require.Equal(t, want, hash(t, again))
		})
	}
}

// TestARunningNodeRepairsADeletedFile (I31) deletes each file of the live database. Either the node
// does not need the file, or an inspection reports it and a repair replaces it.
func TestARunningNodeRepairsADeletedFile(t *testing.T) {
	base := vfs.NewMem()
	must(t, agedNode(t, base).Close())
	for _, pattern := range []string{"OPTIONS-*", "MANIFEST-*", "marker.manifest.*", "marker.format-version.*", "*.log", "*.sst"} {
		t.Run(pattern, func(t *testing.T) {
			fs := base.CrashClone(vfs.Survival{Percent: 100})
			n := openNode(t, agedOptions(t, fs))
			awaitReady(t, n)
			deleted := 0
			for name := range filesBelow(t, fs, path.Join(testDir, stateDir)) {
				if match, _ := path.Match(pattern, path.Base(name)); match {
					must(t, fs.Remove(name))
					deleted++
				}
			}
			require.Positive(t, deleted)
			r, err := Inspect(fs, testDir, integrity.Running)
			must(t, err)
			if r.Damaged() {
				requireRepaired(t, n, nil)
			}
			createBucket(t, n, "afterwards")
			must(t, n.Snapshot(t.Context()))
			r, err = Inspect(fs, testDir, integrity.Running)
			must(t, err)
			require.Empty(t, r.Damage)
			want := hash(t, n)
			again := openNode(t, agedOptions(t, fs.CrashClone(vfs.Survival{})))
			awaitReady(t, again)
			require.Equal(t, want, hash(t, again))
		})
	}
}

// TestASnapshotIsRepairedWithoutAMajority checks that a damaged snapshot is replaced while nothing
// can be committed, even if the clock has gone back (I31). A leader may have to send its snapshot
// before it can commit, and Raft takes no new snapshot until then.
func TestASnapshotIsRepairedWithoutAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, first, second := twoVoters(t)
		foundCluster(t, first)
		first.snaps.now = func() time.Time { return time.Now().Add(time.Hour) }
		must(t, first.Snapshot(t.Context()))
		createBucket(t, first, "behind-the-snapshot")
		fs, want, index := first.opts.FS, hash(t, first), first.newestSnapshot()
		g.stop(t, first)
		g.stop(t, second)
		for name := range filesBelow(t, fs, path.Join(testDir, snapshotDir)) {
			if strings.Contains(name, "MANIFEST") {
				modifyFile(t, fs, name, func(b []byte) { clear(b) })
			}
		}

		n := g.openOn(t, fs, false, func(tr *raft.InmemTransport) raft.Transport { return tr })
		requireRepaired(t, n, nil)
		require.Equal(t, index, n.newestSnapshot())
		g.stop(t, n)
		must(t, fs.RemoveAll(path.Join(testDir, stateDir)))
		n = g.openOn(t, fs, false, func(tr *raft.InmemTransport) raft.Transport { return tr })
		require.Equal(t, want, hash(t, n))
	})
}

// A write during the snapshot keeps the last segment in the log, so the repair needs a second
// snapshot.
func TestLastSegmentIsRepairedDuringAWrite(t *testing.T) {
	fs := vfs.NewMem()
	n := openNode(t, testOptions(t, fs, testDir))
	awaitReady(t, n)
	foundCluster(t, n)
	createBucket(t, n, "before")
	for name := range filesBelow(t, fs, testDir) {
		if path.Ext(name) == ".wal" {
			modifyFile(t, fs, name, func(b []byte) { b[100] ^= 1 })
		}
	}
	write := sync.OnceFunc(func() { createBucket(t, n, "behind-the-snapshot") })
	n.snaps.now = func() time.Time {
		write()
		return time.Now()
	}
	requireRepaired(t, n, nil)
}

// TestAFailedWriteOfSyncedIsCounted checks that writes continue if SYNCED cannot be written, and
// that Status reports the failure.
func TestAFailedWriteOfSyncedIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewInject(vfs.NewMem(), vfs.Hooks{Before: func(op vfs.Op) (fault vfs.Fault) {
			if op.Kind == vfs.OpWrite && path.Base(op.Path) == syncedName {
				fault.Err = syscall.EIO
			}
			return fault
		}})
		n := openNode(t, testOptions(t, fs, testDir))
		awaitReady(t, n)
		foundCluster(t, n)
		require.Eventually(t, func() bool { return n.Status().FailedWrites > 0 }, time.Minute, 10*time.Millisecond)
	})
}

func requireRepaired(t *testing.T, n *Node, fetch Fetch) {
	t.Helper()
	r, err := Inspect(n.opts.FS, testDir, integrity.Running)
	require.NoError(t, err)
	require.NotEmpty(t, r.Damage)
	require.NoError(t, n.Repair(t.Context(), fetch))
	r, err = Inspect(n.opts.FS, testDir, integrity.Running)
	require.NoError(t, err)
	require.Empty(t, r.Damage)
}

// TestDamageDoesNotLeaveANode checks that a damaged table is sent neither in a snapshot nor in a
// backup (I31).
func TestDamageDoesNotLeaveANode(t *testing.T) {
	fs := vfs.NewMem()
	n := agedNode(t, fs)
	must(t, n.Snapshot(t.Context()))
	hash(t, n) // loads all blocks into the node's cache
	ids, err := n.snaps.ids()
	must(t, err)
	for name := range filesBelow(t, fs, path.Join(testDir, snapshotDir, ids[0])) {
		if isTable(name) {
			modifyFile(t, fs, name, func(b []byte) { b[10] ^= 1 })
		}
	}
	_, _, err = n.snaps.Open(ids[0])
	require.ErrorContains(t, err, "does not match its checksum")
	<-n.Suspect()
	require.ErrorContains(t, n.Backup(t.Context(), func(Checkpointed, io.Reader) error { return errors.New("it was sent") }), "does not match its checksum")
}

// TestInspectionDuringWritesFindsNoDamage checks that concurrent appends, rotations, flushes and
// snapshots are not mistaken for damage.
func TestInspectionDuringWritesFindsNoDamage(t *testing.T) {
	fs := vfs.NewMem()
	n := agedNode(t, fs)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i := range 3000 {
			createBucket(t, n, fmt.Sprintf("more-%04d", i))
			if i%100 == 0 {
				must(t, n.Snapshot(t.Context()))
			}
		}
	}()
	for running := true; running; {
		select {
		case <-done:
			running = false
		default:
		}
		r, err := Inspect(fs, testDir, integrity.Running)
		require.NoError(t, err)
		require.Empty(t, r.Damage)
	}
}

// TestSyncedNamesTheLastBatch checks that, after kill -9, damage in the last batch is not mistaken
// for a torn write (I29).
func TestSyncedNamesTheLastBatch(t *testing.T) {
	fs := vfs.NewMem()
	s := openTestLog(t, fs)
	appendEntries(t, s, 1, 20)
	fs = fs.CrashClone(vfs.Survival{Percent: 100})
	modifyFile(t, fs, tailFile(t, fs), func(b []byte) { clear(b[usedEnd(b)-200:]) })
	_, err := openLog(logOpts(fs, func(error) {}))
	require.ErrorContains(t, err, "entries up to 20 were synced")
}

// TestOpenSyncsAnUnsyncedBatch checks that opening the log syncs a batch that a killed process had
// only written. Otherwise a power failure could tear that batch after a later one was written.
func TestOpenSyncsAnUnsyncedBatch(t *testing.T) {
	mem := vfs.NewMem()
	fs := vfs.NewInject(mem, vfs.Hooks{})
	s := openTestLog(t, fs)
	appendEntries(t, s, 1, 5)
	must(t, s.Close())
	s, err := openLog(logOpts(fs, func(error) {}))
	must(t, err)
	fs.SetHooks(vfs.Hooks{Before: vfs.FailFrom(1, vfs.OnPath("*.wal", vfs.Kinds(vfs.OpSync)), io.ErrClosedPipe)})
	require.Error(t, s.StoreLog(entry(6)))
	s.filer.close()
	must(t, s.wal.Close())
	checkEntries(t, openTestLog(t, mem), 1, 6)
	checkEntries(t, openTestLog(t, mem.CrashClone(vfs.Survival{})), 1, 6)
}

// TestTornBatchesAreNeverDamage checks that the last batch counts as torn whichever of its sectors
// are missing, even if its entries contain pieces of the log itself (I29).
func TestTornBatchesAreNeverDamage(t *testing.T) {
	fs := vfs.NewMem()
	o := logOpts(fs, func(error) {})
	o.segmentBytes = 1 << 20
	s, err := openLog(o)
	must(t, err)
	defer s.Close()
	appendEntries(t, s, 1, 20)
	before, err := vfs.ReadFile(fs, tailFile(t, fs), 1<<30)
	must(t, err)
	end := usedEnd(before)
	var batch []*raft.Log
	for i := range uint64(8) { // embed a copy of the log at every alignment
		batch = append(batch, &raft.Log{Index: 21 + i, Term: 1, Data: append(make([]byte, i), before[:end]...)})
	}
	must(t, s.StoreLogs(batch))
	after, err := vfs.ReadFile(fs, tailFile(t, fs), 1<<30)
	must(t, err)
	after = after[:usedEnd(after)+512]
	for seed := range uint64(300) {
		torn, rng := bytes.Clone(after), rand.New(rand.NewPCG(seed, 0))
		for at := end / 512 * 512; at+512 <= len(torn); at += 512 {
			if rng.Uint64N(1+seed%8) == 0 {
				copy(torn[at:at+512], before[at:])
			}
		}
		scan := scanSegment(torn, 1)
		require.LessOrEqual(t, scan.synced, scan.last(), "seed %d", seed)
	}
}

func FuzzScanSegment(f *testing.F) {
	fs := vfs.NewMem()
	appendEntries(f, openTestLog(f, fs), 1, 5)
	b, err := vfs.ReadFile(fs, tailFile(f, fs), 1<<30)
	must(f, err)
	f.Add(b[:usedEnd(b)])
	f.Fuzz(func(t *testing.T, b []byte) {
		s := scanSegment(b, 1)
		require.LessOrEqual(t, s.end, len(b))
		for _, e := range s.entries[s.whole:] {
			require.True(t, e.index > s.last() && checksumMatches(s.encoded(e)))
		}
	})
}

func exportedLoss(t *testing.T, fs vfs.FS) (loss Loss) {
	t.Helper()
	must(t, Export(fs, testDir, func(at Checkpointed, _ time.Time, _ io.Reader) error {
		loss = *at.Loss
		return nil
	}))
	return loss
}

// TestALogThatIsOlderThanTheDatabaseIsRefused matters because new entries would otherwise reuse the
// indexes of applied entries (C2, I29).
func TestALogThatIsOlderThanTheDatabaseIsRefused(t *testing.T) {
	fs, log := vfs.NewMem(), path.Join(testDir, logDir)
	n := agedNode(t, fs)
	earlier := filesBelow(t, fs, log)
	createBucket(t, n, "later")
	must(t, n.Close())
	must(t, errors.Join(fs.RemoveAll(log), fs.MkdirAll(log, 0o700)))
	for name, content := range earlier {
		must(t, vfs.AtomicWriteFile(fs, name, content, 0o600))
	}
	_, err := Open(agedOptions(t, fs))
	require.ErrorAs(t, err, new(*integrity.UnusableError))
	require.ErrorContains(t, err, "but the database has applied")
	require.True(t, exportedLoss(t, fs).EndUnknown)
}

// TestExportSaysThatTheEndOfTheLogIsUnknown checks that Export sets EndUnknown if the whole log is
// missing, but not if only its META file is.
func TestExportSaysThatTheEndOfTheLogIsUnknown(t *testing.T) {
	fs := vfs.NewMem()
	agedNode(t, fs)
	fs = fs.CrashClone(vfs.Survival{Percent: 100})
	must(t, fs.Remove(path.Join(testDir, logMetaFile)))
	require.False(t, exportedLoss(t, fs).EndUnknown)
	must(t, fs.RemoveAll(path.Join(testDir, logDir)))
	require.True(t, exportedLoss(t, fs).EndUnknown)
}

// TestRunningNodeDetectsMissingDirectories checks that an inspection does not mistake a running
// node whose directories were deleted for a new coordinator (I31).
func TestRunningNodeDetectsMissingDirectories(t *testing.T) {
	fs := vfs.NewMem()
	n := agedNode(t, fs)
	want := hash(t, n)
	must(t, fs.RemoveAll(path.Join(testDir, stateDir)))
	requireRepaired(t, n, nil)
	require.Equal(t, want, hash(t, n))

	must(t, fs.RemoveAll(testDir))
	r, err := Inspect(fs, testDir, integrity.Running)
	require.NoError(t, err)
	require.True(t, r.Damaged())
	require.Error(t, n.Repair(t.Context(), nil))
	require.Empty(t, pathsIn(fs, testDir), "a start must not find half a coordinator")
	must(t, fs.MkdirAll(path.Join(testDir, logDir), 0o700)) // Close needs the directory
}

// TestAFlushThatCannotSucceedStartsARepair checks that a backup fails instead of waiting for such a
// flush, and that the node signals Suspect (I31).
func TestAFlushThatCannotSucceedStartsARepair(t *testing.T) {
	fs := vfs.NewMem()
	n := agedNode(t, fs)
	must(t, fs.RemoveAll(path.Join(testDir, stateDir)))
	backup := func() error { return n.Backup(t.Context(), func(Checkpointed, io.Reader) error { return nil }) }
	require.ErrorContains(t, backup(), "cannot write the metadata to disk")
	<-n.Suspect()
	requireRepaired(t, n, nil)
	require.NoError(t, backup())
}

// TestSegmentsAreCombinedFromTheirCopies checks that Combine rebuilds a segment from damaged
// copies, unless the same batch is damaged in all of them (I29).
func TestSegmentsAreCombinedFromTheirCopies(t *testing.T) {
	fs := vfs.NewMem()
	must(t, agedNode(t, fs).Close())
	r, err := Inspect(fs, testDir, integrity.Deep)
	must(t, err)
	for file, content := range filesBelow(t, fs, path.Join(testDir, logDir)) {
		end := len(bytes.TrimRight(content, "\x00"))
		if path.Ext(file) != ".wal" || end < 1000 {
			continue
		}
		combine := func(offsets ...int) []byte {
			var copies []integrity.File
			for _, at := range offsets {
				clone := fs.CrashClone(vfs.Survival{Percent: 100})
				modifyFile(t, clone, file, func(b []byte) { b[at] ^= 1 })
				copies = append(copies, integrity.File{FS: clone, Path: file})
			}
			return Combine(path.Join(logDir, path.Base(file)), copies, r.Synced)
		}
		require.Equal(t, content, combine(0, end-20), file)
		require.Equal(t, content, combine(end/2, end/2, 40), file)
		require.Nil(t, combine(end/2, end/2), file)
	}
}
