// Package coordinator implements the coordinator role, which stores the metadata. It runs a member
// of the Raft group in a directory, founds the cluster if there is none, serves commands and
// queries, and runs the leader's background work. Package meta is the state machine, and package
// consensus replicates it.
//
// The main types are [Coordinator], which [Open] creates from a [Config], and [Topology], which
// holds the leader's view of volumes and shards. Begin with Open and [Coordinator.Propose] in
// coordinator.go. Then read duty.go, which lists the leader's background tasks, and
// [Coordinator.Join] in members.go, which handles heartbeats.
//
// # Invariants
//
//   - L1: While the disk is almost full, a command that stores new data is refused before it is
//     proposed (I11). Apply never checks for space.
//   - L2: A volume decides what to delete only from a linearizable read whose state is at or after
//     the log entry that set the horizon which the answer names.
//   - L3: Close ends every goroutine of the coordinator.
package coordinator
