package coordinator

import (
	"cmp"
	"context"
	"slices"

	"minikv/coordinator/liveness"
	"minikv/coordinator/meta"
	"minikv/coordinator/spaceplan"
	"minikv/internal/meta/metaquery"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// capacity returns how many bytes of objects the volumes can hold in the default pool, and the size
// of this coordinator's disk.
func (c *Coordinator) capacity(l *metapb.Layout) (size meta.Space, err error) {
	if _, size.Metadata, err = c.cfg.Space(); err != nil {
		return size, err
	}
	for _, v := range l.Volumes {
		if v.State == meta.VolumeIn {
			size.Volumes += v.Capacity
		}
	}
	size.Volumes = uint64(float64(size.Volumes) / layout.Overhead(layout.Pool(l, l.GetCluster().GetDefaultPool())))
	size.Volumes = cmp.Or(size.Volumes, size.Metadata) // the volume of a single process reports no capacity
	return size, nil
}

// surveyRooms measures the room of all volumes. size is the capacity of the store.
func (c *Coordinator) surveyRooms(ctx context.Context, l *metapb.Layout, size meta.Space) (*spaceplan.Survey, error) {
	store, err := c.writeRoom(ctx, l, spaceplan.EnoughStripeRoom(size))
	if err != nil {
		return nil, err
	}
	return spaceplan.NewSurvey(l, store, c.volumeRooms(l, store, int64(size.Metadata))), nil
}

// writeRoom returns how many more bytes the volumes that limit writes can accept. The result is
// negative while writes are refused for lack of space. Erasure-coded pools with at least enough
// bytes of room are ignored.
func (c *Coordinator) writeRoom(ctx context.Context, l *metapb.Layout, enough int64) (int64, error) {
	if c.cfg.VolumeFull != nil { // the volume of a single process shares the coordinator's disk
		free, total, err := c.cfg.Space()
		return spaceplan.RoomOf(int64(free)-int64(c.space.minFree(total)), c.cfg.VolumeFull()), err
	}
	room := map[uint32]int64{}
	for _, v := range c.volumeStatuses(l, nil) {
		switch d := liveness.DiskOf(v.Last); {
		case v.Health == Down || v.Row.State == meta.VolumeRemoved:
		case c.reportsSpace(v) && (d.Full || d.Size > 0):
			room[v.Row.Number] = spaceplan.RoomOf(d.Free-d.Reserve, d.Full)
		default: // the volume may be restarting, or has not reported to this leader yet
			room[v.Row.Number] = spaceplan.Unlimited
		}
	}
	least := spaceplan.ReplicaRoom(l, room)
	for _, p := range layout.Coded(l) {
		r := spaceplan.StripeRoom(l, p.Pool, room)
		if r >= min(least, enough) {
			continue
		}
		used, err := c.writesToPool(ctx, l, p.Pool)
		if err != nil {
			return 0, err
		}
		if used {
			least = r
		}
	}
	return least, nil
}

// reportsSpace reports whether the last heartbeat of v tells its present space. One from an earlier
// term of this leader does not.
func (c *Coordinator) reportsSpace(v VolumeStatus) bool {
	now := c.cfg.Clock.Now()
	return v.Health == Up && now.Sub(v.Heard) <= c.registry.Volumes.Age(now)
}

// volumeRooms returns the rooms of the volumes that take writes. store and disk are the room and
// the size for a single process with one disk.
func (c *Coordinator) volumeRooms(l *metapb.Layout, store, disk int64) (rooms []spaceplan.Volume) {
	if c.cfg.VolumeRoom != nil {
		return []spaceplan.Volume{spaceplan.NewVolume(0, disk, store, c.cfg.VolumeRoom())}
	}
	for _, v := range c.volumeStatuses(l, nil) {
		d := liveness.DiskOf(v.Last)
		if c.reportsSpace(v) && v.Row.State < meta.VolumeOut && d.Size > 0 {
			rooms = append(rooms, spaceplan.NewVolume(v.Row.Number, d.Size, d.Free-d.Reserve, v.Last.Room))
		}
	}
	return rooms
}

// writesToPool reports whether a pool is the default, or a storage rule sends new objects to it.
func (c *Coordinator) writesToPool(ctx context.Context, l *metapb.Layout, pool uint32) (bool, error) {
	names := func(rules []*metapb.StorageRule) bool {
		return slices.ContainsFunc(rules, func(r *metapb.StorageRule) bool { return r.GetPool() == pool })
	}
	if l.Cluster.DefaultPool == pool || names(l.Cluster.Storage) {
		return true, nil
	}
	for b, err := range metaquery.Buckets(ctx, c.Read, &metapb.ListBucketsQuery{Limit: countKeys}) {
		if err != nil {
			return false, err
		}
		if names(b.Storage) {
			return true, nil
		}
	}
	return false, nil
}

// allVotersFull reports whether writes are refused because the leader's disk is full, and no other
// voter has room to take over.
func (c *Coordinator) allVotersFull(ctx context.Context) bool {
	if !c.space.isShort() {
		return false
	}
	if c.cfg.StatusOf == nil {
		return true
	}
	// After an election, a voter with room may need a moment to follow this leader.
	return c.successor(ctx) == nil && c.registry.Volumes.Age(c.cfg.Clock.Now()) >= suspectAfter
}
