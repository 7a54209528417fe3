package coordinator_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"minikv/coordinator"
	"minikv/coordinator/meta"
	"minikv/internal/cluster/metaclient"
	"minikv/internal/node/disks"
	"minikv/internal/testutil/testenv"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

var crashClones = flag.Int("crash.clones", 20, "power cuts per crash test")

// powerCut is a disk as a power cut left it, with the number of keys that had been acknowledged by
// then.
type powerCut struct {
	fs    *vfs.Mem
	acked int
	seed  uint64
}

// powerCutter simulates power cuts by cloning the file system after randomly chosen operations.
type powerCutter struct {
	mem   *vfs.Mem
	every int // mean number of file operations between two cuts

	mu    sync.Mutex
	acked int
	cuts  []powerCut
	rng   *rand.Rand
}

func (c *powerCutter) after(op vfs.Op, _ error) {
	if !op.Kind.Changes() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.rng.IntN(c.every) != 0 {
		return
	}
	seed := c.rng.Uint64()
	s := vfs.Survivals[seed%uint64(len(vfs.Survivals))]
	s.Seed = seed
	c.cuts = append(c.cuts, powerCut{c.mem.CrashClone(s), c.acked, seed})
}

func crashConfig(t testing.TB, fs vfs.FS) coordinator.Config {
	cfg := testConfig(t, fs, disks.MetadataDir)
	cfg.Raft.SegmentBytes = 16 << 10
	cfg.Raft.SnapshotEveryBytes = 24 << 10
	cfg.Raft.LogCacheBytes = 8 << 10
	cfg.Raft.ElectionTimeout = 5 * time.Millisecond
	cfg.KV.MemTableBytes = 64 << 10
	return cfg
}

// TestPowerCuts cuts the power under the Raft log, the snapshots and Pebble together, at many
// moments. After reopening, every acknowledged write must exist, new commands must succeed, and a
// second cut must lose nothing either. Use -crash.clones to test more cuts.
func TestPowerCuts(t *testing.T) {
	mem := vfs.NewMem()
	seed := testenv.Seed(t)
	c := &powerCutter{mem: mem, every: 12, rng: rand.New(rand.NewPCG(seed, 0))}
	writeUntilEnoughCuts(t, c, crashConfig(t, vfs.NewInject(mem, vfs.Hooks{After: c.after})))
	pick := c.cuts
	if len(pick) > *crashClones {
		c.rng.Shuffle(len(pick), func(i, j int) { pick[i], pick[j] = pick[j], pick[i] })
		pick = pick[:*crashClones]
	}
	if len(pick) < *crashClones/2 {
		t.Fatalf("only %d cuts", len(pick))
	}
	t.Logf("%d cuts", len(pick))
	var wg sync.WaitGroup
	slots := make(chan struct{}, 8)
	for _, x := range pick {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			if err := checkCut(t, x); err != nil {
				t.Errorf("cut with seed %d after %d acknowledged keys: %v", x.seed, x.acked, err)
			}
		})
		if t.Failed() {
			break
		}
	}
	wg.Wait()
}

// writeUntilEnoughCuts stores keys until c has made enough power cuts, and reopens the coordinator
// from time to time.
func writeUntilEnoughCuts(t *testing.T, c *powerCutter, cfg coordinator.Config) {
	total := 0
	for round := 0; len(c.cuts) < *crashClones+*crashClones/4 && round < 200; round++ {
		co := open(t, cfg)
		m := connect(t, co)
		b := createBucketOnce(t, m)
		for range 60 {
			must(t, put(t.Context(), m, b, fmt.Sprintf("key-%06d", total)))
			total++
			c.mu.Lock()
			c.acked = total
			c.mu.Unlock()
		}
		must(t, m.Close())
		must(t, co.Close())
	}
}

func checkCut(t *testing.T, x powerCut) error {
	fs := x.fs
	for life := range 2 {
		if err := checkAfterRestart(t, fs, x.acked, life); err != nil {
			return fmt.Errorf("life %d: %w", life, err)
		}
		fs = fs.CrashClone(vfs.Survival{Percent: 50, Torn: true, Seed: x.seed})
	}
	return nil
}

// checkAfterRestart opens a coordinator on fs, checks that it has the acknowledged keys and the key
// of each earlier restart, and writes the key of this one. life counts the earlier restarts.
func checkAfterRestart(t *testing.T, fs vfs.FS, acked, life int) error {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	co, err := coordinator.Open(ctx, crashConfig(t, fs))
	if err != nil {
		return err
	}
	defer co.Close()
	if err := co.WaitReady(ctx); err != nil {
		return err
	}
	m, err := metaclient.New(ctx, co, metaclient.Config{})
	if err != nil {
		return err
	}
	defer m.Close()
	if acked == 0 {
		return nil
	}
	have, err := listKeys(ctx, m)
	if err != nil {
		return err
	}
	for i := range acked {
		if !have[fmt.Sprintf("key-%06d", i)] {
			return fmt.Errorf("key %d is gone", i)
		}
	}
	for l := range life {
		if !have[fmt.Sprintf("life-%d", l)] {
			return fmt.Errorf("the key of life %d is gone", l)
		}
	}
	return put(ctx, m, createBucketOnce(t, m), fmt.Sprintf("life-%d", life))
}

// listKeys returns the set of all keys in the bucket.
func listKeys(ctx context.Context, m *metaclient.Client) (map[string]bool, error) {
	have, after := map[string]bool{}, ""
	for {
		a, err := m.Read(ctx, &metapb.Query{Asker: &metapb.Asker{Level: meta.Level},
			Q: &metapb.Query_ListObjects{ListObjects: &metapb.ListObjectsQuery{
				Bucket: "bucket", After: after, Limit: 1000,
			}}})
		if err != nil {
			return nil, err
		}
		for _, e := range a.GetListObjects().Entries {
			have[e.Key], after = true, e.Key
		}
		if !a.GetListObjects().Truncated {
			return have, nil
		}
	}
}
