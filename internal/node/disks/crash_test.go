package disks

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/testutil/testenv"
	"minikv/internal/vfs"
)

var crashEvery = flag.Int("crash.every", 150, "cut the power at one in so many writes")

// powerCut is the state of the disks after a simulated power failure.
type powerCut struct {
	fs       *vfs.Mem
	op       vfs.Op
	acked    int64
	key      bool // the key file had been written
	allInUse bool // no disk was out of use
}

// TestPowerCuts simulates power failures during a run in which disks are formatted, fail, come
// back, and are removed and added, and in which the process crashes and stops (I26). After each
// failure, a start with any subset of the disks must either have every acknowledged write and the
// key file, or be refused. If no disk was out of use, the store must survive the loss of any one
// disk. Use -crash.every 1 to cut the power at every write.
func TestPowerCuts(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // Each start allocates much short-lived memory.
	for _, disks := range []int{2, 3, 4} {
		t.Run(fmt.Sprint(disks, " disks"), func(t *testing.T) {
			seed := testenv.Seed(t)
			cuts := cutsOfRun(t, disks, rand.New(rand.NewPCG(seed, 0)))
			starts := 0
			for _, c := range cuts {
				for subset := uint(1); subset < 1<<disks; subset++ {
					started, err := checkCut(c, disks, subset)
					require.NoError(t, err, "disks %04b after a cut at %+v", subset, c.op)
					if started {
						starts++
					}
				}
			}
			t.Logf("%d cuts, %d starts", len(cuts), starts)
			require.NotZero(t, starts)
		})
	}
}

func cutsOfRun(t *testing.T, disks int, rng *rand.Rand) []powerCut {
	var (
		mu           sync.Mutex
		cuts         []powerCut
		acked        atomic.Int64
		key, allWell atomic.Bool
		writes       = rng.IntN(*crashEvery)
		live         atomic.Pointer[machine]
	)
	boot := func(mem *vfs.Mem) {
		m := newMachine(mem, nil)
		m.after = func(op vfs.Op) {
			mu.Lock()
			defer mu.Unlock()
			if writes++; writes%*crashEvery == 0 && live.Load() == m {
				survival := vfs.Survivals[rng.IntN(len(vfs.Survivals))]
				survival.Seed = rng.Uint64()
				c := powerCut{op: op, acked: acked.Load(), key: key.Load(), allInUse: allWell.Load()}
				c.fs = mem.CrashClone(survival)
				c.allInUse = c.allInUse && allWell.Load()
				cuts = append(cuts, c)
			}
		}
		live.Store(m)
	}
	paths := diskPaths(disks)
	var s *Set
	var j *journal
	run := func() {
		var m *Mirror
		s, m = mustStart(t, paths, testOptions(live.Load()))
		j = openJournal(t, m, &acked)
	}
	settled := func() {
		eventually(t, "all copies are made", func() bool { return len(copyPaths(s)) == min(3, len(s.InUse())) })
	}

	boot(vfs.NewMem())
	run()
	require.NoError(t, s.WriteFile(keyName, []byte("key")))
	key.Store(true)
	allWell.Store(true)
	j.append(t, 5)

	// After the crash, the copies differ in their unsynced bytes, so the next start must replace them.
	_, err := j.log.WriteAt(make([]byte, 5*entryBytes), acked.Load()*entryBytes)
	require.NoError(t, err)
	boot(live.Load().mem.CrashClone(vfs.Survival{Percent: 50, Torn: true, Seed: 1}))
	run()
	j.append(t, 2)

	allWell.Store(false)
	for _, path := range paths[:2] {
		live.Load().fail(path)
		j.append(t, 3) // These writes race with the creation of a copy on a spare disk.
		awaitRetired(t, s, path)
		settled()
		live.Load().repair(path)
		_, err := s.Add(path, 0)
		require.NoError(t, err)
		j.append(t, 3)
		settled()
	}

	last := paths[disks-1]
	require.NoError(t, s.Remove(s.InUse()[disks-1].ID))
	j.append(t, 1)
	settled()
	awaitRetired(t, s, last)
	require.NoError(t, live.Load().mem.RemoveAll(last))
	require.NoError(t, vfs.MkdirAll(live.Load().mem, last, 0o700))
	_, err = s.Add(last, 0)
	require.NoError(t, err)
	j.append(t, 2)
	settled()

	require.NoError(t, j.log.Close())
	require.NoError(t, s.Close())
	require.True(t, s.Record().Clean)
	allWell.Store(true)
	run()
	j.append(t, 2)
	live.Store(nil)
	mu.Lock()
	defer mu.Unlock()
	return cuts
}

// checkCut starts the store with the disks in the bit mask subset, and with empty directories in
// place of the others. If the start succeeds, it checks that nothing was lost.
func checkCut(c powerCut, disks int, subset uint) (started bool, err error) {
	fs, paths := c.fs.CrashClone(vfs.Survival{Percent: 100}), diskPaths(disks)
	var absent []string
	for i, path := range paths {
		if subset&(1<<i) == 0 {
			absent = append(absent, path)
			if err := errors.Join(fs.RemoveAll(path), fs.MkdirAll(path, 0o700)); err != nil {
				return false, err
			}
		}
	}
	if c.key && !slices.ContainsFunc(paths, func(path string) bool { _, err := fs.Stat(path + "/" + RecordName); return err == nil }) {
		return false, nil // Only empty directories are left, which would form a new store.
	}
	opt := testOptions(fs)
	oneLost := c.allInUse && bits.OnesCount(subset) == disks-1
	if oneLost && disks == 2 {
		opt.Lost = absent
	}
	s, m, err := start(paths, opt)
	if err != nil {
		if absent == nil || oneLost {
			return false, fmt.Errorf("the start refuses: %w", err)
		}
		return false, nil
	}
	defer s.Close()
	if err := checkJournal(m, "", c.acked); err != nil {
		return true, err
	}
	copies := copyPaths(s)
	for _, path := range copies {
		if !sameContent(tree{fs, copies[0] + "/" + MetadataDir}, tree{fs, path + "/" + MetadataDir}) {
			return true, fmt.Errorf("the copies on %s and %s differ", copies[0], path)
		}
	}
	if key, _ := s.ReadFile(keyName); c.key && string(key) != "key" {
		return true, errors.New("the key is lost")
	}
	if c.key && slices.ContainsFunc(absent, func(path string) bool { names, _ := fs.List(path); return len(names) > 0 }) {
		return true, errors.New("an empty directory was written to (I27)")
	}
	return true, nil
}

func sameContent(a, b tree) bool {
	all, err := a.list()
	for name, info := range all {
		if !info.IsDir() {
			x, errA := vfs.ReadFile(a.fs, a.path(name), 1<<30)
			y, errB := vfs.ReadFile(b.fs, b.path(name), 1<<30)
			if errA != nil || errB != nil || !bytes.Equal(x, y) {
				return false
			}
		}
	}
	return err == nil && sameFiles(a, b)
}

// TestTheFirstStartWaitsForASlowDisk checks that even a slow disk records that the store has
// metadata before the first write (I26). Otherwise that disk would start as an empty store after
// the loss of the other one.
func TestTheFirstStartWaitsForASlowDisk(t *testing.T) {
	mem := vfs.NewMem()
	slow := vfs.NewInject(mem, vfs.Hooks{Before: func(op vfs.Op) vfs.Fault {
		if op.Kind == vfs.OpWrite && op.Path == "/d1/"+RecordName {
			return vfs.Fault{Delay: 20 * time.Millisecond}
		}
		return vfs.Fault{}
	}})
	_, m := mustStart(t, diskPaths(2), testOptions(slow))
	var acked atomic.Int64
	openJournal(t, m, &acked).append(t, 1)
	started, err := checkCut(powerCut{fs: mem.CrashClone(vfs.Survival{}), acked: acked.Load(), allInUse: true}, 2, 0b10)
	require.NoError(t, err)
	require.True(t, started)
}
