package coordinator

import (
	"context"
	"encoding/hex"

	"go.uber.org/zap"

	"minikv/proto/coordpb"
)

// entryLoss records how many committed log entries the leader of a term has found to be lost.
type entryLoss struct {
	term, entries uint64
}

// detectLostEntries checks whether a node has seen committed entries that this leader's log lacks.
// That happens if the coordinators' directories were replaced with older copies, which the
// coordinators cannot detect themselves.
func (c *Coordinator) detectLostEntries(ctx context.Context, r *coordpb.JoinRequest) {
	heard := r.Info.GetDecided()
	if heard <= c.node.Applied() {
		return
	}
	// A deposed leader also lacks the entries that were committed since. A linearizable read proves
	// that this coordinator still leads.
	l, err := c.layout(ctx)
	if err != nil || hex.EncodeToString(l.GetCluster().GetId()) != r.Info.GetDecidedIn() {
		return // not the leader, or the node's index is from an earlier cluster
	}
	st := c.node.Status()
	was := c.lostEntries.Load()
	alreadyReported := was != nil && was.term == st.Term
	if heard <= st.LastIndex || alreadyReported {
		return
	}
	c.lostEntries.Store(&entryLoss{st.Term, heard - st.LastIndex})
	c.cfg.Log.Error("acknowledged writes are lost: a node has seen Raft log entries that this leader never had; start the coordinators that are down",
		zap.String("node", r.Node), zap.Uint64("from_entry", st.LastIndex+1), zap.Uint64("to_entry", heard))
}
