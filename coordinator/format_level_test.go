package coordinator_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/coordinator"
	"minikv/coordinator/consensus"
	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

const (
	oldLevel   = 14
	oldBuckets = 20
	week       = 7 * day
)

func levelOf(c *coordinator.Coordinator) uint32 { return c.LastLayout().GetCluster().GetLevel() }

func newestLevel(context.Context, consensus.Member) (uint32, error) { return meta.Level, nil }

func heartbeatOf(node string, level uint32, info *coordpb.NodeInfo) *coordpb.JoinRequest {
	return &coordpb.JoinRequest{Node: node, Fsync: "always", Address: node + ":5001", Level: level, Info: info}
}

// beat sends heartbeats for some seconds of simulated time.
func beat(t *testing.T, c *coordinator.Coordinator, seconds int, all ...*coordpb.JoinRequest) {
	for range seconds {
		for _, r := range all {
			_, err := c.Join(t.Context(), r)
			require.NoError(t, err)
		}
		time.Sleep(time.Second)
	}
}

// openOld returns the leader of a store at oldLevel, which a node of that level keeps from being
// migrated for some seconds.
func openOld(t *testing.T, cfg coordinator.Config) *coordinator.Coordinator {
	cfg.FoundLevel, cfg.LevelOf = oldLevel, newestLevel
	c, err := coordinator.Open(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	require.Eventually(t, func() bool { return levelOf(c) == oldLevel }, time.Minute, time.Millisecond)
	beat(t, c, 3, heartbeatOf("old", oldLevel, nil))
	return c
}

// writeOldStore leaves a closed store at oldLevel with oldBuckets buckets.
func writeOldStore(t *testing.T, cfg coordinator.Config) {
	c := openOld(t, cfg)
	for i := range oldBuckets {
		create := &metapb.CreateBucket{Name: fmt.Sprint("bucket-", i)}
		require.NoError(t, c.ProposeAtAnyLevel(t.Context(), &metapb.Command{Op: &metapb.Command_CreateBucket{CreateBucket: create}}))
	}
	require.EqualValues(t, oldLevel, levelOf(c))
	require.NoError(t, c.Close())
}

func TestAStoreWaitsUntilNoRunningNodeLacksTheFloor(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := openOld(t, poolConfig(t, 1, "n1"))
		applied := c.LastApplied()
		beat(t, c, 30, heartbeatOf("old", oldLevel, nil))
		require.ErrorContains(t, c.Ready(), "the node old, at old:5001, runs a minikv from before 0.6.0")
		_, err := c.Propose(t.Context(), &metapb.Command{Op: &metapb.Command_CreateBucket{CreateBucket: &metapb.CreateBucket{Name: "b"}}})
		require.Equal(t, errs.NotProposed, errs.KindOf(err))
		require.Equal(t, applied, c.LastApplied(), "the old release must still open the store")

		require.NoError(t, c.WaitReady(t.Context()))
		require.EqualValues(t, object.LevelFloor, levelOf(c))
		_, err = c.Join(t.Context(), heartbeatOf("old", oldLevel, nil))
		require.ErrorContains(t, err, "too old for this cluster")
	})
}

func TestAPowerCutDuringTheMigrationLosesNothing(t *testing.T) {
	simulate(t, func(t *testing.T) {
		mem := vfs.NewMem()
		writeOldStore(t, crashConfig(t, mem))
		cutter := &powerCutter{mem: mem, every: 1, rng: rand.New(rand.NewPCG(1, 0))}
		require.NoError(t, open(t, crashConfig(t, vfs.NewInject(mem, vfs.Hooks{After: cutter.after}))).Close())
		require.Greater(t, len(cutter.cuts), 10)
		for _, cut := range cutter.cuts {
			c := open(t, crashConfig(t, cut.fs))
			require.EqualValues(t, object.LevelFloor, levelOf(c), "seed %d", cut.seed)
			require.EqualValues(t, oldBuckets, c.Counts().Buckets, "seed %d", cut.seed)
			require.NoError(t, c.Close())
		}
	})
}

func TestOnlyARaiseRaisesTheLevel(t *testing.T) {
	cfg := poolConfig(t, 1, "n1")
	cfg.FoundLevel = object.LevelFloor
	c := open(t, cfg)
	_, err := c.Propose(t.Context(), &metapb.Command{Op: &metapb.Command_RaiseLevel{RaiseLevel: &metapb.RaiseLevel{Level: meta.Level}}})
	require.Equal(t, errs.Outdated, errs.KindOf(err))
	require.ErrorContains(t, err, "minikv format raise")
	require.EqualValues(t, object.LevelFloor, levelOf(c))
}

func TestNewStoresStartAtTheNewestLevel(t *testing.T) {
	from, err := open(t, poolConfig(t, 1, "n1")).RaiseFormat(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, meta.Level, from)
}

func TestRaiseFormatWaitsForEveryCoordinator(t *testing.T) {
	simulate(t, func(t *testing.T) {
		cfg := poolConfig(t, 1, "n1")
		cfg.FoundLevel = object.LevelFloor
		var other atomic.Uint32
		cfg.LevelOf = func(context.Context, consensus.Member) (uint32, error) {
			if other.Load() == 0 {
				return 0, errs.E("", errs.Unavailable, "it is down")
			}
			return other.Load(), nil
		}
		c := open(t, cfg)
		require.NoError(t, c.Admit(strings.Repeat("ab", 16), "elsewhere:1,elsewhere:2"))
		for _, level := range []uint32{0, object.LevelFloor} {
			other.Store(level)
			_, err := c.RaiseFormat(t.Context())
			require.Equal(t, errs.Outdated, errs.KindOf(err))
			require.ErrorContains(t, err, "elsewhere:1")
		}
		other.Store(meta.Level)
		for _, want := range []uint32{object.LevelFloor, meta.Level} {
			from, err := c.RaiseFormat(t.Context())
			require.NoError(t, err)
			require.Equal(t, want, from)
		}
	})
}

func TestTheLevelRisesAfterAWeekOfAllNodes(t *testing.T) {
	running := func(uptime, raiseAfter time.Duration) *coordpb.NodeInfo {
		return &coordpb.NodeInfo{UptimeMs: uptime.Milliseconds(), RaiseAfterMs: raiseAfter.Milliseconds()}
	}
	simulate(t, func(t *testing.T) {
		cfg := poolConfig(t, 1, "n1", "n2")
		cfg.FoundLevel, cfg.LevelOf = object.LevelFloor, newestLevel
		c := open(t, cfg)
		leader := heartbeatOf("n1", meta.Level, running(week, week))
		leader.Info.Coordinator = c.ID()
		beat(t, c, 20, leader)
		require.EqualValues(t, object.LevelFloor, levelOf(c), "n2 is absent")
		for why, other := range map[string]*coordpb.JoinRequest{
			"restarted": heartbeatOf("n2", meta.Level, running(week-time.Minute, week)),
			"manual":    heartbeatOf("n2", meta.Level, running(2*week, 0)),
			"0.6.0":     heartbeatOf("n2", object.LevelFloor, running(2*week, 0)),
		} {
			beat(t, c, 20, leader, other)
			require.EqualValues(t, object.LevelFloor, levelOf(c), why)
		}
		beat(t, c, 5, leader, heartbeatOf("n2", meta.Level, running(week, week)))
		require.EqualValues(t, meta.Level, levelOf(c))
	})
}

func TestTheLevelOfAPausedStoreWaits(t *testing.T) {
	simulate(t, func(t *testing.T) {
		cfg := testConfig(t, vfs.NewMem(), "/c")
		cfg.FoundLevel = object.LevelFloor
		var backup bytes.Buffer
		require.NoError(t, open(t, cfg).Backup(t.Context(), &backup))
		cfg.Dir = "/restored"
		_, err := coordinator.Restore(cfg.FS, cfg.Dir, &backup)
		require.NoError(t, err)
		cfg.OwnInfo = func() *coordpb.NodeInfo { return &coordpb.NodeInfo{UptimeMs: 2, RaiseAfterMs: 1} }
		c := open(t, cfg)
		beat(t, c, 60)
		require.EqualValues(t, object.LevelFloor, levelOf(c))
		require.NoError(t, c.ResumeExpiry(t.Context()))
		require.NoError(t, c.ResumeCollection(t.Context()))
		beat(t, c, 5)
		require.EqualValues(t, meta.Level, levelOf(c))
	})
}
