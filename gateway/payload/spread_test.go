package payload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// zonedCluster returns a cluster with three replicas, and a volume for each letter of zones.
func zonedCluster(zones string, shards int, blobSize uint32) *cluster {
	c := newCluster(len(zones), 3, shards, blobSize)
	l := c.Layout()
	for i, zone := range zones {
		l.Volumes = append(l.Volumes, &metapb.VolumeRow{Number: uint32(i + 1), Node: fmt.Sprint("n", i), Zone: string(zone)})
	}
	return c
}

// distantVolume always makes progress.
type distantVolume struct {
	*fakeVolume
	signs atomic.Uint64
}

func (v *distantVolume) Progress() uint64 { return v.signs.Add(1) }

// moveAway puts a volume behind a link over which each blob takes the given time.
func (c *cluster) moveAway(number uint32, transfer time.Duration) {
	c.volumes[number] = &distantVolume{fakeVolume: c.fakes[number]}
	c.fakes[number].prepare = func(ctx context.Context, _ object.BlobID, _ object.Epochs) error {
		select {
		case <-time.After(transfer):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// zoneStore returns a store with the real wait for stragglers.
func zoneStore(t *testing.T, c *cluster, opt Options) *Store {
	s := newStore(t, c, opt)
	s.stragglers = stragglerWait
	return s
}

func requireSpread(t *testing.T, c *cluster, w *metapb.Written, want layout.Spread) {
	t.Helper()
	checkRun(t, c.Layout(), w)
	for _, shard := range w.Shards {
		for _, x := range shard.Confirmations {
			require.Equal(t, want, layout.SpreadOf(c.Layout(), x.Volumes, nil), "the blobs %v are on %v", x.Counters, x.Volumes)
		}
	}
}

// P9: neither the timeout of a call nor the leader's hints end the wait for a zone that progresses.
func TestEveryWriterAwaitsTheSecondZone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := zonedCluster("aab", 4, 64<<10)
		c.moveAway(3, 5*time.Minute)
		isFar := func(v uint32) bool { return v == 3 }
		s := zoneStore(t, c, Options{Slow: isFar, Away: isFar})
		_, written := mustWrite(t, s, body(300_000))
		requireSpread(t, c, written, layout.SeveralZones)

		small, err := s.Small(body(1000), WriteOptions{})
		require.NoError(t, err)
		require.NoError(t, s.WriteMany(t.Context(), []*Write{small}))
		converted, err := s.Rewrite(t.Context(), written.Run, 0, throttle.New(nil, 0))
		require.NoError(t, err)
		for _, w := range []*Write{small, converted} {
			written, err := w.Written(t.Context())
			require.NoError(t, err)
			requireSpread(t, c, written, layout.SeveralZones)
		}
	})
}

func TestShardInOneZoneAwaitsTheSecondNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := zonedCluster("aaa", 4, 64<<10)
		c.Layout().Volumes[1].Node = c.Layout().Volumes[0].Node
		c.moveAway(3, time.Minute)
		_, written := mustWrite(t, zoneStore(t, c, Options{}), body(1000))
		requireSpread(t, c, written, layout.SeveralNodes)
	})
}

func TestSilentZoneIsAwaitedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := zonedCluster("aab", 4, 64<<10)
		c.fakes[3].prepare = hanging
		s := zoneStore(t, c, Options{})
		began := time.Now()
		for range 3 {
			_, written := mustWrite(t, s, body(500_000))
			requireSpread(t, c, written, layout.SeveralNodes)
		}
		require.Equal(t, layout.ZoneSilence+stragglerWait, time.Since(began))

		synctest.Wait()
		c.moveAway(3, time.Minute)
		_, written := mustWrite(t, s, body(1000))
		requireSpread(t, c, written, layout.SeveralZones)
	})
}

func TestWritesLeaveShardsWhoseMajorityIsInASilentZone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := zonedCluster("aabb", 8, 64<<10)
		c.fakes[3].prepare, c.fakes[4].prepare = hanging, hanging
		s := zoneStore(t, c, Options{})
		for range 20 {
			began := time.Now()
			_, written := mustWrite(t, s, body(1000))
			requireSpread(t, c, written, layout.SeveralNodes)
			require.Less(t, time.Since(began), layout.ZoneSilence+time.Second)
			time.Sleep(failingFor / 3) // the store forgets which volumes were silent
		}
	})
}

func TestOnlyNewDataIsAcceptedInOneZone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := zonedCluster("aabb", 8, 64<<10)
		c.fakes[3].prepare, c.fakes[4].prepare = failing(errs.Unavailable), failing(errs.Unavailable)
		s := zoneStore(t, c, Options{})
		began := time.Now()
		_, written := mustWrite(t, s, body(500_000))
		requireSpread(t, c, written, layout.SeveralNodes)
		require.Zero(t, time.Since(began))

		_, err := s.Rewrite(t.Context(), written.Run, 0, throttle.New(nil, 0))
		require.ErrorIs(t, err, errConfined)
		staged, err := s.Stored(&metapb.InlineRow{Data: body(1000), Crc: crc32c.Checksum(body(1000))})
		require.NoError(t, err)
		require.ErrorIs(t, s.WriteMany(t.Context(), []*Write{staged}), errConfined)
	})
}

// P9: a zone with one working volume gets every blob, however its volumes lag or fail.
func TestZoneWithAWorkingVolumeGetsEveryBlob(t *testing.T) {
	data := body(28 << 20)
	for seed := range uint64(8) {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			c := zonedCluster("aabb", 8, 4<<20)
			c.moveAway(3, time.Duration(1+rng.IntN(20))*time.Second)
			c.moveAway(4, time.Second)
			if seed%2 == 0 {
				c.fakes[4].prepare = failing(errs.StorageFull)
			}
			// The small budget makes the write drop each replica that lags.
			_, written := mustWrite(t, zoneStore(t, c, Options{BudgetBytes: budgetBytesMin, BudgetWait: time.Hour}), data)
			requireSpread(t, c, written, layout.SeveralZones)
		})
	}
}

func TestOldShardEpochDoesNotExcuseAZone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := zonedCluster("aab", 1, 64<<10)
		c.fakes[3].prepare = func(_ context.Context, _ object.BlobID, ep object.Epochs) error {
			if ep.Shard < 2 {
				return errs.E("fake", errs.StaleShardEpoch, "fenced")
			}
			return nil
		}
		newer := proto.CloneOf(c.Layout())
		newer.Shards[0].Epoch = 2
		c.onRefresh = func() { c.layout.Store(newer) }
		_, written := mustWrite(t, zoneStore(t, c, Options{}), body(1000))
		requireSpread(t, c, written, layout.SeveralZones)
	})
}

// P9: the only replica in the second zone moves between the prepare and the decision.
func TestWriteFollowsTheMoveOfItsSecondZone(t *testing.T) {
	for name, row := range map[string]*metapb.ShardRow{
		"joined":  {Epoch: 2, Members: []uint32{1, 2, 3}, Joining: []uint32{4}, Leaving: []uint32{3}},
		"flipped": {Epoch: 3, Members: []uint32{1, 2, 4}, Leaving: []uint32{3}},
	} {
		for _, silent := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				c := zonedCluster("aabb", 1, 64<<10)
				c.fakes[4].prepare = hanging
				if !silent {
					c.moveAway(4, time.Minute)
				}
				w, _ := mustWrite(t, zoneStore(t, c, Options{}), body(200_000))
				moved := proto.CloneOf(c.Layout())
				moved.Shards[0] = row
				c.layout.Store(moved)
				began := time.Now()
				written, err := w.Written(t.Context())
				require.NoError(t, err, name)
				require.Len(t, written.Shards[0].Confirmations, 1, name)
				require.Equal(t, !silent, slices.Contains(written.Shards[0].Confirmations[0].Volumes, 4), name)
				require.Equal(t, silent, time.Since(began) == layout.ZoneSilence, name)
			})
		}
	}
}

// frozenVolume never makes progress.
type frozenVolume struct{ *fakeVolume }

func (frozenVolume) Progress() uint64 { return 1 }

func TestPrepareWithoutProgressTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ctx, end := whileProgressing(t.Context(), frozenVolume{newFakeVolume()}, volumeTimeoutDefault)
		<-ctx.Done()
		require.Equal(t, volumeTimeoutDefault, time.Since(began))
		require.Equal(t, errs.Timeout, errs.KindOf(end(ctx.Err())))
	})
}
