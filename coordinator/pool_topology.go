package coordinator

import (
	"context"
	"sync/atomic"
	"time"

	"minikv/coordinator/liveness"
	"minikv/coordinator/rebalance"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// Topology is the leader's view of the cluster's volumes and shards, with the operations by which
// operators change them. Those operations only change rows of the metadata, and shard moves follow
// in the background.
type Topology struct {
	cfg        *Config
	meta       topologyMeta
	heartbeats *liveness.Volumes
	nodes      *liveness.Nodes
	goalMu     throttle.Mutex // see withGoal
	// startedAt returns when a volume's process started. It is nil if Config.Care is nil.
	startedAt  func(volume uint32) (time.Time, bool)
	replaced   func() []uint32                  // see rebalance.Config.Replaced
	idle       func() bool                      // see rebalance.Config.Idle
	applied    func() uint64                    // see rebalance.Config.Applied; nil in a cluster
	lastCopies atomic.Pointer[map[uint32]int64] // see LastCopies
	mover      atomic.Pointer[rebalance.Mover]  // set only while this coordinator is the leader
}

// topologyMeta is the part of Coordinator that Topology uses.
type topologyMeta interface {
	rebalance.Metadata
	metadataAfterSearch() rebalance.Metadata
	layout(ctx context.Context) (*metapb.Layout, error)
	glance(ctx context.Context, q *metapb.Query) (*metapb.Answer, error)
	propose(ctx context.Context, op string, cmd *metapb.Command) (*metapb.Result, error)
}
