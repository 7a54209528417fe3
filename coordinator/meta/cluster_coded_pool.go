package meta

import (
	"cmp"
	"slices"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// createPool adds an erasure-coded pool. If the pool exists already, the command can only make it
// the default pool.
func (t *txn) createPool(op *metapb.CreatePool, res *metapb.Result) error {
	row := t.m.pools[op.Pool]
	switch {
	case row == nil && len(t.m.pools) > object.CodedPoolsMax:
		return refuse(errs.LimitExceeded, "a store has at most %d erasure-coded pools", object.CodedPoolsMax)
	case row == nil:
		var err error
		if row, err = t.storePool(op, t.m.pools[0].GetBlobSize(), t.m.volumes); err != nil {
			return err
		}
	case op.Pool == 0 || !op.MakeDefault:
		return refuse(errs.Conflict, "the pool %v exists already", object.Code(op.Pool))
	}
	if op.MakeDefault {
		if err := t.setDefaultPool(op.Pool); err != nil {
			return err
		}
	}
	res.Value = &metapb.Result_Pool{Pool: row}
	t.raiseLevel(t.clusterForUpdate())
	return t.layoutChanged()
}

// storePool writes the rows of a new pool and its slots.
func (t *txn) storePool(op *metapb.CreatePool, blobSize uint32, volumes map[uint32]*metapb.VolumeRow) (*metapb.PoolRow, error) {
	code, ok := object.CodeOf(op.Pool)
	if !ok || len(op.Members) != object.Groups*code.Pieces() {
		return nil, refuse(errs.Invalid, "pool %d with %d slots is no erasure-coded pool", op.Pool, len(op.Members))
	}
	dropped := t.m.shards[op.Pool]
	for i, v := range op.Members {
		group, slot := i/code.Pieces(), i%code.Pieces()
		if slices.Contains(op.Members[i-slot:i], v) {
			return nil, refuse(errs.Invalid, "volume %d has two slots of group %d", v, group)
		}
		if !TakesSlots(volumes[v]) {
			return nil, refuse(errs.Conflict, "volume %d does not accept slots", v)
		}
		// Volumes may have seen epochs of this slot that the metadata lost in a restore from a backup.
		// The cluster's epoch is higher than those, so the slot starts there.
		row := &metapb.ShardRow{Shard: code.Shard(uint32(group), slot), Epoch: t.clusterForUpdate().Epoch, Members: []uint32{v}}
		if i < len(dropped) {
			row.Epoch = max(row.Epoch, dropped[i].epoch+1)
		}
		if err := t.store(shardKey(op.Pool, row.Shard), row); err != nil {
			return nil, err
		}
	}
	row := &metapb.PoolRow{Pool: op.Pool, Shards: object.Groups, Replication: 1, BlobSize: blobSize}
	t.layout = true
	return row, t.store(poolKey(op.Pool), row)
}

// TakesSlots reports whether slots of erasure-coded pools may be placed on the volume. That
// requires a volume format that older releases refuse to open, because they would delete the
// pieces.
func TakesSlots(v *metapb.VolumeRow) bool {
	return v != nil && TakesShards(v) && v.Format >= object.VolumeFormatPieces
}

// dropPool removes an erasure-coded pool that has no stripes. Writes to the pool that are still in
// flight are refused, and garbage collection deletes their pieces.
func (t *txn) dropPool(op *metapb.DropPool) error {
	code, ok := object.CodeOf(op.Pool)
	if !ok || t.m.pools[op.Pool] == nil {
		return refuse(errs.Invalid, "there is no erasure-coded pool %d", op.Pool)
	}
	if n := StatsOfPool(&t.m.stats, op.Pool).GetStripes(); n > 0 {
		return refuse(errs.Conflict, "the pool %v still holds %d blobs", code, n)
	}
	for _, s := range t.m.shards[op.Pool] {
		if err := t.store(shardKey(op.Pool, s.number), &metapb.ShardRow{Shard: s.number, Epoch: s.epoch + 1}); err != nil {
			return err
		}
	}
	t.remove(poolKey(op.Pool))
	if c := t.clusterForUpdate(); c.DefaultPool == op.Pool {
		c.DefaultPool = 0
	}
	t.layout = true
	// Rules that name the pool no longer apply.
	if err := t.outdateConversion(""); err != nil {
		return err
	}
	return t.layoutChanged()
}

// group returns all slots of the group that the slot with the given shard number belongs to. The
// slot must exist.
func (m *Machine) group(number uint32) []*shard {
	code, group, _ := object.SplitShard(number)
	return m.shards[uint32(code)][int(group)*code.Pieces():][:code.Pieces()]
}

// shard returns the shard of any pool with the given number, or nil. The slots of a dropped pool
// still exist, but have no members.
func (m *Machine) shard(number uint32) *shard {
	all, i := m.shards[layout.PoolOf(number)], shardIndex(number)
	if i >= len(all) || all[i].number != number {
		return nil
	}
	return all[i]
}

// shardIndex returns the position of a shard among the shards of its pool.
func shardIndex(number uint32) int {
	if !layout.IsSlot(number) {
		return int(number)
	}
	code, group, slot := object.SplitShard(number)
	return int(group)*code.Pieces() + slot
}

// shardOf returns the shard that stores a blob or piece, or nil if its pool does not exist.
func (m *Machine) shardOf(id object.BlobID) *shard {
	pool := m.pools[uint32(id.Pool())]
	if pool == nil {
		return nil
	}
	return m.shard(id.Shard(pool.Shards))
}

// checkSlotJoin refuses a move of a slot that would put the pieces of a stripe too close together
// (I23). No volume may get two slots of a group, and a move between zones must satisfy ZoneTakes.
func (t *txn) checkSlotJoin(op *metapb.JoinShard) error {
	if len(op.Joining) != 1 || len(op.Leaving) != 1 {
		return refuse(errs.Invalid, "a slot moves from one volume to one other")
	}
	from, to := t.m.volumes[op.Leaving[0]], t.m.volumes[op.Joining[0]]
	if to.Format < object.VolumeFormatPieces {
		return refuse(errs.Conflict, "volume %d does not accept slots", to.Number)
	}
	source, target := 0, 0
	for _, s := range t.m.group(op.Shard) {
		if s.find(to.Number) != 0 {
			return refuse(errs.Conflict, "volume %d has another slot of the group of shard %d", to.Number, op.Shard)
		}
		if layout.SameZone(t.m.volumes[s.volumes[0]], from) {
			source++
		}
		if slices.ContainsFunc(s.volumes, func(v uint32) bool { return layout.SameZone(t.m.volumes[v], to) }) {
			target++
		}
	}
	code := object.Code(layout.PoolOf(op.Shard))
	if !layout.SameZone(from, to) && from.State != VolumeRemoved && !ZoneTakes(code, source, target) {
		return refuse(errs.Conflict, "the zone of volume %d has %d slots of the group of shard %d already", to.Number, target, op.Shard)
	}
	return nil
}

// ZoneTakes reports whether a slot may move from a zone that has source slots of its group to a
// zone that has target of them. Afterward, the group must survive the loss of the target zone, or
// be spread more evenly than before. Only the slots of a volume that an operator has removed are
// exempt from this rule.
func ZoneTakes(code object.Code, source, target int) bool {
	return target < code.Parity() || target+1 < source
}

// checkSlotsRemovable refuses to remove a volume that has slots of an erasure-coded pool. With
// force, it refuses only if one of the volume's groups would have fewer than k slots on other
// volumes that are neither out nor removed.
func (t *txn) checkSlotsRemovable(code object.Code, number uint32, force bool) error {
	holds, short := 0, 0
	for group := range slices.Chunk(t.m.shards[uint32(code)], code.Pieces()) {
		has, others := false, 0
		for _, s := range group {
			has = has || s.find(number) != 0
			if v := s.volumes[0]; v != number && t.m.volumes[v].GetState() < VolumeOut {
				others++
			}
		}
		if has {
			holds++
			if others < code.Data() {
				short++
			}
		}
	}
	switch {
	case holds > 0 && !force:
		return refuse(errs.Conflict, "volume %d still has %d slots of the pool %v: drain it first, or force it", number, holds, code)
	case short > 0:
		return refuse(errs.Conflict, "without volume %d, %d groups of the pool %v would have fewer than %d pieces", number, short, code, code.Data())
	}
	return nil
}

// stripeChange is what a command adds to the statistics of a pool.
type stripeChange struct {
	pool           uint32
	stripes, bytes int64
}

// countStripes updates the pool statistics for a run whose row is written (by = 1) or removed (by =
// -1).
func (t *txn) countStripes(run *metapb.Run, by int64) {
	if !Coded(run) {
		return
	}
	blob, left := object.StoredRun(run)
	for _, g := range run.Ranges {
		n := min(left, uint64(g.Count)*uint64(blob))
		left -= n
		if g.Pool != 0 {
			t.stripes = append(t.stripes, stripeChange{g.Pool, by * int64(g.Count), by * int64(n)})
		}
	}
}

// Coded reports whether any blob of a run is erasure-coded.
func Coded(run *metapb.Run) bool {
	return slices.ContainsFunc(run.GetRanges(), func(g *metapb.CounterRange) bool { return g.Pool != 0 })
}

func (m *Machine) absorbStripes(changes []stripeChange) {
	for _, c := range changes {
		pools := m.stats.Pools
		i, found := slices.BinarySearchFunc(pools, c.pool, func(p *metapb.PoolStats, n uint32) int { return cmp.Compare(p.Pool, n) })
		if !found {
			pools = slices.Insert(pools, i, &metapb.PoolStats{Pool: c.pool})
		}
		p := pools[i]
		if p.Stripes, p.Bytes = uint64(int64(p.Stripes)+c.stripes), uint64(int64(p.Bytes)+c.bytes); p.Stripes == 0 {
			pools = slices.Delete(pools, i, i+1)
		}
		m.stats.Pools, m.statsDirty = pools, true
	}
}

// StatsOfPool returns the statistics of an erasure-coded pool, or nil if the pool holds no data.
func StatsOfPool(s *metapb.StatsAnswer, pool uint32) *metapb.PoolStats {
	for _, p := range s.GetPools() {
		if p.Pool == pool {
			return p
		}
	}
	return nil
}
