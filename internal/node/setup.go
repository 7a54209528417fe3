package node

import (
	"context"

	"minikv/gateway"
	"minikv/internal/config"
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
	return nil
}

// provision returns a function that creates the buckets, users, groups and policies of the plan
// that do not exist yet.
func (n *Node) provision(g *gateway.Gateway) func(context.Context) error {
	if n.plan.Empty() {
		return func(context.Context) error { return nil }
	}
	return setup.New(n.plan, setup.Store{
		Objects: g.Objects, Identities: g.Identities, Callers: g.Callers, Root: n.accounts.Root(),
		Region: n.cfg.Region, Log: n.log, Did: g.AuditOwnAction, KeepImportedPrivate: n.opt.MinIO != nil,
	}).Apply
}
