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

// voter describes a coordinator that holds the metadata, and with it the small objects.
type voter struct {
	node, zone string
	known      bool // the leader has heard from its node, and so knows its zone
	disks      int  // with a copy of the metadata
}

// votersOf returns all voters as they are meant to be, and those that are up as they are. self is
// the ID of the leader.
func votersOf(members []consensus.Member, self string, nodes *coordpb.NodesReply) (all, up []voter) {
	for _, m := range members {
		if !m.Voter {
			continue
		}
		node := &coordpb.KnownNode{Node: m.ID, SilentMs: NodeUp.Milliseconds()}
		i := slices.IndexFunc(nodes.GetNodes(), func(k *coordpb.KnownNode) bool { return k.Info.GetCoordinator() == m.ID })
		if i >= 0 {
			node = nodes.Nodes[i]
		}
		v := voter{node: node.Node, zone: node.Zone, known: i >= 0, disks: max(1, int(node.Info.GetMetadataCopiesWanted()))}
		all = append(all, v)
		if node.SilentMs >= NodeUp.Milliseconds() && m.ID != self {
			continue
		}
		copies := 0
		for _, d := range node.Info.GetDisks() {
			if d.Metadata {
				copies++
			}
		}
		v.disks = max(1, copies)
		up = append(up, v)
	}
	return all, up
}

// metadataSurvival returns how many disks, nodes and zones can be lost while a copy remains of an
// entry that the given number of voters have, whichever those are.
func metadataSurvival(voters []voter, holders int) layout.Survival {
	zones := map[string]int{}
	var disks []int
	for _, v := range voters {
		zones[cmp.Or(v.zone, "node "+v.node)]++
		disks = append(disks, v.disks)
	}
	slices.Sort(disks)
	copies := 0
	for _, n := range disks[:min(holders, len(disks))] {
		copies += n
	}
	spare := max(0, holders-1)
	return layout.Survival{Volumes: max(0, copies-1), Nodes: spare, Zones: layout.Tolerated(zones, spare)}
}

// vitalZone returns a zone outside which fewer than majority voters are known to be, or "". Its
// loss stops the store, and can lose acknowledged writes.
func vitalZone(voters []voter, majority int) string {
	for _, v := range voters {
		mayBeInside := func(other voter) bool { return !other.known || other.zone == v.zone }
		if v.zone != "" && len(slices.DeleteFunc(slices.Clone(voters), mayBeInside)) < majority {
			return v.zone
		}
	}
	return ""
}

// limitByMetadata lowers the number of failures that each pool survives to the number that the
// metadata survives (I33, I38).
func limitByMetadata(ctx context.Context, a *ops.PoolListAnswer, l *metapb.Layout, coord *coordinator.Coordinator, v View) error {
	members, err := coord.Members()
	if err != nil {
		return err
	}
	nodes, err := v.Nodes(ctx)
	if err != nil {
		return err
	}
	all, up := votersOf(members, coord.ID(), nodes)
	limitByVoters(a, l, all, up)
	return nil
}

func limitByVoters(a *ops.PoolListAnswer, l *metapb.Layout, all, up []voter) {
	majority := len(all)/2 + 1
	limit := func(s *ops.PoolSurvival, voters []voter, holders int) {
		least := survivalOf(*s).Min(metadataSurvival(voters, holders))
		if vitalZone(voters, majority) != "" {
			least.Zones = min(least.Zones, 0)
		}
		*s = poolSurvival(least, l)
	}
	whole := metadataSurvival(all, len(all))
	var objectsSurviveMore, objectsSurviveZone bool
	for i := range a.Pools {
		p := &a.Pools[i]
		objects := survivalOf(p.Whole)
		objectsSurviveMore = objectsSurviveMore || objects.Min(whole) != objects
		objectsSurviveZone = objectsSurviveZone || objects.Zones > 0
		limit(&p.Whole, all, len(all))
		limit(&p.Present, up, len(up))
		limit(&p.Acknowledged, all, majority)
	}
	if objectsSurviveMore {
		a.Notes = append(a.Notes, fmt.Sprintf("The objects alone survive more, but the metadata is on %s of %s in %s.",
			ops.CountText(whole.Volumes+1, "disk"), ops.CountText(whole.Nodes+1, "node"), ops.CountText(whole.Zones+1, "zone")))
	}
	if zone := vitalZone(all, majority); zone != "" && objectsSurviveZone {
		a.Notes = append(a.Notes, vitalZoneNote(zone, all))
	}
}

func vitalZoneNote(zone string, voters []voter) string {
	if slices.ContainsFunc(voters, func(v voter) bool { return !v.known }) {
		return fmt.Sprintf("A coordinator has not reported its zone to this leader, so the store may not survive the loss of zone %s.", zone)
	}
	return fmt.Sprintf("The store does not survive the loss of zone %s, because no majority of the coordinators would remain. "+
		"They hold the metadata and the small objects: spread them over three zones.", zone)
}
