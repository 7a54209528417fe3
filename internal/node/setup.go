package node

import (
	"context"

	"minikv/gateway"
	"minikv/internal/config"
	"minikv/internal/node/setup"
)

// readSetup reads what there should be, before anything is begun.
func (n *Node) readSetup() (err error) {
	if !n.cfg.Has(config.RoleGateway) {
		return nil
	}
	if n.plan, err = setup.Of(n.cfg); err != nil {
		return badSetting("%w", err)
	}
	return nil
}

// provision returns the function that creates what is missing of the plan.
func (n *Node) provision(g *gateway.Gateway) func(context.Context) error {
	if n.plan.Empty() {
		return func(context.Context) error { return nil }
	}
	return setup.New(n.plan, setup.Store{
		Objects: g.Objects, Identities: g.Identities, Callers: g.Callers, Root: n.accounts.Root(),
		Region: n.cfg.Region, Log: n.log, Did: g.AuditOwnAction,
	}).Apply
}
