package node

import (
	"cmp"
	"encoding/hex"

	"minikv/coordinator/consensus"
	"minikv/coordinator/meta"
	"minikv/internal/buildinfo"
	"minikv/internal/cluster/rpc/raftnet"
	"minikv/internal/node/clusterops"
	"minikv/proto/coordpb"
)

// coordinatorReply returns the status that this node's coordinator reports to other nodes. A
// coordinator that has no Raft state yet lists itself as the only server.
func (b *backend) coordinatorReply() *coordpb.StatusReply {
	st := b.coord.Status()
	version, _ := buildinfo.Get()
	r := &coordpb.StatusReply{
		Node: cmp.Or(b.cfg.Node, clusterops.Alone), Incarnation: st.ID,
		State: st.State, Ready: b.coord.Leads() == nil, Formed: b.coord.Formed(), Term: st.Term,
		Leader: st.Leader, CommitIndex: st.CommitIndex, AppliedIndex: st.AppliedIndex, LastIndex: st.LastIndex,
		SnapshotIndex: st.SnapshotIndex, StorageFull: st.StorageFull, Version: version,
		Cluster: hex.EncodeToString(b.coord.ClusterID()), RaftAddress: b.ports.RaftAddress, Waiting: st.Waiting,
		ProposalsQueued: st.Queued, ProposalsInFlight: st.InFlight, ProposalsUnknown: st.Unknown,
		Level: meta.Level, Digests: digestsReply(st.Digests), SpaceLacking: st.Lacking, Quota: st.Quota,
		Held: b.coord.Held(), KeptFrom: st.KeptFrom,
		LostEntries: st.LostEntries, ClockWarning: st.ClockWarning, Searching: st.Searching,
	}
	if own := b.own(); r.StorageFull && len(own) == 1 { // the volume on the same disk may need more
		r.SpaceLacking = max(r.SpaceLacking, uint64(own[0].Stats().Lacking))
		r.Quota = r.Quota || own[0].Stats().Quota
	}
	withDamage(r, b.coord)
	if b.alone() {
		r.Servers = []*coordpb.Server{{Incarnation: st.ID, Voter: true}}
		return r
	}
	r.SnapshotRoom = b.coord.SnapshotRoom()
	r.Relays, r.Relayed = true, b.relay.Gateways()
	r.WasMember = b.wasMember.Load()
	if !r.Formed {
		self := &coordpb.Server{Incarnation: st.ID, Address: b.ports.RPCAddress}
		if !r.WasMember { // no release forms a new Raft group without this address (E5)
			self.RaftAddress = b.ports.RaftAddress
		}
		r.Servers = []*coordpb.Server{self}
		return r
	}
	members, err := b.coord.Members()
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

func (b *backend) leaderAddress() string { return b.coordinatorReply().LeaderAddress }

func digestsReply(all []consensus.Digest) []*coordpb.Digest {
	out := make([]*coordpb.Digest, len(all))
	for i, d := range all {
		out[i] = &coordpb.Digest{Index: d.Index, Hash: d.Hash[:]}
	}
	return out
}

// memberAddresses returns the RPC addresses in the Raft configuration of this node's coordinator.
func (b *backend) memberAddresses() (addresses []string) {
	members, err := b.coord.Members()
	if err != nil {
		return nil
	}
	for _, m := range members {
		if address, _, err := raftnet.SplitAddress(m.Address); err == nil {
			addresses = append(addresses, address)
		}
	}
	return addresses
}
