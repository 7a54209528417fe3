package coordinator

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"minikv/proto/metapb"
)

// layout reads the current layout. The caller must not modify the rows of its shards and slots.
//
// Several duties read it every second, and decoding those rows would be most of the work of an idle
// server. Without other coordinators, the last answer is current until another entry is applied.
func (c *Coordinator) layout(ctx context.Context) (*metapb.Layout, error) {
	alone := c.cfg.Raft.Transport == nil
	if last := c.lastLayout.Load(); alone && c.isCurrent(last) && c.Ready() == nil {
		return copyLayout(last.GetLayout()), nil
	}
	a, err := c.Read(ctx, &metapb.Query{Q: &metapb.Query_Layout{Layout: &metapb.LayoutQuery{}}})
	if err != nil || !alone {
		return a.GetLayout(), err
	}
	c.lastLayout.Store(a)
	return copyLayout(a.GetLayout()), nil
}

// isCurrent reports whether an answer, which may be nil, is from this coordinator's newest state.
func (c *Coordinator) isCurrent(a *metapb.Answer) bool {
	return a != nil && a.Index == c.node.Applied() && c.ctx.Err() == nil
}

// copyLayout returns a copy of l that shares only the rows of the shards and slots with it.
func copyLayout(l *metapb.Layout) *metapb.Layout {
	c := proto.CloneOf(&metapb.Layout{Cluster: l.Cluster, Rebalance: l.Rebalance, Pools: l.Pools, Volumes: l.Volumes})
	c.Shards, c.Slots = slices.Clone(l.Shards), slices.Clone(l.Slots)
	return c
}
