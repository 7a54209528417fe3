// Package raftnet is the Raft transport between coordinators. It has its own port, and package
// secure authenticates its connections.
//
// Transport wraps hashicorp/raft's NetworkTransport, and Confirmer confirms a leader's term for
// linearizable reads. Begin with New in transport.go. A coordinator's incarnation is the id of its
// data directory, and serves as its Raft server id.
//
// Invariants:
//
//	N1 Only coordinators that have proved the cluster secret are accepted. With TLS, their
//	   certificates must also have the coordinator role.
//	N2 Every connection names the incarnation that it is for, and any other incarnation refuses it.
//	   A wiped coordinator at its old address thus cannot vote or acknowledge under its old id.
//	N3 Heartbeats go through Raft's main loop, and pre-vote remains enabled.
//	N4 Close closes every connection, dialed or accepted, and waits for this package's goroutines.
//	N5 A request that stalls partway closes its connection, because Raft's main loop reads snapshots
//	   directly from the connection.
//	N6 A call fails when it makes no progress for its timeout, however long it takes as a whole.
package raftnet
