package node

import (
	"cmp"

	"minikv/gateway"
	"minikv/internal/config"
	"minikv/internal/node/clusterops"
	"minikv/internal/node/setup"
)

// readSetup parses the buckets, users and policies that the settings declare. It runs before the
// data directory is opened, so that a mistake in them has no side effects.
func (n *Node) readSetup() (err error) {
	if !n.cfg.Has(config.RoleGateway) {
		return nil
	}
	if n.plan, err = setup.Of(n.cfg); err != nil {
		return badSetting("%w", err)
	}
	if minio := n.opt.MinIOSettings; minio.DeclaresExpiry {
		n.plan.UploadExpiry = &minio.UploadExpiry
	}
	return nil
}

// provision returns the worker that applies the plan.
func (n *Node) provision(g *gateway.Gateway) gateway.Provisioner {
	return setup.New(n.plan, setup.Store{
		Gateway: cmp.Or(n.cfg.Node, clusterops.Alone), Metadata: g.Origins, Objects: g.Objects, Identities: g.Identities, Settings: g,
		Root: n.accounts.Root(), Region: n.cfg.Region, Log: n.log, Did: g.AuditOwnAction,
		StoredName: g.StoredBucketName, KeepImportedPrivate: n.opt.MinIO != nil,
	})
}
