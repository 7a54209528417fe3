package coordinator

import (
	"context"
	"sync/atomic"
	"time"

	"minikv/coordinator/rebalance"
	"minikv/coordinator/register"
	"minikv/proto/metapb"
)

// Topology is the volumes and shards of the cluster, as the leader watches them and operators
// change them. What it changes are rows; moves then follow.
type Topology struct {
	cfg        *Config
	meta       topologyMeta
	heartbeats *register.Volumes
	startedAt  func(volume uint32) (time.Time, bool) // tells when a volume's process started; nil: nobody does
	// checkUpgraded returns nil if all coordinators know the format level of automatic rebalancing.
	checkUpgraded func(context.Context) error
	replaced      func() []uint32                  // see rebalance.Config.Replaced
	lastCopies    atomic.Pointer[map[uint32]int64] // see LastCopies
	mover         atomic.Pointer[rebalance.Mover]  // while this coordinator leads
}

// topologyMeta is the coordinator, as far as it is needed.
type topologyMeta interface {
	rebalance.Metadata
	metadataAfterSearch() rebalance.Metadata
	layout(ctx context.Context) (*metapb.Layout, error)
	propose(ctx context.Context, op string, cmd *metapb.Command) (*metapb.Result, error)
}
