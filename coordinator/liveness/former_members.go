package liveness

import (
	"maps"
	"slices"
	"strings"

	"minikv/proto/coordpb"
)

// FormerMembersText explains why no new cluster is founded beside the named nodes, which have been
// members of one, and gives the remedies (I32).
func FormerMembersText(nodes []string) string {
	nodes = slices.Compact(slices.Sorted(slices.Values(nodes)))
	directories := "the data directory of "
	if len(nodes) > 1 {
		directories = "the data directories of "
	}
	return directories + strings.Join(nodes, ", ") + " belonged to a cluster whose metadata is missing: " +
		"start a coordinator that still has it, or stop all nodes and restore a backup (minikv restore); " +
		"for a new, empty cluster, start all nodes with empty data directories"
}

// FormerMembers returns the nodes whose last heartbeat said that they have been members of a
// cluster. It includes those that have stopped since, as they do one by one before a restore.
func (n *Nodes) FormerMembers() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Collect(maps.Keys(n.formerMembers))
}

// noteMembership records NodeInfo.WasMember. The caller must hold n.mu.
func (n *Nodes) noteMembership(r *coordpb.JoinRequest) {
	if !r.Info.GetWasMember() {
		delete(n.formerMembers, r.Node)
		return
	}
	if n.formerMembers == nil {
		n.formerMembers = map[string]struct{}{}
	}
	if len(n.formerMembers) < nodesMax {
		n.formerMembers[r.Node] = struct{}{}
	}
}
