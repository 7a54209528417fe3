package volume

import (
	"context"
	"maps"

	"minikv/internal/errs"
	"minikv/internal/object"
)

// Placement says which shards belong on this volume, by one linearizable answer of the leader: as
// members, joining, or left and still kept.
type Placement struct {
	Epochs []uint64 // of each shard
	Mine   []bool
	// Horizon is the cluster's: younger blobs stay, for a write that they confirm may be decided yet,
	// by a row that this volume is in again.
	Horizon uint64
	// Short means that the disk is short of space. Then younger blobs go too if they are committed:
	// their write is decided.
	Short bool
	// Slots are the slots of erasure-coded pools that belong to other volumes. Pieces of all other
	// slots stay, also those of unknown pools.
	Slots map[uint32]object.SlotPlace
	// Check asks another volume what it has. Without it, all pieces stay.
	Check func(ctx context.Context, volume uint32, c object.Check) (object.Checked, error)
}

// Evict forgets the blobs of below the horizon of shards that are not this volume's (invariant 4)
// and returns how many. The answer must be of after this volume was opened. Shards that it has
// heard later epochs of, or that are being written to, are left for another time.
func (s *Server) Evict(ctx context.Context, p Placement) (int, error) {
	const op = "volume.Evict"
	if len(p.Epochs) != len(p.Mine) {
		return 0, errs.E(op, errs.Invalid, "%d epochs of %d shards", len(p.Epochs), len(p.Mine))
	}
	fences, err := s.fences.size(uint32(len(p.Mine)))
	if err != nil {
		return 0, errs.Wrap(op, err)
	}
	p.Slots = maps.Clone(p.Slots)
	evicted := 0
	var after object.BlobID
	for {
		page, err := s.List(after, pageBlobs)
		if err != nil {
			return evicted, errs.Wrap(op, err)
		}
		strays, pieces := map[uint32][]object.BlobID{}, map[uint32][]object.BlobInfo{}
		for _, b := range page {
			decided := b.Epochs.Cluster < p.Horizon || p.Short && b.State == object.BlobCommitted
			shard := b.ID.Shard(uint32(len(p.Mine)))
			switch place, elsewhere := p.Slots[shard]; {
			case !decided:
			case !b.ID.Coded() && !p.Mine[shard]:
				strays[shard] = append(strays[shard], b.ID)
			case elsewhere && p.Check != nil:
				pieces[place.Member] = append(pieces[place.Member], b)
			}
		}
		for member, some := range pieces {
			for _, b := range heldElsewhere(ctx, &p, member, some) {
				shard := b.ID.Shard(uint32(len(p.Mine)))
				strays[shard] = append(strays[shard], b.ID)
			}
		}
		for shard, ids := range strays {
			epoch := p.Slots[shard].Epoch
			if int(shard) < len(p.Epochs) {
				epoch = p.Epochs[shard]
			}
			_, err := s.fences.at(fences, shard).still(epoch, func() error {
				n, err := s.Store.Evict(ctx, ids...)
				evicted += n
				return err
			})
			if err != nil {
				return evicted, errs.Wrap(op, err)
			}
		}
		if len(page) < pageBlobs {
			return evicted, ctx.Err()
		}
		after = page[len(page)-1].ID
	}
}
