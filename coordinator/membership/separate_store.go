package membership

import (
	"context"

	"minikv/internal/errs"
)

// refuseSeparateStore returns errs.Conflict if this node ran as a store of its own and is now
// configured to join a different cluster. Its coordinator would remain its own leader while its
// volume also received shards of the cluster. A node that the cluster setting lists is exempt,
// because the other nodes join its store.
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
		ctx, cancel := context.WithTimeout(ctx, n.cfg.ElectionTimeout.Scale(statusTimeout))
		s, err := n.Others.StatusOf(ctx, addr)
		cancel()
		if err == nil && own != "" && s.Cluster != "" && s.Cluster != own {
			return errs.E("data", errs.Conflict, "this data directory holds a separate store, %s, but %s belongs to the cluster %s: "+
				"join with an empty data directory, and copy the objects with minikv import", own, addr, s.Cluster)
		}
	}
	return nil
}
