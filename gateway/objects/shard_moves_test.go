package objects

import (
	"context"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// movingStore is a fake store with one replica of each shard. It moves a shard before and after a
// volume stores a blob, and before a command is applied.
type movingStore struct {
	*fakeMeta
	volumes map[uint32]*memVolume

	mu    sync.Mutex
	moves int // the number of moves left
}

func newMovingStore(blobSize uint32) *movingStore {
	s := &movingStore{fakeMeta: newFakeMeta(blobSize), volumes: map[uint32]*memVolume{}}
	for n := range uint32(5) {
		s.volumes[n+1] = newMemVolume()
	}
	s.before = func(_ int, cmd *metapb.Command) (*metapb.Result, error) { return nil, s.check(cmd) }
	return s
}

func (s *movingStore) RefreshLayout(context.Context) error { return nil } // Layout is always current

// move reassigns a shard to the next volume, if there are moves left.
func (s *movingStore) move(shard uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.moves == 0 {
		return
	}
	s.moves--
	s.fakeMeta.mu.Lock()
	defer s.fakeMeta.mu.Unlock()
	s.layout = proto.CloneOf(s.layout)
	row := s.layout.Shards[shard]
	row.Epoch++
	row.Members = []uint32{row.Members[0]%uint32(len(s.volumes)) + 1}
}

// check validates a command as a coordinator would: its shard epochs must be current, and each
// shard's volume must have the blobs.
func (s *movingStore) check(cmd *metapb.Command) error {
	var all []*metapb.Written
	switch op := cmd.Op.(type) {
	case *metapb.Command_PutObject:
		all = append(all, op.PutObject.Written)
	case *metapb.Command_PutPart:
		all = append(all, op.PutPart.Written)
	case *metapb.Command_CopyPart:
		all = append(all, op.CopyPart.Written)
	case *metapb.Command_Batch:
		for _, o := range op.Batch.Ops {
			all = append(all, o.GetPut().GetWritten())
		}
	}
	for _, w := range all {
		for _, sw := range w.GetShards() {
			s.move(sw.Shard)
			row := s.Layout().Shards[sw.Shard]
			if sw.Epoch != row.Epoch {
				return errs.E("fake.Do", errs.StaleShardEpoch, "shard %d is at %d, not %d", sw.Shard, row.Epoch, sw.Epoch)
			}
			for _, c := range sw.Confirmations {
				for _, n := range c.Counters {
					if _, ok := s.volumes[row.Members[0]].blobs[object.RunBase(w.Run.Base).Blob(n)]; !ok {
						return errs.E("fake.Do", errs.Invalid, "volume %d lacks blob %d", row.Members[0], n)
					}
				}
			}
		}
	}
	return nil
}

func (s *movingStore) Volume(n uint32) (Volume, bool) { return movingVolume{s.volumes[n], s}, true }

type movingVolume struct {
	*memVolume
	s *movingStore
}

func (v movingVolume) Prepare(ctx context.Context, id object.BlobID, ep object.Epochs, data [][]byte) (bool, error) {
	shard := id.Shard(uint32(len(v.s.Layout().Shards)))
	v.s.move(shard)
	if now := v.s.Layout().Shards[shard].Epoch; ep.Shard < now {
		return false, errs.E("fake.Prepare", errs.StaleShardEpoch, "shard %d is at %d, not %d", shard, now, ep.Shard)
	}
	defer v.s.move(shard)
	return v.memVolume.Prepare(ctx, id, ep, data)
}

// A write succeeds no matter how often shards move while it runs, and its blobs end up on the
// shards' current volumes.
func TestWritesSucceedWhileShardsMove(t *testing.T) {
	s := newMovingStore(1000)
	o := New(s, s, Options{})
	t.Cleanup(o.Close)
	b := pattern(2500, 1)
	up := (&fixture{meta: s.fakeMeta}).upload(1, 0, 0)
	for name, write := range map[string]func() error{
		"put": func() error {
			_, err := o.Put(t.Context(), PutRequest{Permit: ownerPermit(iam.PutObject, "k"), Body: bodyOf(b)})
			return err
		},
		"part": func() error {
			_, err := o.PutPart(t.Context(), PutPartRequest{UploadTarget: up, Number: 1, Body: bodyOf(b)})
			return err
		},
		"batch": func() error {
			_, err := o.Batch(t.Context(), ownerAsk("", ""), []BatchOp{{Key: "a", Put: &BatchPut{Value: b}}, {Key: "b", Put: &BatchPut{Value: b}}})
			return err
		},
	} {
		for _, moves := range []int{1, 2, 3, 10, 101} {
			s.mu.Lock()
			s.moves = moves
			s.mu.Unlock()
			require.NoError(t, write(), "%s while shards move %d times", name, moves)
		}
	}
}
