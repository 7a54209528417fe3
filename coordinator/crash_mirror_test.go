package coordinator_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"minikv/coordinator/consensus"
	"minikv/internal/node/disks"
	"minikv/internal/testutil/testenv"
	"minikv/internal/vfs"
)

var mirrorPaths = []string{"/d0", "/d1", "/d2", "/d3"}

func openMirror(fs vfs.FS) (*disks.Set, *disks.Mirror, error) {
	set, err := disks.Open(mirrorPaths, disks.Options{
		FS: fs, Timeout: time.Hour, Shared: true, Inspect: consensus.Inspect, Logf: func(string, ...any) {}, Fatal: func(error) {},
		ReadMarker: func(vfs.FS, string) (int, error) { return 0, nil }, WriteMarker: func(vfs.FS, string) error { return nil },
	})
	if err != nil {
		return nil, nil, err
	}
	m, err := set.Mirror(3)
	if err != nil {
		return nil, nil, errors.Join(err, set.Close())
	}
	return set, m, nil
}

// TestPowerCutsOnAMirror is TestPowerCuts with the metadata mirrored on three of four disks (I26).
// One disk fails under load, so the spare gets a copy while the log, the snapshots and Pebble are
// being written. After each cut, a start with all disks must have every acknowledged key. A start
// without one disk must have them too, or be refused.
func TestPowerCutsOnAMirror(t *testing.T) {
	mem, seed := vfs.NewMem(), testenv.Seed(t)
	c := &powerCutter{mem: mem, every: 25, rng: rand.New(rand.NewPCG(seed, 0))}
	var failed atomic.Bool
	set, mirror, err := openMirror(vfs.NewInject(mem, vfs.Hooks{After: c.after, Before: func(op vfs.Op) (f vfs.Fault) {
		if failed.Load() && strings.HasPrefix(op.Path, "/d0") {
			f.Err = syscall.EIO
		}
		return f
	}}))
	must(t, err)
	co := open(t, crashConfig(t, mirror))
	must(t, set.Watch())
	m := connect(t, co)
	b := createBucketOnce(t, m)
	for i, renewed := 0, 0; renewed < 60; i++ {
		failed.Store(i >= 120)
		must(t, put(t.Context(), m, b, fmt.Sprintf("key-%06d", i)))
		c.mu.Lock()
		c.acked = i + 1
		c.mu.Unlock()
		if set.Record().Disks[3].Current {
			renewed++
		} else if i > 100_000 {
			t.Fatal("the spare disk gets no copy")
		}
	}
	must(t, errors.Join(m.Close(), co.Close(), set.Close()))

	c.mu.Lock()
	defer c.mu.Unlock()
	c.rng.Shuffle(len(c.cuts), func(i, j int) { c.cuts[i], c.cuts[j] = c.cuts[j], c.cuts[i] })
	for _, x := range c.cuts[:min(len(c.cuts), *crashClones/4)] {
		for _, lost := range []string{"/none", mirrorPaths[x.seed/8%4]} {
			fs := x.fs.CrashClone(vfs.Survival{Percent: 100})
			must(t, fs.RemoveAll(lost))
			set, mirror, err := openMirror(fs)
			if err != nil && lost != "/none" {
				continue
			}
			must(t, err)
			if err := errors.Join(checkAfterRestart(t, mirror, x.acked, 0), set.Close()); err != nil {
				t.Fatalf("cut with seed %d after %d acknowledged keys, without %s: %v", x.seed, x.acked, lost, err)
			}
		}
	}
}
