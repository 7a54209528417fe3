package coordinator

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/upkeep"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

func TestHeartbeatOfAnEarlierTermSaysNothingAboutSpace(t *testing.T) {
	c := &Coordinator{cfg: Config{Clock: upkeep.RealClock{}, DownAfter: 2 * time.Hour}}
	c.Topology = &Topology{cfg: &c.cfg, heartbeats: &c.registry.Volumes}
	id := []byte("volume")
	l := &metapb.Layout{Volumes: []*metapb.VolumeRow{{Number: 1, Id: id}}, Shards: []*metapb.ShardRow{{Members: []uint32{1}}}}
	full := &coordpb.JoinRequest{Volumes: []*coordpb.NodeVolume{{Incarnation: id, Full: true, DiskTotal: 1 << 30}}}
	c.registry.Volumes.Begin(time.Now().Add(-time.Second))
	for age, counts := range map[time.Duration]bool{time.Hour: false, 0: true} {
		c.registry.Volumes.Heard(full, time.Now().Add(-age))
		room, err := c.writeRoom(t.Context(), l, 0)
		require.NoError(t, err)
		require.Equal(t, counts, room < 0)
		require.Equal(t, counts, len(c.volumeRooms(l, room, 0)) == 1)
	}
}
