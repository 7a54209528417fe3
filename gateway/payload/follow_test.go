package payload

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"minikv/internal/errs"
	"minikv/internal/object"
)

// When a shard moves away from the volumes that confirmed a write, Written copies the blobs from
// the old volumes to a quorum of the new ones.
func TestWritesFollowMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, rf := range []int{1, 3} {
			c := newCluster(2*rf, rf, 1, 64<<10)
			l := c.Layout()
			l.Shards[0].Members = nil
			for v := range rf {
				l.Shards[0].Members = append(l.Shards[0].Members, uint32(v+1))
			}
			s := newStore(t, c, Options{})
			body := bytes.Repeat([]byte("moved"), 40_000)
			w, err := s.Write(t.Context(), bytes.NewReader(body), WriteOptions{Size: int64(len(body))})
			require.NoError(t, err)

			moved := proto.CloneOf(l)
			row := moved.Shards[0]
			row.Epoch, row.Leaving, row.Members = 3, row.Members, nil
			for v := range rf {
				row.Members = append(row.Members, uint32(rf+v+1))
			}
			// The write first sees an intermediate table, whose shard epoch the new volumes refuse.
			between := proto.CloneOf(moved)
			between.Shards[0].Epoch = 2
			c.layout.Store(between)
			c.onRefresh = func() { c.layout.Store(moved) }
			for v := range rf {
				c.fakes[uint32(rf+v+1)].prepare = func(_ context.Context, _ object.BlobID, ep object.Epochs) error {
					if ep.Shard != 3 || ep.Cluster != l.Cluster.Epoch {
						return errs.E("fake", errs.StaleShardEpoch, "%v", ep)
					}
					return nil
				}
			}
			if rf == 3 {
				c.fakes[1].read = func(context.Context, object.BlobID, []byte) (bool, int, error) {
					return true, 0, errs.E("fake", errs.Corrupt, "injected")
				}
				c.fakes[4].prepare = failing(errs.Timeout)
			}
			written, err := w.Written(t.Context())
			require.NoError(t, err)
			for _, x := range written.Shards {
				if x.Epoch != 3 {
					t.Fatalf("%v", x)
				}
				for _, conf := range x.Confirmations {
					for _, v := range conf.Volumes {
						for _, n := range conf.Counters {
							if len(c.fakes[v].blobs[w.Base().Blob(n)]) == 0 || v <= uint32(rf) {
								t.Fatalf("volume %d does not have blob %d", v, n)
							}
						}
					}
				}
			}
		}
	})
}

// A shard with one replica is moving to a volume that does not respond. The write waits for the
// move to be canceled, but no longer than followWait.
func TestWritesWaitForMovesToVolumesThatAreDown(t *testing.T) {
	for _, after := range []time.Duration{30 * time.Second, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(2, 1, 1, 64<<10)
			c.Layout().Shards[0].Members = []uint32{1}
			s := newStore(t, c, Options{})
			w, _ := mustWrite(t, s, body(1000))
			c.fakes[2].prepare = failing(errs.Unavailable)
			began, moving := time.Now(), proto.CloneOf(c.Layout())
			moving.Shards[0].Epoch, moving.Shards[0].Joining, moving.Shards[0].Leaving = 2, []uint32{2}, []uint32{1}
			c.layout.Store(moving)
			c.onRefresh = func() {
				if time.Since(began) >= after {
					given := proto.CloneOf(moving)
					given.Shards[0].Epoch, given.Shards[0].Joining, given.Shards[0].Leaving = 3, nil, nil
					c.layout.Store(given)
				}
			}
			written, err := w.Written(t.Context())
			if after > followWait {
				require.Equal(t, errs.Unavailable, errs.KindOf(err))
				return
			}
			require.NoError(t, err)
			require.EqualValues(t, 3, written.Shards[0].Epoch)
		})
	}
}
