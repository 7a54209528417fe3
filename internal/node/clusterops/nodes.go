package clusterops

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"minikv/coordinator"
	"minikv/coordinator/meta"
	"minikv/coordinator/rebalance"
	"minikv/internal/config"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// nodeOps returns the handlers for nodes and rebalancing. They run only while coord is the leader.
func nodeOps(coord *coordinator.Coordinator, v View) []ops.Handler {
	n := nodeOperator{coord, v}
	type changeHandler = func(context.Context, *ops.NodeRequest, ops.Progress) (*ops.NodeListAnswer, error)
	change := func(f func(context.Context, *ops.NodeRequest) error) changeHandler {
		return func(ctx context.Context, r *ops.NodeRequest, _ ops.Progress) (*ops.NodeListAnswer, error) {
			if err := f(ctx, r); err != nil {
				return nil, err
			}
			return n.list(ctx)
		}
	}
	set := func(s *metapb.SetRebalance) func(context.Context, *ops.None, ops.Progress) (*ops.RebalanceAnswer, error) {
		return func(ctx context.Context, _ *ops.None, _ ops.Progress) (*ops.RebalanceAnswer, error) {
			return n.rebalance(ctx, s)
		}
	}
	return []ops.Handler{
		ops.Handle(ops.NodeList, func(ctx context.Context, _ *ops.None, _ ops.Progress) (*ops.NodeListAnswer, error) {
			return n.list(ctx)
		}),
		ops.Handle(ops.NodeAdd, change(func(ctx context.Context, r *ops.NodeRequest) error { return coord.AddNode(ctx, r.Node) })),
		ops.Handle(ops.NodeDrain, change(func(ctx context.Context, r *ops.NodeRequest) error { return coord.DrainNode(ctx, r.Node) })),
		ops.Handle(ops.NodeRemove, n.remove),
		ops.Handle(ops.NodeWeight, n.setWeight),
		ops.Handle(ops.RebalanceStatus, set(&metapb.SetRebalance{})),
		ops.Handle(ops.RebalancePlan, n.plan),
		ops.Handle(ops.RebalanceStart, set(&metapb.SetRebalance{Running: proto.Bool(true), Paused: proto.Bool(false)})),
		ops.Handle(ops.RebalancePause, set(&metapb.SetRebalance{Paused: proto.Bool(true)})),
		ops.Handle(ops.RebalanceResume, set(&metapb.SetRebalance{Paused: proto.Bool(false)})),
		ops.Handle(ops.RebalanceLimit, func(ctx context.Context, r *ops.RebalanceLimitRequest, _ ops.Progress) (*ops.RebalanceAnswer, error) {
			return n.rebalance(ctx, &metapb.SetRebalance{BytesPerSecond: &r.BytesPerSecond})
		}),
	}
}

type nodeOperator struct {
	coord *coordinator.Coordinator
	view  View
}

func (n nodeOperator) setWeight(ctx context.Context, r *ops.NodeWeightRequest, _ ops.Progress) (a *ops.NodeListAnswer, err error) {
	change := ""
	if r.Weight != nil && *r.Weight == 0 {
		if change, err = n.coord.NarrowPool(ctx, r.Node); err != nil {
			return nil, err
		}
	}
	if err := n.coord.SetWeight(ctx, r.Node, r.Weight); err != nil {
		return nil, err
	}
	if a, err = n.list(ctx); err == nil && change != "" {
		a.Warnings = []string{change}
	}
	return a, err
}

// remove removes a node or volume from the cluster, and reports the blobs whose only copy it had.
func (n nodeOperator) remove(ctx context.Context, r *ops.NodeRequest, _ ops.Progress) (*ops.NodeListAnswer, error) {
	lost, err := n.coord.RemoveNode(ctx, r.Node, r.Force)
	if err != nil {
		return nil, err
	}
	a, err := n.list(ctx)
	if err == nil && lost.Count > 0 {
		a.Lost = &ops.LostBlobs{Blobs: lost.Count}
		for _, id := range lost.Some {
			a.Lost.Some = append(a.Lost.Some, id.String())
		}
	}
	return a, err
}

func (n nodeOperator) list(ctx context.Context) (*ops.NodeListAnswer, error) {
	all, err := n.coord.Volumes(ctx)
	if err != nil {
		return nil, err
	}
	total := 0.0
	for _, v := range all {
		if v.Row.State == meta.VolumeIn {
			total += rebalance.VolumeOf(v.Row).Weight
		}
	}
	a := &ops.NodeListAnswer{Nodes: n.nodes(ctx, all), Volumes: []ops.NodeVolume{}}
	for _, v := range all {
		x := ops.NodeVolume{
			Volume: v.Row.Number, ID: hex.EncodeToString(v.Row.Id), Node: cmp.Or(v.Row.Node, Alone), Zone: v.Row.Zone, Address: v.Row.Address,
			State: meta.VolumeStateText(v.Row.State), Health: string(v.Health), SilentMs: v.Silent.Milliseconds(), Shards: v.Shards,
			Joining: v.Joining, Kept: v.Kept, Capacity: v.Row.Capacity, Missing: v.Missing,
			WeightSet: v.Row.Weight,
		}
		if v.Row.State == meta.VolumeIn && total > 0 {
			x.Weight = rebalance.VolumeOf(v.Row).Weight / total
		}
		if v.Last != nil {
			x.Free = v.Last.DiskFree
			x.Used = v.Last.Used
			x.Blobs = v.Last.Blobs
			x.Full = v.Last.Full
		} else if st, err := n.view.VolumeStats(ctx, v.Row.Number); err == nil { // a volume that has sent no heartbeat is queried directly
			x.Free = st.DiskFree
			x.Used = st.SegmentBytes
			x.Blobs = st.Blobs
			x.Full = st.Full
		}
		a.Volumes = append(a.Volumes, x)
	}
	noteSuccessors(a.Volumes)
	if known, err := n.view.Nodes(ctx); err == nil && slices.ContainsFunc(a.Volumes, func(v ops.NodeVolume) bool { return v.Note != "" }) {
		moves, _ := n.rebalance(ctx, &metapb.SetRebalance{})
		noteDisks(a.Volumes, describeDisks(known, n.view.CurrentLayout(ctx), nil, moves))
	}
	return a, nil
}

// nodes returns the nodes that send heartbeats to the leader, and the nodes of the volumes.
func (n nodeOperator) nodes(ctx context.Context, volumes []coordinator.VolumeStatus) []ops.StatusNode {
	list := nodeList{}
	known, err := n.view.Nodes(ctx)
	if err == nil { // an error means that this coordinator is no longer the leader
		for _, k := range known.Nodes {
			x := knownNode(k)
			list[k.Node] = &x
		}
	}
	for _, v := range volumes {
		if v.Row.State != meta.VolumeRemoved || v.Shards > 0 {
			list.addRole(cmp.Or(v.Row.Node, Alone), v.Row.Address, config.RoleVolume, "", v.Health == coordinator.Up)
		}
	}
	return list.sorted()
}

// noteSuccessors adds a note to each volume that is down while its node has another volume that is
// up. The node has then probably restarted with a different data directory.
func noteSuccessors(all []ops.NodeVolume) {
	for i := range all {
		v := &all[i]
		if v.Health == string(coordinator.Up) || v.State == meta.VolumeStateText(meta.VolumeRemoved) {
			continue
		}
		for _, w := range all {
			if w.Node == v.Node && w.Health == string(coordinator.Up) && w.Volume != v.Volume {
				v.Note = fmt.Sprintf("gone: %s restarted with a different data directory, which has volume %d", v.Node, w.Volume)
			}
		}
	}
}
