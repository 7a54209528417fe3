package node

import (
	"slices"

	"go.uber.org/zap"

	"minikv/internal/config"
)

// keepCoordinatorRole adds the coordinator role to a node whose roles are derived from the cluster
// setting, if that setting no longer lists the node but its data directory has a coordinator. The
// other coordinators still count on its vote, and may have no majority without it.
func (n *Node) keepCoordinatorRole() error {
	if !n.cfg.RolesAuto || n.cfg.Has(config.RoleCoordinator) {
		return nil
	}
	was, err := n.dir.HasCoordinator()
	if err != nil || !was {
		return err
	}
	n.cfg.Roles = append(slices.Clone(n.cfg.Roles), config.RoleCoordinator)
	n.log.Info("this node remains a coordinator although the cluster setting does not list it; use minikv raft remove to remove it",
		zap.String("node", n.cfg.Node))
	return nil
}
