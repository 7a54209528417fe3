package member

import (
	"context"

	"minikv/internal/errs"
)

// refuseSeparateStore refuses to enter a cluster with a store of one's own: a node that ran alone
// would go on to lead itself, while its volume gets shards of the cluster, too, and serves one of
// both. A node that cluster lists is what others join.
func (n *Node) refuseSeparateStore(ctx context.Context) error {
	if _, founds := n.cfg.Founding(); founds || n.Group == nil || !n.Group.Formed() {
		return nil
	}
	members, err := n.Group.Members()
	if err != nil || len(members) != 1 || members[0].ID != n.Group.ID() {
		return nil
	}
	own := n.Status().Cluster
	for _, addr := range n.cfg.Coordinators() {
		ctx, cancel := context.WithTimeout(ctx, statusTimeout)
		s, err := n.Others.StatusOf(ctx, addr)
		cancel()
		if err == nil && own != "" && s.Cluster != "" && s.Cluster != own {
			return errs.E("data", errs.Conflict, "this data directory holds a separate store, %s, but %s belongs to the cluster %s: "+
				"join with an empty data directory, and copy the objects with minikv import", own, addr, s.Cluster)
		}
	}
	return nil
}
