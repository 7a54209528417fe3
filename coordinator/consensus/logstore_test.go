package consensus

import (
	"bytes"
	"errors"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

const testLogDir = "/log"

// fatals counts the fatal errors that would have ended the process.
type fatals struct {
	n    atomic.Int64
	last atomic.Pointer[error]
}

func (f *fatals) add(err error) {
	f.n.Add(1)
	f.last.Store(&err)
}

func logOpts(fs vfs.FS, fatal func(error)) logOptions {
	return logOptions{
		fs: fs, dir: testLogDir, logger: hclog.NewNullLogger(), fatal: fatal,
		segmentBytes: 8 << 10, cacheBytes: 4 << 10, hangMax: time.Minute,
	}
}

func openTestLog(t testing.TB, fs vfs.FS) *logStore {
	t.Helper()
	s, err := openLog(logOpts(fs, func(err error) { t.Errorf("fatal: %v", err) }))
	must(t, err)
	t.Cleanup(func() { s.filer.close(); s.wal.Close() })
	return s
}

func entry(i uint64) *raft.Log {
	return &raft.Log{Index: i, Term: 1 + i/100, Data: bytes.Repeat([]byte{byte(i)}, int(i%700))}
}

func appendEntries(t testing.TB, s *logStore, from, to uint64) {
	t.Helper()
	for i := from; i <= to; i++ {
		must(t, s.StoreLog(entry(i)))
	}
}

func checkEntries(t testing.TB, s *logStore, from, to uint64) {
	t.Helper()
	for i := from; i <= to; i++ {
		var l raft.Log
		must(t, s.GetLog(i, &l))
		if want := entry(i); l.Index != i || l.Term != want.Term || !bytes.Equal(l.Data, want.Data) {
			t.Fatalf("entry %d differs", i)
		}
	}
}

// TestLogReopens checks that entries and stable values survive rotations and restarts. Unmodified
// raft-wal refuses to reopen segments that were written with a custom codec.
func TestLogReopens(t *testing.T) {
	fs := vfs.NewMem()
	next := uint64(1)
	for round := range uint64(5) {
		s := openTestLog(t, fs)
		checkEntries(t, s, 1, next-1)
		if round > 0 {
			if v, err := s.GetUint64([]byte("n")); err != nil || v != round {
				t.Fatalf("stable value %d, %v", v, err)
			}
		}
		must(t, s.SetUint64([]byte("n"), round+1))
		appendEntries(t, s, next, next+99)
		next += 100
		must(t, s.Close())
	}
}

// TestLogSurvivesPowerCutsAtEveryOperation checks that every entry that StoreLogs acknowledged
// survives a power failure, and that the repaired log survives a second one (I1).
func TestLogSurvivesPowerCutsAtEveryOperation(t *testing.T) {
	mem := vfs.NewMem()
	type cut struct {
		fs    *vfs.Mem
		acked uint64
	}
	var acked atomic.Uint64
	var mu sync.Mutex
	var cuts []cut
	seed := uint64(0)
	fs := vfs.NewInject(mem, vfs.Hooks{After: func(op vfs.Op, _ error) {
		if !op.Kind.Changes() {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		seed++
		s := vfs.Survivals[seed%4]
		s.Seed = seed
		cuts = append(cuts, cut{mem.CrashClone(s), acked.Load()})
	}})
	s := openTestLog(t, fs)
	next := uint64(1)
	for i := range uint64(120) {
		n := 1 + i%3
		logs := make([]*raft.Log, n)
		for j := range logs {
			logs[j] = entry(next + uint64(j))
		}
		must(t, s.StoreLogs(logs))
		next += n
		acked.Store(next - 1)
	}
	s.filer.close()
	must(t, s.wal.Close())
	if len(cuts) < 200 {
		t.Fatalf("only %d cuts", len(cuts))
	}
	for i, c := range cuts {
		for life := range uint64(2) {
			s := openTestLog(t, c.fs)
			last, err := s.LastIndex()
			must(t, err)
			if last < c.acked+life*3 {
				t.Fatalf("cut %d, life %d: the log ends at %d, acknowledged were %d", i, life, last, c.acked+life*3)
			}
			checkEntries(t, s, 1, last)
			appendEntries(t, s, last+1, last+3)
			c.acked = last
			s.filer.close()
			must(t, s.wal.Close())
			c.fs = c.fs.CrashClone(vfs.Survival{Percent: 50, Torn: true, Seed: uint64(i)})
		}
	}
}

// TestASealedTailIsRotatedAtTheStart simulates a power failure between the append that fills a
// segment and the rotation. Unmodified raft-wal would refuse every later append.
func TestASealedTailIsRotatedAtTheStart(t *testing.T) {
	mem := vfs.NewMem()
	var at *vfs.Mem
	fs := vfs.NewInject(mem, vfs.Hooks{Before: func(op vfs.Op) vfs.Fault {
		if op.Kind == vfs.OpCreate && strings.HasSuffix(op.Path, walMetaName+".tmp") {
			at = mem.CrashClone(vfs.Survival{Percent: 100})
		}
		return vfs.Fault{}
	}})
	s := openTestLog(t, fs)
	at = nil
	last := uint64(0)
	for at == nil {
		last++
		must(t, s.StoreLog(entry(last)))
		s.filer.awaitRotation()
	}
	must(t, s.wal.Close())
	again := openTestLog(t, at)
	checkEntries(t, again, 1, last)
	appendEntries(t, again, last+1, last+100)
	checkEntries(t, again, 1, last+100)
}

func tailFile(t testing.TB, fs vfs.FS) string {
	t.Helper()
	names, err := fs.List(testLogDir)
	must(t, err)
	newest := ""
	for _, n := range names {
		if strings.HasSuffix(n, ".wal") && n > newest {
			newest = n
		}
	}
	return fs.PathJoin(testLogDir, newest)
}

// modifyFile lets f change a file's content in place, without the knowledge of the code that has
// the file open.
func modifyFile(t testing.TB, fs vfs.FS, name string, f func(b []byte)) {
	t.Helper()
	b, err := vfs.ReadFile(fs, name, 1<<30)
	must(t, err)
	f(b)
	w, err := vfs.OpenFile(fs, name, os.O_RDWR, 0)
	must(t, err)
	_, err = w.WriteAt(b, 0)
	must(t, err)
	must(t, w.Sync())
	must(t, w.Close())
}

// TestDamageHalts checks that a flipped bit among acknowledged entries fails the start or is
// harmless, and never shortens the log (C1, I9).
func TestDamageHalts(t *testing.T) {
	base := vfs.NewMem()
	s := openTestLog(t, base)
	appendEntries(t, s, 1, 60)
	must(t, s.Close())
	names, err := base.List(testLogDir)
	must(t, err)
	tried := 0
	for _, name := range names {
		if !strings.HasSuffix(name, ".wal") {
			continue
		}
		full := base.PathJoin(testLogDir, name)
		b, err := vfs.ReadFile(base, full, 1<<30)
		must(t, err)
		end := len(bytes.TrimRight(b, "\x00"))
		for off := walFileHeader; off < end; off += 97 {
			fs := base.CrashClone(vfs.Survival{Percent: 100})
			modifyFile(t, fs, full, func(b []byte) { b[off] ^= 0x10 })
			again, err := openLog(logOpts(fs, func(error) {}))
			if err == nil {
				// Damage in padding or an unused field may be harmless, but all entries must then be intact.
				checkEntries(t, again, 1, 60)
				again.wal.Close()
				continue
			}
			tried++
		}
	}
	if tried < 50 {
		t.Fatalf("only %d damages were seen", tried)
	}
}

// TestTornWritesAreDistinguishedFromDamage checks that a torn last batch is dropped, while damage
// in an earlier batch fails the start.
func TestTornWritesAreDistinguishedFromDamage(t *testing.T) {
	for name, x := range map[string]struct {
		change func(b []byte, end int) // damages the segment b, whose data ends at end
		last   uint64                  // the expected last index, of 20 entries written
		kind   errs.Kind               // the expected error, if the log must be refused
	}{
		"nothing":                                          {func([]byte, int) {}, 20, 0},
		"a byte of the last batch":                         {func(b []byte, end int) { b[end-20] ^= 1 }, 19, 0},
		"the last commit frame":                            {func(b []byte, end int) { clear(b[end-8 : end]) }, 19, 0},
		"half of the last batch":                           {func(b []byte, end int) { clear(b[end-12 : end]) }, 19, 0},
		"rubbish behind the end":                           {func(b []byte, end int) { copy(b[end:], "rubbish that is no frame at all") }, 20, 0},
		"a stale frame behind the end":                     {func(b []byte, end int) { copy(b[end:], b[walFileHeader:walFileHeader+64]) }, 20, 0},
		"a stale batch further behind":                     {func(b []byte, end int) { copy(b[end+4096:], b[walFileHeader:end]) }, 20, 0},
		"an earlier batch":                                 {func(b []byte, end int) { b[walFileHeader+12] ^= 1 }, 0, errs.Corrupt},
		"a sector of zeros in the middle":                  {func(b []byte, _ int) { clear(b[512:1024]) }, 0, errs.Corrupt},
		"the first sector":                                 {func(b []byte, _ int) { clear(b[:512]) }, 0, errs.Corrupt},
		"the batch before the last, with its commit frame": {func(b []byte, end int) { clear(b[end-120 : end-80]) }, 0, errs.Corrupt},
		"the batch before a torn one":                      {func(b []byte, end int) { b[end-84] ^= 1; clear(b[end-8 : end]) }, 0, errs.Corrupt},
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMem()
			o := logOpts(fs, func(err error) { t.Errorf("fatal: %v", err) })
			o.segmentBytes = 1 << 20
			s, err := openLog(o)
			must(t, err)
			appendEntries(t, s, 1, 20)
			s.filer.close()
			must(t, s.wal.Close())                                  // closed without recording the last index, as in a crash
			must(t, fs.Remove(fs.PathJoin(testLogDir, syncedName))) // after a power failure, SYNCED may be out of date
			modifyFile(t, fs, tailFile(t, fs), func(b []byte) { x.change(b, usedEnd(b)) })
			s, err = openLog(o)
			if x.kind != 0 {
				if !errs.Is(err, x.kind) {
					t.Fatalf("%v", err)
				}
				return
			}
			must(t, err)
			if last, _ := s.LastIndex(); last != x.last {
				t.Fatalf("the log ends at %d, not %d", last, x.last)
			}
			appendEntries(t, s, x.last+1, 30)
			checkEntries(t, s, 1, 30)
			must(t, s.Close())
			b, err := vfs.ReadFile(fs, tailFile(t, fs), 1<<30)
			must(t, err)
			if w := scanSegment(b, 1); w.whole != 30 || len(bytes.TrimRight(b[w.end:], "\x00")) != 0 {
				t.Fatalf("%d entries, and something behind them", w.whole)
			}
		})
	}
}

func usedEnd(b []byte) int { return scanSegment(b, 1).end }

// TestACleanlyClosedLogMayNotShrink checks that, after a clean close, a bad last batch counts as
// damage and not as a torn write.
func TestACleanlyClosedLogMayNotShrink(t *testing.T) {
	fs := vfs.NewMem()
	s := openTestLog(t, fs)
	appendEntries(t, s, 1, 5)
	must(t, s.Close())
	modifyFile(t, fs, tailFile(t, fs), func(b []byte) { b[usedEnd(b)-10] ^= 1 })
	if _, err := openLog(logOpts(fs, func(error) {})); !errs.Is(err, errs.Corrupt) {
		t.Fatalf("%v", err)
	}
}

// TestSegmentsWithoutStateAreRefused checks that a log without its META file is not opened, because
// raft-wal would delete the segments.
func TestSegmentsWithoutStateAreRefused(t *testing.T) {
	fs := vfs.NewMem()
	s := openTestLog(t, fs)
	appendEntries(t, s, 1, 5)
	must(t, s.Close())
	must(t, fs.Remove(fs.PathJoin(testLogDir, walMetaName)))
	if _, err := openLog(logOpts(fs, func(error) {})); !errs.Is(err, errs.Corrupt) {
		t.Fatalf("%v", err)
	}
}

// TestAMismatchWhileRunningIsFatal corrupts an entry after the log was opened.
func TestAMismatchWhileRunningIsFatal(t *testing.T) {
	fs := vfs.NewMem()
	var f fatals
	o := logOpts(fs, f.add)
	o.segmentBytes = 1 << 20
	s, err := openLog(o)
	must(t, err)
	defer s.wal.Close()
	appendEntries(t, s, 1, 200)
	damageEntry(t, fs, 50)
	if err := s.GetLog(50, new(raft.Log)); !errs.Is(err, errs.Corrupt) || f.n.Load() != 1 {
		t.Fatalf("%v, %d fatal", err, f.n.Load())
	}
	if err := s.GetLog(1000, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) || f.n.Load() != 1 {
		t.Fatalf("an absent entry: %v, %d fatal", err, f.n.Load())
	}
}

// damageEntry flips a bit in the data of an entry in the last segment.
func damageEntry(t *testing.T, fs vfs.FS, index uint64) {
	t.Helper()
	modifyFile(t, fs, tailFile(t, fs), func(b []byte) { b[bytes.Index(b, entry(index).Data)+1] ^= 1 })
}

// Raft reads the oldest entry for a metric. Damage there must not end the process before a repair.
func TestOldestEntryIsNotReadFromDisk(t *testing.T) {
	for _, name := range []string{"appended", "reopened", "compacted", "replaced"} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMem()
			o := logOpts(fs, func(err error) { t.Errorf("fatal: %v", err) })
			o.segmentBytes = 1 << 20
			s, err := openLog(o)
			must(t, err)
			switch name {
			case "appended":
				appendEntries(t, s, 50, 200)
			case "reopened":
				appendEntries(t, s, 50, 200)
				must(t, s.Close())
				s, err = openLog(o)
				must(t, err)
			case "compacted":
				appendEntries(t, s, 1, 200)
				must(t, s.dropCovered(49))
			case "replaced":
				must(t, s.StoreLog(&raft.Log{Index: 50, Term: 1, Data: []byte("uncommitted")}))
				must(t, s.DeleteRange(50, 50))
				appendEntries(t, s, 50, 200)
			}
			damageEntry(t, fs, 50)
			checkEntries(t, s, 50, 50)
			must(t, s.Close())
		})
	}
}

// TestAFailedAppendIsFatal checks that a failed write or sync of a segment is fatal (I12).
func TestAFailedAppendIsFatal(t *testing.T) {
	for _, kind := range []vfs.OpKind{vfs.OpWrite, vfs.OpSync} {
		fs := vfs.NewInject(vfs.NewMem(), vfs.Hooks{})
		var f fatals
		s, err := openLog(logOpts(fs, f.add))
		must(t, err)
		appendEntries(t, s, 1, 3)
		fs.SetHooks(vfs.Hooks{Before: vfs.FailFrom(1, vfs.OnPath("*.wal", vfs.Kinds(kind)), io.ErrClosedPipe)})
		if err := s.StoreLog(entry(4)); err == nil || f.n.Load() == 0 {
			t.Fatalf("%v: %v, %d fatal", kind, err, f.n.Load())
		}
		s.wal.Close()
	}
}

// TestHungAppendIsFatal checks that fatal is called while the append is still blocked.
func TestHungAppendIsFatal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewInject(vfs.NewMem(), vfs.Hooks{})
		fatal := make(chan error, 1)
		o := logOpts(fs, func(err error) { fatal <- err })
		o.hangMax = 20 * time.Millisecond
		s, err := openLog(o)
		must(t, err)
		defer func() { must(t, s.Close()) }()
		release := make(chan struct{})
		fs.SetHooks(vfs.Hooks{Before: func(op vfs.Op) vfs.Fault {
			if op.Kind == vfs.OpSync {
				<-release
			}
			return vfs.Fault{}
		}})
		done := make(chan error, 1)
		go func() { done <- s.StoreLog(entry(1)) }()
		if err := <-fatal; !errs.Is(err, errs.Timeout) {
			t.Fatalf("%v", err)
		}
		select {
		case err := <-done:
			t.Fatalf("the append did not hang, and returned %v", err)
		default:
		}
		close(release)
		must(t, <-done)
	})
}

// TestDeleteRangeTruncatesBothEnds removes entries from the head and the tail of the log, also
// while a rotation is pending.
func TestDeleteRangeTruncatesBothEnds(t *testing.T) {
	fs := vfs.NewMem()
	s := openTestLog(t, fs)
	appendEntries(t, s, 1, 100)
	must(t, s.DeleteRange(1, 40))
	must(t, s.DeleteRange(91, 100))
	check := func() {
		t.Helper()
		first, _ := s.FirstIndex()
		last, _ := s.LastIndex()
		if first != 41 || last != 90 {
			t.Fatalf("%d to %d", first, last)
		}
		checkEntries(t, s, first, last)
		if err := s.GetLog(40, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) {
			t.Fatal(err)
		}
		if err := s.GetLog(91, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) {
			t.Fatal(err)
		}
	}
	check()
	for i := uint64(1); i <= 40; i++ {
		if err := s.GetLog(i, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) {
			t.Fatalf("entry %d was cut off: %v", i, err)
		}
	}
	must(t, s.Close())
	s = openTestLog(t, fs)
	check()
	appendEntries(t, s, 91, 120)
	for i := uint64(121); i < 400; i += 20 { // delete the whole log at moments when its tail may just be sealed
		appendEntries(t, s, i, i+19)
		first, _ := s.FirstIndex()
		must(t, s.DeleteRange(first, i+19))
	}
	appendEntries(t, s, 401, 500)
	checkEntries(t, s, 401, 500)
	must(t, s.alignWithSnapshot(1000, 1))
	appendEntries(t, s, 1001, 1010)
	must(t, s.Close())
	checkEntries(t, openTestLog(t, fs), 1001, 1010)
}

func TestTheCacheIsBoundedByBytes(t *testing.T) {
	c := newLogCache(10 << 10)
	for i := uint64(1); i <= 1000; i++ {
		c.add([]*raft.Log{{Index: i, Data: make([]byte, 1000)}})
		if c.bytes > c.max {
			t.Fatalf("%d bytes", c.bytes)
		}
	}
	var l raft.Log
	if !c.get(1000, &l) || l.Index != 1000 || c.get(980, &l) || c.get(1001, &l) {
		t.Fatal("the newest entries are not those that stay")
	}
	c.remove(999, 1000)
	if c.get(998, &l) || c.get(1000, &l) || c.bytes != 0 {
		t.Fatal("entries outlived their removal")
	}
	c.add([]*raft.Log{{Index: 5}, {Index: 6}, {Index: 7}})
	c.remove(1, 5)
	if c.get(5, &l) || !c.get(6, &l) || !c.get(7, &l) {
		t.Fatal("the head was not removed, or more than it")
	}
	c.add([]*raft.Log{{Index: 20}}) // a gap in the indexes resets the cache
	if c.get(7, &l) || !c.get(20, &l) {
		t.Fatal("a gap was bridged")
	}
}
