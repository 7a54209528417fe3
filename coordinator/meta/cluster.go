package meta

import (
	"bytes"
	"encoding/binary"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// Limits of a cluster's layout, and the number of its first epoch.
const (
	shardsMax  = 1 << 16
	volumesMax = 1 << 12
	epochFirst = 1
)

// createCluster stores the cluster's row and its first pools, volumes and shards.
func (t *txn) createCluster(op *metapb.CreateCluster, res *metapb.Result) error {
	if c := t.m.cluster; c != nil {
		if !bytes.Equal(c.Id, op.Id) {
			return refuse(errs.Conflict, "there is a cluster already")
		}
		// A repeated command succeeds without changing anything.
		res.Value = &metapb.Result_Cluster{Cluster: c}
		return nil
	}
	if err := checkLayout(op); err != nil {
		return err
	}
	c := &metapb.ClusterRow{
		Id: op.Id, CreatedMs: t.c.TimeMs, Level: t.c.Level, Epoch: epochFirst, Fsync: op.Fsync, HorizonIndex: t.index,
		LayoutIndex: t.index, KeepS: op.KeepS,
	}
	if recordsCreatedLevel.at(c.Level) {
		c.CreatedLevel = c.Level
	}
	if op.CodedPool.GetMakeDefault() {
		c.DefaultPool = op.CodedPool.Pool
	}
	t.startClock(c)
	// Volumes that register later get numbers above those of the first ones.
	for _, v := range op.Volumes {
		c.LastVolume = max(c.LastVolume, v.Number)
	}
	if err := t.setCluster(c); err != nil {
		return err
	}
	if err := t.store(poolKey(op.Pool.Pool), op.Pool); err != nil {
		return err
	}
	for _, v := range op.Volumes {
		if err := t.store(volumeKey(v.Number), v); err != nil {
			return err
		}
	}
	for _, s := range op.Shards {
		if err := t.store(shardKey(op.Pool.Pool, s.Shard), s); err != nil {
			return err
		}
	}
	if op.CodedPool != nil {
		volumes := map[uint32]*metapb.VolumeRow{}
		for _, v := range op.Volumes {
			volumes[v.Number] = v
		}
		if _, err := t.storePool(op.CodedPool, op.Pool.BlobSize, volumes); err != nil {
			return err
		}
	}
	t.layout = true
	res.Value = &metapb.Result_Cluster{Cluster: c}
	return nil
}

func checkLayout(op *metapb.CreateCluster) error {
	p := op.Pool
	validReplication := p.GetReplication() > 0 && p.GetReplication() <= replicasMax
	switch {
	case len(op.Id) != idLen:
		return refuse(errs.Invalid, "a cluster id has %d bytes", idLen)
	case p == nil || p.Pool > 255 || p.BlobSize == 0 || !validReplication:
		return refuse(errs.Invalid, "the pool is incomplete")
	case p.Shards == 0 || p.Shards > shardsMax || len(op.Shards) != int(p.Shards):
		return refuse(errs.Invalid, "the pool has %d shards, %d are given", p.Shards, len(op.Shards))
	case len(op.Volumes) == 0 || len(op.Volumes) > volumesMax:
		return refuse(errs.Invalid, "%d volumes", len(op.Volumes))
	}
	for i, s := range op.Shards {
		if int(s.Shard) != i || len(s.Members)+len(s.Joining) > replicasMax {
			return refuse(errs.Invalid, "shard %d is out of order or has too many replicas", s.Shard)
		}
	}
	return nil
}

func (t *txn) setCluster(c *metapb.ClusterRow) error {
	t.cluster = c
	return t.store(clusterKey, c)
}

// tickEpoch increments the cluster's epoch, advances the horizon and the trusted time, and ends
// idle sessions. A late duplicate of the command does nothing.
func (t *txn) tickEpoch(op *metapb.TickEpoch, res *metapb.Result) error {
	old := t.m.cluster
	res.Value = &metapb.Result_Cluster{Cluster: old}
	if op.From != old.Epoch {
		return nil
	}
	c := t.clusterForUpdate()
	c.Epoch++
	if c.Epoch > op.HorizonLag && c.Epoch-op.HorizonLag > c.Horizon {
		c.Horizon, c.HorizonIndex = c.Epoch-op.HorizonLag, t.index
	}
	t.tickClock(c, op)
	res.Value = &metapb.Result_Cluster{Cluster: c}
	if err := t.setCluster(c); err != nil {
		return err
	}
	return t.endIdleSessions(c.Epoch)
}

// loadLayout reads the rows of all pools, shards and volumes into the machine's cache.
func (m *Machine) loadLayout(r kv.Reader) error {
	pools := make(map[uint32]*metapb.PoolRow)
	err := scanTable(r, []byte{tablePools}, func(_, v []byte) (bool, error) {
		p := new(metapb.PoolRow)
		err := decodeRow(v, p)
		pools[p.Pool] = p
		return true, err
	})
	if err != nil {
		return err
	}
	shards := make(map[uint32][]*shard)
	err = scanTable(r, []byte{tableShards}, func(k, v []byte) (bool, error) {
		row := new(metapb.ShardRow)
		if err := decodeRow(v, row); err != nil {
			return false, err
		}
		pool := binary.BigEndian.Uint32(k[1:])
		shards[pool] = append(shards[pool], newShard(row))
		return true, nil
	})
	if err != nil {
		return err
	}
	volumes := make(map[uint32]*metapb.VolumeRow)
	err = scanTable(r, []byte{tableVolumes}, func(_, v []byte) (bool, error) {
		row := new(metapb.VolumeRow)
		err := decodeRow(v, row)
		volumes[row.Number] = row
		return true, err
	})
	m.pools = pools
	m.shards = shards
	m.volumes = volumes
	return err
}
