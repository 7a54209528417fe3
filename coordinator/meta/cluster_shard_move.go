package meta

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"minikv/internal/errs"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// A shard moves from its leaving volumes to its joining volumes. A move without leaving volumes
// adds replicas, and one without joining volumes removes replicas. Its steps are:
//
//   - Join increments the shard's epoch. A write now needs a majority of both the current and the
//     future members.
//   - Flip increments the epoch, and makes the future members the current ones. It is refused while
//     one of them lacks a blob.
//   - Release lets the volumes that have left delete their blobs, once the horizon has passed the
//     flip and no member lacks a blob. An early release, for a volume that is short of space, does
//     not wait for the horizon.
//   - Cancel takes the place of the flip, and increments the epoch. It is safe because a quorum of
//     the current members has confirmed every write.

// shardAt returns a copy of a shard's row. It refuses with errs.Conflict if the shard is no longer
// at the epoch that the caller saw.
func (t *txn) shardAt(number uint32, epoch uint64) (*metapb.ShardRow, error) {
	s := t.m.shard(number)
	if s == nil || t.m.pools[layout.PoolOf(number)] == nil {
		return nil, refuse(errs.Invalid, "there is no shard %d", number)
	}
	row := s.row
	if row.Epoch != epoch {
		return nil, refuse(errs.Conflict, "shard %d is at epoch %d, not %d", number, row.Epoch, epoch)
	}
	return proto.CloneOf(row), nil
}

func (t *txn) storeShard(row *metapb.ShardRow, res *metapb.Result) error {
	res.Value = &metapb.Result_Shard{Shard: row}
	t.shards = append(t.shards, row)
	if err := t.store(shardKey(layout.PoolOf(row.Shard), row.Shard), row); err != nil {
		return err
	}
	return t.layoutChanged()
}

func (t *txn) joinShard(op *metapb.JoinShard, res *metapb.Result) error {
	row, err := t.shardAt(op.Shard, op.Epoch)
	if err != nil {
		return err
	}
	if Moving(row) {
		return refuse(errs.Conflict, "shard %d is moving already", op.Shard)
	}
	if err := t.checkJoin(row, op); err != nil {
		return err
	}
	kept := slices.DeleteFunc(row.Leaving, func(v uint32) bool { return slices.Contains(op.Joining, v) })
	row.Joining, row.Leaving = op.Joining, append(kept, op.Leaving...)
	row.Epoch++
	return t.storeShard(row, res)
}

// checkJoin validates the start of a shard move. Joining volumes must be in the state VolumeIn, and
// leaving volumes must be members. The resulting number of members must not be further from the
// pool's replication factor than the current one; see Towards.
func (t *txn) checkJoin(row *metapb.ShardRow, op *metapb.JoinShard) error {
	if len(op.Joining)+len(op.Leaving) == 0 || len(row.Members)+len(op.Joining)+len(row.Leaving)+len(op.Leaving) > replicasMax {
		return refuse(errs.Invalid, "%d volumes can't join shard %d", len(op.Joining), op.Shard)
	}
	for i, v := range op.Joining {
		if slices.Contains(op.Joining[:i], v) || slices.Contains(row.Members, v) {
			return refuse(errs.Invalid, "volume %d has shard %d already", v, op.Shard)
		}
		if r := t.m.volumes[v]; r == nil || r.State != VolumeIn {
			return refuse(errs.Conflict, "volume %d is not in", v)
		}
	}
	for i, v := range op.Leaving {
		if slices.Contains(op.Leaving[:i], v) || !slices.Contains(row.Members, v) {
			return refuse(errs.Invalid, "volume %d can't leave shard %d", v, op.Shard)
		}
	}
	if layout.IsSlot(op.Shard) {
		return t.checkSlotJoin(op)
	}
	after := len(row.Members) - len(op.Leaving) + len(op.Joining)
	if want := t.m.pools[layout.PoolOf(op.Shard)].Replication; !Towards(len(row.Members), after, want) {
		return refuse(errs.Conflict, "shard %d would have %d members instead of %d; the pool is to have %d", op.Shard, after, len(row.Members), want)
	}
	return nil
}

// flipShard ends the move of a shard. The caller must first have copied the members' blobs to the
// joining volumes. Writes since the join that did not reach a future member have missing rows,
// which make flipShard refuse.
//
// A slot flips despite missing rows. They name pieces that cannot be rebuilt, which must not keep
// the slot's other stripes from being protected again. The release still waits for those rows.
func (t *txn) flipShard(op *metapb.FlipShard, res *metapb.Result) error {
	row, err := t.shardAt(op.Shard, op.Epoch)
	if err != nil {
		return err
	}
	if !Moving(row) {
		return refuse(errs.Conflict, "shard %d is not moving", op.Shard)
	}
	next := Next(row)
	if want := t.m.pools[layout.PoolOf(op.Shard)].Replication; !Towards(len(row.Members), len(next), want) {
		return refuse(errs.Conflict, "shard %d would have %d members instead of %d; now the pool is to have %d", op.Shard, len(next), len(row.Members), want)
	}
	if !layout.IsSlot(op.Shard) {
		if err := t.checkNoneMissing(op.Shard, next); err != nil {
			return err
		}
	}
	slices.Sort(next)
	row.Members, row.Joining = next, nil
	row.Epoch++
	row.FlippedEpoch = t.m.cluster.Epoch
	return t.storeShard(row, res)
}

func (t *txn) cancelJoin(op *metapb.CancelJoin, res *metapb.Result) error {
	row, err := t.shardAt(op.Shard, op.Epoch)
	if err != nil {
		return err
	}
	if !Moving(row) {
		return refuse(errs.Conflict, "shard %d is not moving", op.Shard)
	}
	row.Joining = nil
	row.Leaving = slices.DeleteFunc(row.Leaving, func(v uint32) bool { return slices.Contains(row.Members, v) })
	row.Epoch++
	return t.storeShard(row, res)
}

// releaseShard removes volumes that left at an earlier flip from the shard's row, so that they may
// delete their blobs. The shard's epoch does not change, because writers have not used those
// volumes since the flip.
func (t *txn) releaseShard(op *metapb.ReleaseShard, res *metapb.Result) error {
	row, err := t.shardAt(op.Shard, op.Epoch)
	if err != nil {
		return err
	}
	gone := len(op.Volumes) > 0
	for _, v := range op.Volumes {
		if !slices.Contains(row.Leaving, v) || slices.Contains(row.Members, v) {
			return refuse(errs.Conflict, "volume %d is not one that left shard %d", v, op.Shard)
		}
		r := t.m.volumes[v]
		gone = gone && (r == nil || r.State == VolumeRemoved)
	}
	if !gone {
		if t.m.cluster.Horizon <= row.FlippedEpoch && !op.Early {
			return refuse(errs.Unavailable, "the horizon is %d and must pass %d", t.m.cluster.Horizon, row.FlippedEpoch)
		}
		if err := t.checkNoneMissing(op.Shard, row.Members); err != nil {
			return err
		}
	}
	row.Leaving = slices.DeleteFunc(row.Leaving, func(v uint32) bool { return slices.Contains(op.Volumes, v) })
	return t.storeShard(row, res)
}
