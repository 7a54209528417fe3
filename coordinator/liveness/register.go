// Package liveness is the leader's node registry and failure detector, built from the heartbeats
// that nodes send each second. Its state is bounded and kept only in memory, since a new leader
// receives heartbeats from all running nodes within a second or two. It reads no clock, and callers
// pass the current time. The coordinator uses it to decide which nodes to refuse, to warn, and to
// consider down.
//
// Register combines four parts. Nodes tracks names, settings and clocks, Processes detects copied
// data directories, Readers tracks which gateways may still read deleted data, and Volumes records
// when each volume last reported. Begin reading at Nodes.Heard in nodes.go.
package liveness

// Register holds everything that a coordinator knows from heartbeats. The zero value is ready to
// use.
type Register struct {
	Nodes     Nodes
	Processes Processes
	Readers   Readers
	Volumes   Volumes
}
