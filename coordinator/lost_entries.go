package coordinator

import (
	"context"
	"encoding/hex"

	"go.uber.org/zap"

	"minikv/proto/coordpb"
)

// entryLoss is what a leader of the term noticed.
type entryLoss struct {
	term, entries uint64
}

// detectLostEntries compares what a node has heard of with the log. Coordinators that have
// forgotten what they acknowledged, as their folders were put back from copies, can't tell by
// themselves.
func (c *Coordinator) detectLostEntries(ctx context.Context, r *coordpb.JoinRequest) {
	heard := r.Info.GetDecided()
	if heard <= c.node.Applied() {
		return
	}
	// One that was replaced as the leader lacks what was decided since. After a read it was not.
	l, err := c.layout(ctx)
	if err != nil || hex.EncodeToString(l.GetCluster().GetId()) != r.Info.GetDecidedIn() {
		return // or the entry is of a cluster that was here before
	}
	st := c.node.Status()
	if was := c.lostEntries.Load(); heard <= st.LastIndex || was != nil && was.term == st.Term {
		return
	}
	c.lostEntries.Store(&entryLoss{st.Term, heard - st.LastIndex})
	c.cfg.Log.Error("acknowledged writes are lost: a node has seen Raft log entries that this leader never had; start the coordinators that are down",
		zap.String("node", r.Node), zap.Uint64("from_entry", st.LastIndex+1), zap.Uint64("to_entry", heard))
}
