package payload

import (
	"bytes"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

func tryWrite(t *testing.T, s *Store, size int) error {
	_, err := s.Write(t.Context(), bytes.NewReader(body(size)), WriteOptions{Size: int64(size)})
	return err
}

func requireFullZone(t *testing.T, err error, name string) {
	t.Helper()
	require.Equal(t, errs.StorageFull, errs.KindOf(err), "%v", err)
	require.ErrorContains(t, err, name+" is full")
}

// I38: no writer gets by without a zone that is only full, and all resume once it has space.
func TestFullZoneRefusesEveryWriter(t *testing.T) {
	for _, zones := range []string{"aab", "aabb"} {
		synctest.Test(t, func(t *testing.T) {
			c := zonedCluster(zones, 8, 64<<10)
			for v := 3; v <= len(zones); v++ {
				c.fakes[uint32(v)].prepare = failing(errs.StorageFull)
			}
			s := zoneStore(t, c, Options{})
			for range 5 {
				requireFullZone(t, tryWrite(t, s, 500_000), "zone b")
			}
			small, err := s.Small(body(1000), WriteOptions{})
			require.NoError(t, err)
			requireFullZone(t, s.WriteMany(t.Context(), []*Write{small}), "zone b")
			staged, err := s.Stored(&metapb.InlineRow{Data: body(1000), Crc: crc32c.Checksum(body(1000))})
			require.NoError(t, err)
			requireFullZone(t, s.WriteMany(t.Context(), []*Write{staged}), "zone b")

			synctest.Wait()
			c.fakes[3].prepare = nil
			for range 20 {
				_, written := mustWrite(t, s, body(1000))
				requireSpread(t, c, written, layout.SeveralZones)
			}
		})
	}
}

func TestFullNodeRefusesWritesInAStoreWithOneZone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := zonedCluster("aaa", 4, 64<<10)
		c.Layout().Volumes[1].Node = c.Layout().Volumes[0].Node
		c.fakes[3].prepare = failing(errs.StorageFull)
		requireFullZone(t, tryWrite(t, zoneStore(t, c, Options{}), 1000), "node n2")
	})
}

func TestFailedVolumeDoesNotExcuseTheFullOneOfItsZone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := zonedCluster("aabb", 8, 64<<10)
		c.fakes[3].prepare, c.fakes[4].prepare = failing(errs.StorageFull), failing(errs.Unavailable)
		s := zoneStore(t, c, Options{})
		for range 20 {
			requireFullZone(t, tryWrite(t, s, 1000), "zone b")
		}
	})
}

func TestZoneThatIsFreeingSpaceSlowsWritesDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := zonedCluster("aab", 4, 64<<10)
		c.fakes[3].prepare = failing(errs.SlowDown)
		require.Equal(t, errs.SlowDown, errs.KindOf(tryWrite(t, zoneStore(t, c, Options{}), 1000)))
	})
}

func TestFullZoneIsExcusedOnceItIsSilentOrDrained(t *testing.T) {
	for name, change := range map[string]func(*cluster){
		"silent":   func(c *cluster) { c.fakes[3].prepare = hanging },
		"failing":  func(c *cluster) { c.fakes[3].prepare = failing(errs.Unavailable) },
		"draining": func(c *cluster) { c.Layout().Volumes[2].State = 1 },
		"weight 0": func(c *cluster) { c.Layout().Volumes[2].Weight = new(uint64(0)) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := zonedCluster("aab", 4, 64<<10)
				c.fakes[3].prepare = failing(errs.StorageFull)
				s := zoneStore(t, c, Options{OutOfSpace: func(v uint32) bool { return v == 3 }})
				requireFullZone(t, tryWrite(t, s, 1000), "zone b")
				synctest.Wait()
				change(c)
				_, written := mustWrite(t, s, body(200_000))
				requireSpread(t, c, written, layout.SeveralNodes)
			})
		})
	}
}

// Shards that lie in one zone are no way around a full one.
func TestShardsThatAFullZoneHasLeftRefuseWrites(t *testing.T) {
	for _, left := range []int{4, 8} {
		synctest.Test(t, func(t *testing.T) {
			c := zonedCluster("aaab", 8, 64<<10)
			for i, row := range c.Layout().Shards {
				row.Members = []uint32{1, 2, 4}
				if i < left {
					row.Members = []uint32{1, 2, 3}
				}
			}
			c.fakes[4].prepare = failing(errs.StorageFull)
			s := zoneStore(t, c, Options{OutOfSpace: func(v uint32) bool { return v == 4 }})
			for range 20 {
				requireFullZone(t, tryWrite(t, s, 1000), "zone b")
			}
		})
	}
}

func TestWriteDoesNotFollowAMoveIntoOneZoneBecauseTheOtherIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := zonedCluster("aabb", 1, 64<<10)
		c.fakes[4].prepare = failing(errs.StorageFull)
		w, _ := mustWrite(t, zoneStore(t, c, Options{}), body(1000))
		moved := proto.CloneOf(c.Layout())
		moved.Shards[0] = &metapb.ShardRow{Epoch: 3, Members: []uint32{1, 2, 4}, Leaving: []uint32{3}}
		c.layout.Store(moved)
		_, err := w.Written(t.Context())
		require.Equal(t, errs.StorageFull, errs.KindOf(err))
	})
}

// Neither a stripe in one zone nor the replicas that stand in for a stripe get by a full zone.
func TestFullZoneRefusesErasureCodedWrites(t *testing.T) {
	for name, zones := range map[string]string{"fallback": "aaab", "stripe": "aaaab"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := codedCluster(0x22, 4, 256<<10)
				l := c.Layout()
				l.Volumes = zonedCluster(zones, 1, 1).Layout().Volumes
				l.Pools[0].Replication = 3
				for _, row := range l.Shards {
					row.Members = []uint32{1, 2, 4}
				}
				opt := Options{OutOfSpace: func(v uint32) bool { return int(v) == len(zones) }}
				if name == "fallback" {
					c.fakes[4].prepare = failing(errs.StorageFull)
					opt.Away = func(v uint32) bool { return v == 3 }
				}
				data := randomBytes(256 << 10)
				_, err := codedStore(t, c, opt).Write(t.Context(), bytes.NewReader(data), WriteOptions{Size: int64(len(data)), Code: 0x22})
				requireFullZone(t, err, "zone b")
			})
		})
	}
}
