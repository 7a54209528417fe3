package coordinator

import (
	"context"

	"minikv/coordinator/consensus"
	"minikv/internal/cluster/leadership"
	"minikv/internal/cluster/linkprobe"
	"minikv/proto/metapb"
)

// WhileLeading returns a context that ends when ctx does, when this coordinator stops leading its
// current term, or when it is closed. The caller must call cancel when done. It returns
// errs.NotLeader or errs.Unavailable if this coordinator is not a ready leader.
func (c *Coordinator) WhileLeading(ctx context.Context) (leading context.Context, cancel context.CancelFunc, err error) {
	term, err := c.node.Ready()
	if err != nil {
		return nil, nil, err
	}
	leading, stop := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		c.awaitTermEnd(leading, term)
		stop()
	}()
	unhook := context.AfterFunc(c.ctx, stop)
	return leading, func() { unhook(); stop(); <-done }, nil
}

// Remove removes a member from the Raft group; see consensus.Node.Remove.
func (c *Coordinator) Remove(id string, answers func(consensus.Member) bool) error {
	return c.node.Remove(id, answers)
}

// Admit adds a coordinator to the Raft group as a non-voter; see consensus.Node.Admit.
func (c *Coordinator) Admit(id, addr string) error { return c.node.Admit(id, addr) }

// TransferTo transfers leadership to a voter; see consensus.Node.TransferTo.
func (c *Coordinator) TransferTo(id string) error { return c.handOver(id, leadership.Operator) }

// Handovers returns the record of this coordinator's planned transfers of leadership.
func (c *Coordinator) Handovers() *leadership.Handovers { return &c.handover.log }

// LinkSample returns the state of this coordinator for the node's linkprobe.Monitor, which must be
// the only caller.
func (c *Coordinator) LinkSample() linkprobe.Sample {
	st := c.node.Status()
	return linkprobe.Sample{
		MovedBytes: st.LogBytes, Coordinator: st.ID, Leads: c.node.Leads(), CommitIndex: st.CommitIndex,
		Sync: c.node.TakeSyncTime(), Handover: c.handover.log.Latest(),
	}
}

// AppendEmpty starts to append an empty entry to the Raft log; see consensus.Node.AppendEmpty.
func (c *Coordinator) AppendEmpty() (index uint64, err error) { return c.node.AppendEmpty() }

// ClusterID returns the cluster's ID, which never changes. It returns nil if this coordinator has
// not applied the founding of the cluster yet.
func (c *Coordinator) ClusterID() []byte {
	if id := c.clusterID.Load(); id != nil {
		return *id
	}
	id := c.LastLayout().GetCluster().GetId()
	if len(id) > 0 {
		c.clusterID.Store(&id)
	}
	return id
}

// LastLayout returns the layout from this coordinator's own rows, which may be stale. It returns
// nil if the layout cannot be read.
func (c *Coordinator) LastLayout() *metapb.Layout {
	a, err := c.node.Peek(&metapb.Query{Q: &metapb.Query_Layout{Layout: &metapb.LayoutQuery{}}})
	if err != nil {
		return nil
	}
	return a.GetLayout()
}

// Counts returns the store's counters from this coordinator's own rows, which may be stale, for
// metrics and the watchdog. It returns nil if they cannot be read, for example while a snapshot is
// being restored.
//
// Callers share the result, and must not modify it.
func (c *Coordinator) Counts() *metapb.StatsAnswer {
	if last := c.lastCounts.Load(); c.isCurrent(last) {
		return last.GetStats()
	}
	a, err := c.node.Glance(&metapb.Query{Q: &metapb.Query_Stats{Stats: &metapb.StatsQuery{}}})
	if err != nil {
		return nil
	}
	c.lastCounts.Store(a)
	return a.GetStats()
}
