package credcache

import (
	"context"

	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Principal loads a user, group, role or account root with its policies, by its unique ID. It
// returns nil if there is none. It serves permission queries and simulations, not the
// authentication of requests.
func (c *Callers) Principal(ctx context.Context, id string) (*iam.Account, error) {
	s := c.store.Load()
	if s == nil {
		return nil, nil
	}
	if a := c.settings.Configured(id); a != nil {
		return a, nil
	}
	a, err := s.meta.Read(object.WithCaller(ctx, nil), &metapb.Query{Q: &metapb.Query_Caller{Caller: &metapb.CallerQuery{Id: id}}})
	if err != nil {
		return nil, errs.Wrap("callers.Principal", err)
	}
	row := a.GetCaller()
	if row.GetCaller() == nil {
		return nil, nil
	}
	row.Key = &metapb.AccessKeyRow{Owner: id, Account: row.Caller.Account}
	account := c.accountOf(row.Key, row.Account)
	if account == nil {
		return nil, nil
	}
	var rights *iam.Rights
	switch row.Caller.Kind {
	case object.KindRole:
		rights = c.roleRights(row, account, &Session{Name: "session"}, a.Index)
	case object.KindGroup:
		rights = &iam.Rights{ARN: iam.ARN(account.AccountID, "group", row.Caller.Path, row.Caller.Name), Policies: c.policiesOf(row)}
	default:
		rights = c.rightsOf(row, account, a.Index)
	}
	if rights == nil {
		return nil, nil
	}
	if err := c.useLoginAsName(ctx, s, row.Caller, rights); err != nil {
		return nil, err
	}
	account.Stored = iam.NewStored(rights)
	return account, nil
}
