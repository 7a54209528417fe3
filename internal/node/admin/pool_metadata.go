package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"minikv/coordinator"
	"minikv/coordinator/consensus"
	"minikv/internal/layout"
	"minikv/internal/ops"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// metadataSurvival returns how many disks, nodes and zones can be lost while a copy of the metadata
// remains. whole assumes that all voters and their disks are up, and present counts only those that
// are. self is the ID of the leader.
func metadataSurvival(members []consensus.Member, self string, known *coordpb.NodesReply) (whole, present layout.Survival) {
	wholeZones, presentZones := map[string]bool{}, map[string]bool{}
	for _, m := range members {
		if !m.Voter {
			continue
		}
		node := &coordpb.KnownNode{Node: m.ID, SilentMs: NodeUp.Milliseconds()}
		if i := slices.IndexFunc(known.GetNodes(), func(k *coordpb.KnownNode) bool { return k.Info.GetCoordinator() == m.ID }); i >= 0 {
			node = known.Nodes[i]
		}
		zone, copies := cmp.Or(node.Zone, "node "+node.Node), 0
		for _, d := range node.Info.GetDisks() {
			if d.Metadata {
				copies++
			}
		}
		whole.Volumes += max(1, int(node.Info.GetMetadataCopiesWanted()))
		whole.Nodes, wholeZones[zone] = whole.Nodes+1, true
		if node.SilentMs < NodeUp.Milliseconds() || m.ID == self {
			present.Volumes += max(1, copies)
			present.Nodes, presentZones[zone] = present.Nodes+1, true
		}
	}
	less := func(s layout.Survival, zones map[string]bool) layout.Survival {
		return layout.Survival{Volumes: max(0, s.Volumes-1), Nodes: max(0, s.Nodes-1), Zones: max(0, len(zones)-1)}
	}
	return less(whole, wholeZones), less(present, presentZones)
}

// limitByMetadata lowers the number of failures that each pool survives to the number that the
// metadata survives (I33).
func limitByMetadata(ctx context.Context, a *ops.PoolListAnswer, l *metapb.Layout, coord *coordinator.Coordinator, v View) error {
	members, err := coord.Members()
	if err != nil {
		return err
	}
	known, err := v.Nodes(ctx)
	if err != nil {
		return err
	}
	whole, present := metadataSurvival(members, coord.ID(), known)
	limit := func(s *ops.PoolSurvival, most layout.Survival) (lowered bool) {
		own := layout.Survival{Volumes: s.Disks, Nodes: s.Nodes, Zones: s.Zones}
		both := own.Min(most)
		*s = ops.PoolSurvival{Disks: both.Volumes, Nodes: both.Nodes, Zones: both.Zones, Text: survivalText(both, l)}
		return both != own
	}
	lowered := false
	for i := range a.Pools {
		limit(&a.Pools[i].Present, present)
		lowered = limit(&a.Pools[i].Whole, whole) || lowered
	}
	if lowered {
		a.Notes = append(a.Notes, fmt.Sprintf("The objects alone survive more, but the metadata is on %s of %s in %s.",
			ops.CountText(whole.Volumes+1, "disk"), ops.CountText(whole.Nodes+1, "node"), ops.CountText(whole.Zones+1, "zone")))
	}
	return nil
}
