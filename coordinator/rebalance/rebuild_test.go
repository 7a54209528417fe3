package rebalance

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

const rebuildCode = object.Code(2<<4 | 2)

// codedWorld is a world with a 2+2 pool whose group 0 is on the volumes 2 to 5. Volume 6 is spare.
// Volume 2 holds no other group, so its loss causes exactly one move.
type codedWorld struct{ *world }

func newCodedWorld(t *testing.T) codedWorld {
	w := codedWorld{newWorld(t, 1, 1, 7)}
	for _, v := range w.layout().Volumes[1:] {
		w.do(&metapb.Command{Op: &metapb.Command_RegisterVolume{RegisterVolume: &metapb.RegisterVolume{
			Id: v.Id, Node: v.Node, Capacity: v.Capacity, Format: object.VolumeFormatPieces,
		}}})
	}
	members := []uint32{2, 3, 4, 5}
	for range object.Groups - 1 {
		members = append(members, 7, 3, 4, 5)
	}
	w.do(&metapb.Command{Op: &metapb.Command_CreatePool{CreatePool: &metapb.CreatePool{Pool: uint32(rebuildCode), Members: members}}})
	return w
}

// stripe publishes a stripe in group 0, and returns its first piece.
func (w codedWorld) stripe() object.BlobID {
	w.runs++
	base, counter := object.NewRunBase(0, [12]byte{byte(w.runs)}), uint32(0)
	for base.Piece(rebuildCode, counter, 0).Group() != 0 {
		counter++
	}
	x := &metapb.Written{LowestEpoch: 1, Run: &metapb.Run{
		Base: base[:], BlobSize: testBlob, Length: testBlob, Ranges: []*metapb.CounterRange{{First: counter, Count: 1, Pool: uint32(rebuildCode)}},
	}}
	for slot, row := range w.layout().Slots[:4] {
		w.volumes[row.Members[0]].blobs[base.Piece(rebuildCode, counter, slot)] = true
		x.Shards = append(x.Shards, &metapb.ShardWrite{Shard: row.Shard, Epoch: row.Epoch, Confirmations: []*metapb.Confirmation{
			{Volumes: row.Members, Counters: []uint32{counter}},
		}})
	}
	r := w.publish(fmt.Sprint(w.runs), x)
	require.False(w.t, r.Failed, r.Message)
	return base.Piece(rebuildCode, counter, 0)
}

// Fetch is like world.Fetch, but rebuilds a piece that cannot be copied if k of its siblings are
// reachable.
func (w codedWorld) Fetch(ctx context.Context, v uint32, wants []object.Want) ([]object.Fetched, error) {
	got, err := w.world.Fetch(ctx, v, wants)
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range got {
		have := 0
		for slot, n := range wants[i].Siblings {
			if s, err := w.upVolume(n); err == nil && s.blobs[wants[i].ID.Sibling(slot)] {
				have++
			}
		}
		if got[i].Outcome == object.FetchFailed && have >= rebuildCode.Data() {
			w.volumes[v].blobs[wants[i].ID], got[i] = true, object.Fetched{Outcome: object.FetchCopied}
		}
	}
	return got, errs.Wrap("fake", err)
}

// runMover runs a new Mover for five seconds, and returns the row of the first slot.
func (w codedWorld) runMover() *metapb.ShardRow {
	ctx, cancel := context.WithTimeout(w.t.Context(), 5*time.Second)
	defer cancel()
	New(w, w, Config{Up: w.up}).Run(ctx)
	return layout.Shard(w.layout(), rebuildCode.Shard(0, 0))
}

// TestLostSlotIsRebuilt checks that a rebuild needs the lists of k other slots (B8), and gives up
// on a piece only after all volumes that are not out have responded (B9).
func TestLostSlotIsRebuilt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newCodedWorld(t)
		whole, thin, lost := w.stripe(), w.stripe(), w.stripe()
		delete(w.volumes[3].blobs, thin.Sibling(1))
		delete(w.volumes[3].blobs, lost.Sibling(1))
		delete(w.volumes[4].blobs, lost.Sibling(2))
		w.volumes[2].down, w.volumes[4].down, w.volumes[5].down = true, true, true
		w.setState(2, meta.VolumeIn, meta.VolumeOut)
		require.Empty(t, w.runMover().Joining, "one list is too few")

		w.volumes[4].down = false
		require.Equal(t, []uint32{6}, w.runMover().Joining, "the volume that is down may have what is needed")
		require.Empty(t, w.missing())

		w.volumes[5].down = false
		require.Equal(t, []uint32{6}, w.runMover().Members)
		require.Equal(t, map[object.BlobID]bool{whole: true, thin: true}, w.volumes[6].blobs)
		rows := w.missing()
		require.Len(t, rows, 1)
		require.Equal(t, lost[:], rows[0].Blob)
	})
}

// TestDrainedSlotIsCopied checks that a drained slot can move while the rest of its group is down.
// If the group is up, a piece that the slot's member has lost is rebuilt.
func TestDrainedSlotIsCopied(t *testing.T) {
	for _, alone := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			w := newCodedWorld(t)
			id := w.stripe()
			w.volumes[3].down, w.volumes[4].down, w.volumes[5].down = alone, alone, alone
			if !alone {
				delete(w.volumes[2].blobs, id)
			}
			w.setState(2, meta.VolumeIn, meta.VolumeDraining)
			require.Equal(t, []uint32{6}, w.runMover().Members)
			require.True(t, w.volumes[6].blobs[id])
		})
	}
}
