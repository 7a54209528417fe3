// Package membership handles a node's cluster membership. It bootstraps or joins the Raft group,
// sends the leader a heartbeat each second, and watches the responses of the leader and the other
// nodes.
//
// The main type is Node. It reaches the rest of the process and the other coordinators through the
// interfaces in Parts, so it can be tested without a network or a disk. Leader routes calls to the
// current leader, and Listen opens the ports between nodes. Begin reading at Node.Enter in
// member.go.
//
// Invariants:
//
//	E1 Only one node forms a Raft group, and only when every listed coordinator has reported, under
//	   its listed name, that it is empty. A wiped node that returns never forms another group.
//	   If it is the only one listed, that depends on a leader that reaches it in its first seconds.
//	E2 A node does not serve if another node has its name, or if its data directory is a copy.
//	E3 A coordinator votes only after it has caught up.
//	E4 A volume evicts only blobs that every member of the shard is known to have.
//	E5 A listed coordinator that was a member of a cluster keeps a new Raft group from being formed.
//	   Any other such node keeps the leader of a new group from founding a cluster.
package membership
