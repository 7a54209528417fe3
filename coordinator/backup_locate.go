package coordinator

import (
	"bytes"
	"context"
	"slices"

	"minikv/coordinator/liveness"
	"minikv/coordinator/meta"
	"minikv/coordinator/rebalance"
	"minikv/coordinator/repair"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// newLocator returns the Locator that searches the volumes for the data of a restored store, or nil
// if Config.Care is nil.
func (c *Coordinator) newLocator() *repair.Locator {
	if c.cfg.Care == nil {
		return nil
	}
	return &repair.Locator{Metadata: c, Volumes: c.cfg.Care, Clock: c.cfg.Clock, Log: c.cfg.Log.Named("repair"), Presences: c.presences}
}

// metadataAfterSearch returns the metadata interface for shard moves, repairs and verifications.
// Its calls wait until the search for a restored store's data has ended, because with an outdated
// shard table they would copy data that is already in place.
func (c *Coordinator) metadataAfterSearch() rebalance.Metadata { return afterSearch{c} }

// afterSearch passes calls on to a Coordinator after awaitSearch has returned.
type afterSearch struct{ c *Coordinator }

func (a afterSearch) Read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
	if err := a.c.awaitSearch(ctx); err != nil {
		return nil, err
	}
	return a.c.Read(ctx, q)
}

func (a afterSearch) Propose(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	if err := a.c.awaitSearch(ctx); err != nil {
		return nil, err
	}
	return a.c.Propose(ctx, cmd)
}

func (a afterSearch) ProposeTogether(ctx context.Context, commands ...*metapb.Command) ([]*metapb.Result, error) {
	if err := a.c.awaitSearch(ctx); err != nil {
		return nil, err
	}
	return a.c.ProposeTogether(ctx, commands...)
}

// awaitSearch waits while the leader searches for the data of a restored store.
func (c *Coordinator) awaitSearch(ctx context.Context) error {
	if c.locator == nil {
		return nil
	}
	return c.locator.Wait(ctx)
}

// Search repeats the search for the data of a restored store if its shard table may still be
// outdated, and waits for the search to end.
func (c *Coordinator) Search(ctx context.Context) error {
	l, err := c.layout(ctx)
	if err != nil || c.locator == nil || meta.RestoredAt(l.GetCluster()) == 0 {
		return err
	}
	absent := func(v VolumeStatus) bool { return v.Health != Up && v.Shards > 0 }
	if l.Cluster.Keep || slices.ContainsFunc(c.volumeStatuses(l, nil), absent) {
		c.locator.Request()
	}
	return c.locator.Wait(ctx)
}

// presences tells the locator which volumes are present, according to their heartbeats. complete is
// false while some live nodes may not have reported to this leader yet.
func (c *Coordinator) presences(l *metapb.Layout) (all map[uint32]repair.Presence, complete bool) {
	now := c.cfg.Clock.Now()
	nodes := c.registry.Nodes.All(now)
	all = map[uint32]repair.Presence{}
	for _, row := range l.Volumes {
		silent, heard := c.registry.Volumes.Silent(row.Id, now)
		heardRecently := heard.Last != nil && now.Sub(heard.At) < suspectAfter
		switch {
		case row.State == meta.VolumeRemoved:
			all[row.Number] = repair.Down
		case c.cfg.Moves == nil || heardRecently:
			all[row.Number] = repair.Present
		case slices.ContainsFunc(nodes, func(n *coordpb.KnownNode) bool { return c.hasRetired(n, row) }):
			all[row.Number] = repair.Retired
		case silent >= c.cfg.DownAfter:
			all[row.Number] = repair.Down
		default:
			all[row.Number] = repair.Expected
		}
	}
	return all, c.cfg.Moves == nil || c.registry.Volumes.Age(now) >= heartbeatSettleTime
}

// hasRetired reports whether the volume v was on the node n, which no longer lists its disk. A node
// with several disks also lists the failed and missing ones, until an operator replaces or removes
// them. A cluster node without any blobs proves nothing, because it may be a new node with the same
// name.
func (c *Coordinator) hasRetired(n *coordpb.KnownNode, v *metapb.VolumeRow) bool {
	disks := n.Info.GetDisks()
	alone := c.cfg.FoundWith == 0
	hasBlobsOnNode := func(h liveness.HeardVolume) bool { return h.Node == n.Node && h.Last.Blobs > 0 }
	own := alone || (v.Node == n.Node && slices.ContainsFunc(c.registry.Volumes.All(), hasBlobsOnNode))
	return own && slices.ContainsFunc(disks, func(d *coordpb.NodeDisk) bool { return d.Id != "" }) &&
		!slices.ContainsFunc(disks, func(d *coordpb.NodeDisk) bool { return bytes.Equal(d.Volume, v.Id) })
}
