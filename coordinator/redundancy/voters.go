package redundancy

import (
	"cmp"
	"slices"

	"minikv/coordinator/liveness"
	"minikv/coordinator/meta"
	"minikv/internal/storage/layout"
	"minikv/proto/coordpb"
)

// VotersSafe is the smallest number of voters that survives the loss of one.
const VotersSafe = 3

// Member is a coordinator in the Raft group.
type Member struct {
	ID    string
	Voter bool
	Up    bool // it responds, and can keep up with the log
}

// voter describes a coordinator that holds the metadata, and with it the small objects.
type voter struct {
	node, zone string
	known      bool // the leader has heard from its node, and so knows its zone
	disks      int  // with a copy of the metadata
}

// voters returns all voters as they are meant to be, and those that are up as they are.
func (f *Facts) voters() (all, up []voter) {
	for _, m := range f.Members {
		if !m.Voter {
			continue
		}
		node := &coordpb.KnownNode{Node: m.ID}
		i := slices.IndexFunc(f.Nodes, func(k *coordpb.KnownNode) bool { return k.Info.GetCoordinator() == m.ID })
		if i >= 0 {
			node = f.Nodes[i]
		}
		v := voter{node: node.Node, zone: node.Zone, known: i >= 0, disks: max(1, int(node.Info.GetMetadataCopiesWanted()))}
		all = append(all, v)
		if m.Up {
			v.disks = max(1, metadataCopies(node))
			up = append(up, v)
		}
	}
	return all, up
}

func metadataCopies(node *coordpb.KnownNode) (copies int) {
	for _, d := range node.Info.GetDisks() {
		if d.Metadata {
			copies++
		}
	}
	return copies
}

// votersWanted returns the number of voters that a healthy store has.
func (f *Facts) votersWanted() int {
	nodes := map[string]bool{}
	for _, v := range f.Layout.GetVolumes() {
		if v.State != meta.VolumeRemoved && v.Node != "" {
			nodes[v.Node] = true
		}
	}
	for _, n := range f.Nodes {
		if n.SilentMs < liveness.NodeUp.Milliseconds() {
			nodes[n.Node] = true
		}
	}
	if max(len(nodes), len(f.Members)) < VotersSafe {
		return 1
	}
	return cmp.Or(f.Record.Voters, VotersSafe)
}

// whileOneRemains returns how many disks, nodes and zones can be lost while one remains of any n of
// the voters.
func whileOneRemains(voters []voter, n int) layout.Survival {
	zones := map[string]int{}
	var disks []int
	for _, v := range voters {
		zones[cmp.Or(v.zone, "node "+v.node)]++
		disks = append(disks, v.disks)
	}
	slices.Sort(disks)
	copies := 0
	for _, d := range disks[:max(0, min(n, len(disks)))] {
		copies += d
	}
	spare := max(0, n-1)
	return layout.Survival{Volumes: max(0, copies-1), Nodes: spare, Zones: layout.Tolerated(zones, spare)}
}

// whileMajorityRemains returns how many disks, nodes and zones can be lost while majority of the
// voters remain.
func whileMajorityRemains(voters []voter, majority int) layout.Survival {
	s := whileOneRemains(voters, len(voters)-majority+1)
	if vitalZone(voters, majority) != "" {
		s.Zones = 0
	}
	return s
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
