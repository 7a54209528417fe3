package node

import (
	"context"
	"slices"

	"minikv/coordinator/meta"
	"minikv/internal/cluster/leadership"
	"minikv/internal/cluster/linkprobe"
	"minikv/internal/config"
	"minikv/internal/node/clusterops"
	"minikv/proto/coordpb"
)

// pingCall is the named call with which a gateway probes a node that has no coordinator.
const pingCall = "ping"

func servePing(context.Context, []byte) ([]byte, error) { return nil, nil }

// newLinkMonitor returns the monitor of a cluster node's links.
func (b *backend) newLinkMonitor() *linkprobe.Monitor {
	return linkprobe.New(linkprobe.Config{
		Node: b.cfg.Node, Address: b.ports.RPCAddress, Election: b.cfg.ElectionTimeout,
		Gateway: b.cfg.Has(config.RoleGateway), Witness: slices.Equal(b.cfg.Roles, []string{config.RoleCoordinator}),
		Coordinators: b.remote.Addresses, Probe: b.remote.Probe, Volumes: b.volumeNodes, Ping: b.ping, Sample: b.linkSample,
	})
}

// volumeNodes returns the names of the nodes that have volumes, by RPC address.
func (b *backend) volumeNodes() map[string]string {
	nodes := map[string]string{}
	for _, v := range b.Known().GetVolumes() {
		if v.State != meta.VolumeRemoved && v.Address != "" {
			nodes[v.Address] = v.Node
		}
	}
	return nodes
}

func (b *backend) ping(ctx context.Context, address, node string) error {
	_, err := b.pool.AskNode(ctx, address, &coordpb.NodeCall{Node: node, Name: pingCall})
	return err
}

func (b *backend) linkSample() (s linkprobe.Sample) {
	if b.coord != nil {
		s = b.coord.LinkSample()
	}
	for _, v := range b.own() {
		load := v.Load()
		s.MovedBytes += uint64(load.Reads.Bytes + load.Writes.Bytes)
	}
	return s
}

// answerProbe returns this coordinator's reply to the probe of another node.
func (b *backend) answerProbe(r *coordpb.StatusRequest) *coordpb.StatusReply {
	reply := b.links.Answer(r)
	reply.Node, reply.Incarnation = b.cfg.Node, b.coord.ID()
	reply.LastIndex = b.coord.Status().LastIndex
	return reply
}

func (b *backend) measuredCluster(leader string, voters []string) leadership.Cluster {
	return b.links.Picture().Cluster(leader, voters)
}

var _ clusterops.Surveyor = (*backend)(nil)

// Survey implements clusterops.Surveyor.
func (b *backend) Survey(ctx context.Context) *linkprobe.Picture {
	if b.alone() {
		return new(linkprobe.Picture)
	}
	return b.links.Survey(ctx)
}
