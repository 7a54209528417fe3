package gateway

import (
	"context"
	"slices"

	"minikv/gateway/api/adminops"
	"minikv/internal/ops"
)

// objectOperations returns the admin operations that need only the object layer of a gateway: soft
// delete, storage rules, origins, workers and the verification of contents. Gateway.Operations
// includes them.
func (g *Gateway) objectOperations() *adminops.Operations {
	return &adminops.Operations{
		Objects: g.Objects, Origins: g.Origins, Root: g.opt.Accounts.Root().CanonicalID, Region: g.opt.Region, Now: g.opt.Now,
		Notify: g.notify,
	}
}

// Operations returns the admin operations that the gateway implements. Call it from Backend.Attach,
// or later.
func (g *Gateway) Operations() []ops.Handler {
	return slices.Concat(g.objectOperations().Handlers(), g.replication.Operations(), g.converter.Operations(), g.settingsOperations(),
		g.takeover().Operations())
}

// AddStatusNotes adds the gateway's notes, such as refused access log deliveries, to the response
// of the status operation.
func (g *Gateway) AddStatusNotes(ctx context.Context, st *ops.StatusAnswer) {
	st.Notes = append(st.Notes, g.opt.StatusNotes...)
	st.Notes = append(st.Notes, g.AccessLogs.Refusals()...)
	st.Notes = append(st.Notes, g.converter.Notes()...)
	g.objectOperations().AddNotes(ctx, st)
	g.takeover().AddProblems(ctx, st)
	g.noteHiddenPolicies(ctx, st)
	g.reportIgnoredRestrictions(ctx, st)
	if p := g.provisioner.Load(); p != nil {
		(*p).AddProblems(ctx, st)
	}
	g.noteOldUploads(ctx, st)
}
