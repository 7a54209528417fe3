package coordinator

import (
	"bytes"
	"context"
	"slices"

	"minikv/coordinator/meta"
	"minikv/coordinator/rebalance"
	"minikv/coordinator/register"
	"minikv/coordinator/repair"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// newLocator makes the search for the data of a restored store; nil without volumes to ask.
func (c *Coordinator) newLocator() *repair.Locator {
	if c.cfg.Care == nil {
		return nil
	}
	return &repair.Locator{Metadata: c, Volumes: c.cfg.Care, Clock: c.cfg.Clock, Log: c.cfg.Log.Named("repair"), Presences: c.presences}
}

// metadataAfterSearch is the metadata for moves, repairs and verifications. Its calls wait for the
// search: by an outdated shard table, they would copy data that is already where it belongs.
func (c *Coordinator) metadataAfterSearch() rebalance.Metadata { return afterSearch{c} }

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

// Search looks for the data of a restored store again, if its shard table may still be outdated,
// and waits for the result.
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

// presences says what this leader has heard of each volume, for the locator.
func (c *Coordinator) presences(l *metapb.Layout) (all map[uint32]repair.Presence, complete bool) {
	now := c.cfg.Clock.Now()
	nodes := c.registry.Nodes.All(now)
	all = map[uint32]repair.Presence{}
	for _, row := range l.Volumes {
		silent, heard := c.registry.Volumes.Silent(row.Id, now)
		switch {
		case row.State == meta.VolumeRemoved:
			all[row.Number] = repair.Down
		case c.cfg.Moves == nil || heard.Last != nil && now.Sub(heard.At) < suspectAfter:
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

// hasRetired reports whether a volume was on a node that no longer lists its disk. A node with
// several disks lists also the failed and missing ones, until an operator replaces or removes them.
// A node of a cluster that holds no blobs may be a new one under the same name, and proves nothing.
func (c *Coordinator) hasRetired(n *coordpb.KnownNode, v *metapb.VolumeRow) bool {
	disks := n.Info.GetDisks()
	alone := c.cfg.FoundWith == 0
	own := alone || v.Node == n.Node && slices.ContainsFunc(c.registry.Volumes.All(), func(h register.HeardVolume) bool {
		return h.Node == n.Node && h.Last.Blobs > 0
	})
	return own && slices.ContainsFunc(disks, func(d *coordpb.NodeDisk) bool { return d.Id != "" }) &&
		!slices.ContainsFunc(disks, func(d *coordpb.NodeDisk) bool { return bytes.Equal(d.Volume, v.Id) })
}
