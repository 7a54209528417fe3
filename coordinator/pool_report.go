package coordinator

import (
	"context"
	"math"
	"slices"

	"minikv/coordinator/liveness"
	"minikv/coordinator/meta"
	"minikv/coordinator/redundancy"
	"minikv/internal/storage/layout"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// Redundancy returns the layout and what the store survives, according to the heartbeats. It does
// not wait for other nodes, and the layout is nil unless this coordinator is the leader. self
// describes a single process, which may send no heartbeats.
func (c *Coordinator) Redundancy(ctx context.Context, self *coordpb.KnownNode) (*metapb.Layout, redundancy.Answer) {
	f, err := c.heardFacts(ctx, self)
	if err != nil || f.Layout == nil {
		return nil, redundancy.Answer{}
	}
	return f.Layout, redundancy.Assess(f, c.Counts())
}

func (c *Coordinator) heardFacts(ctx context.Context, self *coordpb.KnownNode) (*redundancy.Facts, error) {
	if err := c.Ready(); err != nil {
		return nil, err
	}
	now := c.cfg.Clock.Now()
	f := &redundancy.Facts{Layout: c.heartbeats.Layout(), Nodes: c.nodes.All(now)}
	if self != nil {
		f.Nodes = []*coordpb.KnownNode{self}
	}
	members, err := c.node.Members()
	if err != nil {
		return nil, err
	}
	for _, m := range members {
		isHeard := func(k *coordpb.KnownNode) bool {
			return k.Info.GetCoordinator() == m.ID && k.SilentMs < liveness.NodeUp.Milliseconds()
		}
		f.Members = append(f.Members, redundancy.Member{ID: m.ID, Voter: m.Voter, Up: m.ID == c.ID() || slices.ContainsFunc(f.Nodes, isHeard)})
	}
	for _, v := range c.volumeStatuses(f.Layout, nil) {
		if v.Health == Up {
			f.Up = append(f.Up, v.Row.Number)
		}
	}
	if f.Record, err = redundancy.Read(ctx, c.glance, f.Layout); err != nil {
		return nil, err
	}
	f.Missing, err = redundancy.ReadMissing(ctx, c.glance, now)
	return f, err
}

// UsableBytes estimates how much more data fits into a pool. All pools share the free space.
func (c *Coordinator) UsableBytes(l *metapb.Layout, pool uint32) uint64 {
	leaderFull, _ := c.space.state()
	onlyVolumeFull := c.cfg.VolumeFull != nil && c.cfg.VolumeFull()
	free := map[uint32]int64{} // has no entry for a volume whose free space is unknown
	for _, v := range c.volumeStatuses(l, nil) {
		number := v.Row.Number
		up := v.Health == Up && v.Row.State != meta.VolumeRemoved
		if d := liveness.DiskOf(v.Last); d.Full || leaderFull || onlyVolumeFull {
			free[number] = 0
		} else if d.Size > 0 && up {
			free[number] = d.Free - d.Reserve
		} else if v.Row.Address == "" { // the volume of a single process shares the coordinator's disk
			if bytes, total, err := c.cfg.Space(); err == nil {
				free[number] = int64(min(bytes-min(bytes, c.space.minFree(total)), math.MaxInt64))
			}
		}
	}
	return layout.Usable(l, pool, func(v uint32) (int64, bool) {
		bytes, known := free[v]
		return bytes, known
	})
}
