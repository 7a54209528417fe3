package node

import (
	"cmp"
	"encoding/hex"

	"minikv/cmd/minikv/operate"
	"minikv/coordinator/consensus"
	"minikv/coordinator/meta"
	"minikv/internal/buildinfo"
	"minikv/internal/rpc/raftnet"
	"minikv/proto/coordpb"
)

// coordinatorReply is this node's coordinator as it tells others. An empty one names
// itself as its only server.
func (c *cluster) coordinatorReply() *coordpb.StatusReply {
	st := c.coord.Status()
	version, _ := buildinfo.Get()
	r := &coordpb.StatusReply{
		Node: cmp.Or(c.cfg.Node, operate.Alone), Incarnation: st.ID, State: st.State, Ready: c.coord.Leads() == nil, Formed: c.coord.Formed(), Term: st.Term,
		Leader: st.Leader, CommitIndex: st.CommitIndex, AppliedIndex: st.AppliedIndex, LastIndex: st.LastIndex,
		SnapshotIndex: st.SnapshotIndex, StorageFull: st.StorageFull, Version: version,
		Cluster: hex.EncodeToString(c.coord.ClusterID()), RaftAddress: c.ports.RaftAddress, Waiting: st.Waiting,
		ProposalsQueued: st.Queued, ProposalsInFlight: st.InFlight, ProposalsUnknown: st.Unknown,
		Level: meta.Level, Digests: digestsReply(st.Digests), SpaceLacking: st.Lacking, Held: c.coord.Held(), KeptFrom: st.KeptFrom,
		LostEntries: st.LostEntries, ClockWarning: st.ClockWarning, Searching: st.Searching,
	}
	withDamage(r, c.coord)
	if c.alone() {
		r.Servers = []*coordpb.Server{{Incarnation: st.ID, Voter: true}}
		return r
	}
	r.Relays, r.Relayed = true, c.relay.Gateways()
	if !r.Formed {
		r.Servers = []*coordpb.Server{{Incarnation: st.ID, Address: c.ports.RPCAddress, RaftAddress: c.ports.RaftAddress}}
		return r
	}
	members, err := c.coord.Members()
	if err != nil {
		return r
	}
	for _, m := range members {
		rpcAddr, raftAddr, _ := raftnet.SplitAddress(m.Address)
		r.Servers = append(r.Servers, &coordpb.Server{Incarnation: m.ID, Address: rpcAddr, RaftAddress: raftAddr, Voter: m.Voter})
		if m.ID == st.Leader {
			r.LeaderAddress = rpcAddr
		}
	}
	return r
}

func (c *cluster) leaderAddress() string { return c.coordinatorReply().LeaderAddress }

func digestsReply(all []consensus.Digest) []*coordpb.Digest {
	out := make([]*coordpb.Digest, len(all))
	for i, d := range all {
		out[i] = &coordpb.Digest{Index: d.Index, Hash: d.Hash[:]}
	}
	return out
}
