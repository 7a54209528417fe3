package meta

import (
	"strconv"

	"google.golang.org/protobuf/proto"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// ReplicationMax is the highest replication factor. It is low because each write is sent to all
// replicas.
const ReplicationMax = 7

// setReplication changes the replication factor of a pool. It changes no shard. Quorums depend on
// the members that a shard has (see shard.quorum), and later moves bring the shards to the new
// number one by one.
func (t *txn) setReplication(op *metapb.SetReplication, res *metapb.Result) error {
	old := t.m.pools[op.Pool]
	switch {
	case old == nil:
		return refuse(errs.Invalid, "there is no pool %d", op.Pool)
	case op.Pool != 0:
		return refuse(errs.Invalid, "pool %d is erasure-coded and has no replicas", op.Pool)
	case op.Replication < 1 || op.Replication > ReplicationMax:
		return refuse(errs.Invalid, "a pool has 1 to %d replicas of each blob, not %d", ReplicationMax, op.Replication)
	case old.Replication != op.From:
		return refuse(errs.Conflict, "pool %d has replication %d, not %d", op.Pool, old.Replication, op.From)
	}
	takes := 0
	for _, v := range t.m.volumes {
		if TakesShards(v) {
			takes++
		}
	}
	if takes < int(op.Replication) {
		return refuse(errs.Conflict, "%d volumes are in and take shards; %d replicas need as many", takes, op.Replication)
	}
	row := proto.CloneOf(old)
	row.Replication = op.Replication
	res.Value = &metapb.Result_Pool{Pool: row}
	t.pools = append(t.pools, row)
	if err := t.store(poolKey(row.Pool), row); err != nil {
		return err
	}
	t.raiseLevel(t.clusterForUpdate())
	return t.layoutChanged()
}

// TakesShards reports whether shards may be moved to the volume. Its state must be VolumeIn, and
// its weight must not be 0.
func TakesShards(v *metapb.VolumeRow) bool { return layout.TakesShards(v) }

// setVolumeWeight changes the weight of a volume, which determines its share of the shards.
func (t *txn) setVolumeWeight(op *metapb.SetVolumeWeight, res *metapb.Result) error {
	old := t.m.volumes[op.Number]
	switch {
	case old == nil:
		return refuse(errs.Invalid, "there is no volume %d", op.Number)
	case op.GetWeight() > WeightMax:
		return refuse(errs.Invalid, "a weight is at most %d", uint64(WeightMax))
	}
	row := proto.CloneOf(old)
	row.Weight = op.Weight
	res.Value = &metapb.Result_Volume{Volume: row}
	t.raiseLevel(t.clusterForUpdate())
	return t.storeVolume(row)
}

// describeLowering sets stats.LoweredFrom.
func (v *view) describeLowering(stats *metapb.StatsAnswer) error {
	row := new(metapb.ConfigRow)
	_, err := load(v.s, storeConfigKey(object.LoweredReplicationDocument), row)
	if from, invalid := strconv.ParseUint(string(row.Document), 10, 32); invalid == nil {
		stats.LoweredFrom = uint32(from)
	}
	return err
}
