package volume

import (
	"context"

	"minikv/internal/errs"
	"minikv/internal/object"
)

// Placement describes which shards belong on this volume, according to one linearizable read on the
// leader. A shard belongs here if the volume is a member, is joining, or has left but must still
// keep its data.
type Placement struct {
	Epochs []uint64 // the current epoch of each shard
	Mine   []bool
	// Horizon is the cluster's horizon. Newer blobs are kept, because their write may still be
	// published under a shard table that includes this volume again.
	Horizon uint64
	// Short means that the disk is short of space. Committed blobs are then evicted even if they are
	// newer than the horizon, because their write is already decided.
	Short bool
	// Slots are the slots of erasure-coded pools that belong to other volumes. Pieces of all other
	// slots are kept, including those of unknown pools.
	Slots map[uint32]object.SlotPlace
	// Check asks another volume which of the given blobs it holds. If it is nil, the pieces of live
	// runs are never evicted.
	Check func(ctx context.Context, volume uint32, c object.Check) (object.Checked, error)
	// Members, if not nil, lists the member volumes of each shard. A replica is then kept until Check
	// shows that a majority of them has the blob.
	Members [][]uint32
	// RunStates, if not nil, looks up runs as Runs.RunStates does. Blobs whose run is not alive are
	// then evicted without calling Check.
	RunStates func(ctx context.Context, bases []object.RunBase) (states []object.RunState, horizon uint64, err error)
	// Spans, if not nil, reports whether the holders of a blob are in two zones, or on two nodes, as
	// far as the members of its shard are. A replica is kept until they are.
	Spans func(members, holders []uint32) bool
}

// Evict forgets the blobs below the horizon whose shards do not belong on this volume (invariant 4
// of the package), and returns their number. p must have been read after this volume was opened.
// Evict skips shards for which the volume has seen a later epoch than p has, and shards with
// running prepares.
func (s *Server) Evict(ctx context.Context, p Placement) (int, error) {
	const op = "volume.Evict"
	membersMatch := p.Members == nil || len(p.Members) == len(p.Mine)
	if len(p.Epochs) != len(p.Mine) || !membersMatch {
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
			evictEarly := p.Short && b.State == object.BlobCommitted
			decided := b.Epochs.Cluster < p.Horizon || evictEarly
			shard := b.ID.Shard(uint32(len(p.Mine)))
			switch place, elsewhere := p.Slots[shard]; {
			case !decided: // the write may still be published with this volume
			case elsewhere: // a piece whose slot belongs to another volume
				needCheck = append(needCheck, stray{b, []uint32{place.Member}})
			case b.ID.Coded() || p.Mine[shard]: // it belongs here, or its pool is unknown
			// Members is optional. Without it, nobody is asked, and the shard table alone decides.
			case p.Members != nil:
				needCheck = append(needCheck, stray{b, p.Members[shard]})
			default:
				toEvict[shard] = append(toEvict[shard], b.ID)
			}
		}
		// A stray may be the last copy, so it goes only if its run is dead or its members have it.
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

// stray is a blob whose shard belongs to other volumes, with the numbers of those volumes.
type stray struct {
	object.BlobInfo
	members []uint32
}

// splitDead separates the strays whose run is not alive from the others. No object needs those
// blobs, so the shard's members may have deleted them already.
func splitDead(ctx context.Context, p *Placement, strays []stray) (dead []object.BlobID, living []stray, err error) {
	if p.RunStates == nil || len(strays) == 0 {
		return nil, strays, nil
	}
	bases := make([]object.RunBase, len(strays))
	for i, s := range strays {
		bases[i] = s.ID.Run()
	}
	states, horizon, err := p.RunStates(ctx, bases)
	if err != nil || len(states) != len(bases) || horizon < p.Horizon { // a lower horizon means that the metadata was restored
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

// deepCheckBytes limits the data that another volume must read for one deep check, so that it
// responds within siblingTimeout.
const deepCheckBytes = 16 << 20

// heldElsewhere returns the strays of which a write quorum of their shard has a good copy.
// Any other stray may be the only copy, for example after an older shard table was restored. If a
// shard has only one member, that member must read and verify the data. Members that do not respond
// are added to unresponsive, and are not asked again.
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
	holders := map[object.BlobID][]uint32{}
	for q, blobs := range questions {
		for len(blobs) > 0 && p.Check != nil && !unresponsive[q.member] {
			c := object.Check{Deep: q.deep}
			// A deep check reads the data, so each call is limited in bytes.
			for size := int64(0); len(blobs) > 0 && (!q.deep || size < deepCheckBytes); blobs = blobs[1:] {
				c.IDs = append(c.IDs, blobs[0].ID)
				c.Lengths = append(c.Lengths, uint32(blobs[0].Length))
				size += blobs[0].Length
			}
			call, cancel := context.WithTimeout(ctx, siblingTimeout)
			got, err := p.Check(call, q.member, c)
			cancel()
			if err != nil || len(got.Verdicts) != len(c.IDs) {
				unresponsive[q.member] = true
				break
			}
			for i, verdict := range got.Verdicts {
				if verdict == object.Good {
					holders[c.IDs[i]] = append(holders[c.IDs[i]], q.member)
				}
			}
		}
	}
	for _, s := range strays {
		majority := len(holders[s.ID]) > len(s.members)/2
		if majority && (p.Spans == nil || p.Spans(s.members, holders[s.ID])) {
			held = append(held, s.ID)
		}
	}
	return held
}
