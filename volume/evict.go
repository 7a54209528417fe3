package volume

import (
	"context"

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
	// Members, if set, are the members of each shard. A replica then stays until Check shows that a
	// majority of them has the blob.
	Members [][]uint32
	// RunStates, if set, is that of Runs. Blobs that are not alive then go without Check.
	RunStates func(ctx context.Context, bases []object.RunBase) (states []object.RunState, horizon uint64, err error)
}

// Evict forgets the blobs of below the horizon of shards that are not this volume's (invariant 4)
// and returns how many. The answer must be of after this volume was opened. Shards that it has
// heard later epochs of, or that are being written to, are left for another time.
func (s *Server) Evict(ctx context.Context, p Placement) (int, error) {
	const op = "volume.Evict"
	if len(p.Epochs) != len(p.Mine) || p.Members != nil && len(p.Members) != len(p.Mine) {
		return 0, errs.E(op, errs.Invalid, "%d epochs of %d shards", len(p.Epochs), len(p.Mine))
	}
	fences, err := s.fences.setShardCount(uint32(len(p.Mine)))
	if err != nil {
		return 0, errs.Wrap(op, err)
	}
	unresponsive := map[uint32]bool{}
	evicted := 0
	var after object.BlobID
	for {
		page, err := s.List(after, pageBlobs)
		if err != nil {
			return evicted, errs.Wrap(op, err)
		}
		toEvict := map[uint32][]object.BlobID{}
		var needCheck []stray
		for _, b := range page {
			decided := b.Epochs.Cluster < p.Horizon || p.Short && b.State == object.BlobCommitted
			shard := b.ID.Shard(uint32(len(p.Mine)))
			switch place, elsewhere := p.Slots[shard]; {
			case !decided:
			case elsewhere:
				needCheck = append(needCheck, stray{b, []uint32{place.Member}})
			case b.ID.Coded() || p.Mine[shard]:
			case p.Members != nil:
				needCheck = append(needCheck, stray{b, p.Members[shard]})
			default:
				toEvict[shard] = append(toEvict[shard], b.ID)
			}
		}
		dead, living, err := splitDead(ctx, &p, needCheck)
		if err != nil {
			return evicted, errs.Wrap(op, err)
		}
		for _, id := range append(dead, heldElsewhere(ctx, &p, living, unresponsive)...) {
			shard := id.Shard(uint32(len(p.Mine)))
			toEvict[shard] = append(toEvict[shard], id)
		}
		for shard, ids := range toEvict {
			epoch := p.Slots[shard].Epoch
			if int(shard) < len(p.Epochs) {
				epoch = p.Epochs[shard]
			}
			_, err := s.fences.at(fences, shard).runIfIdle(epoch, func() error {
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

// stray is a blob of a shard that has other members.
type stray struct {
	object.BlobInfo
	members []uint32
}

// splitDead separates the strays that no object needs, and that the members therefore lack.
func splitDead(ctx context.Context, p *Placement, strays []stray) (dead []object.BlobID, living []stray, err error) {
	if p.RunStates == nil || len(strays) == 0 {
		return nil, strays, nil
	}
	bases := make([]object.RunBase, len(strays))
	for i, s := range strays {
		bases[i] = s.ID.Run()
	}
	states, horizon, err := p.RunStates(ctx, bases)
	if err != nil || len(states) != len(bases) || horizon < p.Horizon { // a restore resets the horizon
		return nil, nil, err
	}
	for i, s := range strays {
		if states[i].Of(s.ID) == object.RunAlive {
			living = append(living, s)
		} else {
			dead = append(dead, s.ID)
		}
	}
	return dead, living, nil
}

// deepCheckBytes bounds what a member reads for one question, so that it answers within
// siblingTimeout.
const deepCheckBytes = 16 << 20

// heldElsewhere returns the strays that a majority of their members has good. Any other may be the
// only copy, for example after the restore of an older layout. A sole member must read and verify
// its bytes. Members that do not answer are added to silent, and are not asked again.
func heldElsewhere(ctx context.Context, p *Placement, strays []stray, unresponsive map[uint32]bool) (held []object.BlobID) {
	type question struct {
		member uint32
		deep   bool
	}
	questions := map[question][]object.BlobInfo{}
	for _, s := range strays {
		for _, member := range s.members {
			q := question{member, len(s.members) == 1}
			questions[q] = append(questions[q], s.BlobInfo)
		}
	}
	good := map[object.BlobID]int{}
	for q, blobs := range questions {
		for len(blobs) > 0 && p.Check != nil && !unresponsive[q.member] {
			c := object.Check{Deep: q.deep}
			for size := int64(0); len(blobs) > 0 && (!q.deep || size < deepCheckBytes); blobs = blobs[1:] {
				c.IDs, c.Lengths, size = append(c.IDs, blobs[0].ID), append(c.Lengths, uint32(blobs[0].Length)), size+blobs[0].Length
			}
			call, cancel := context.WithTimeout(ctx, siblingTimeout)
			got, err := p.Check(call, q.member, c)
			cancel()
			if unresponsive[q.member] = err != nil || len(got.Verdicts) != len(c.IDs); unresponsive[q.member] {
				break
			}
			for i, verdict := range got.Verdicts {
				if verdict == object.Good {
					good[c.IDs[i]]++
				}
			}
		}
	}
	for _, s := range strays {
		if good[s.ID] > len(s.members)/2 {
			held = append(held, s.ID)
		}
	}
	return held
}
