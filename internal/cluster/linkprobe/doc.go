// Package linkprobe measures a cluster from the view of every node: round-trip times, broken links,
// the sync times of the Raft logs, and the lag of the coordinators.
//
// Each node runs a [Monitor], which probes the coordinators. A probe carries the caller's view, and
// its reply that of the coordinator, so one direction of a link is enough to exchange both. A reply
// also has the views of the nodes that cannot reach the caller. A [Picture] holds all views that a
// node knows. Begin reading at [Monitor.Run].
//
// Times are minima over a window. While the store's own transfers may fill a link or a disk, they
// can only fall, so that they describe the network and the disks, and not the load.
package linkprobe
