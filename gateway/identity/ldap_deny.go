package identity

// This file keeps a Deny from being lost when the directory stops showing a group or a user.

import (
	"context"
	"maps"
	"slices"

	"minikv/gateway/auth/credcache"
	"minikv/internal/client/ldap"
	"minikv/internal/policy"
	"minikv/proto/metapb"
)

// rootReader returns a Draft that only reads. runAsServer could wait for the retry slot, which the
// calling action may hold.
func (x *Directory) rootReader(ctx context.Context) *Draft {
	return &Draft{dir: x, ctx: ctx, ask: new(Ask), change: metapb.ChangeIdentity{Account: x.root().CanonicalID}}
}

// checkLDAPGroups returns an error if the users that were read on conn may lack a group that
// restricts them. It returns the state of each group with policies by DN. It calls progress, if
// that is set, after each one.
func (x *Directory) checkLDAPGroups(
	ctx context.Context, conn *ldap.Conn, progress func(context.Context) error,
) (map[string]ldap.GroupState, error) {
	d := x.rootReader(ctx)
	stored, err := d.ldapGroups()
	if err != nil {
		return nil, err
	}
	states := map[string]ldap.GroupState{}
	for _, group := range stored.withPolicies() {
		dn := group.Ldap.Dn
		if states[dn], err = conn.GroupState(dn); err != nil {
			return nil, err
		}
		if states[dn] == ldap.GroupAbsent && conn.Referral() != "" {
			if err := conn.CheckNotReferred(dn); err != nil {
				return nil, err
			}
		}
		if progress != nil {
			if err := progress(ctx); err != nil {
				return nil, err
			}
		}
	}
	settingsWork := slices.Contains(slices.Collect(maps.Values(states)), ldap.GroupSearchable)
	for _, group := range stored.withPolicies() {
		if err := d.checkDenyApplies(group, states[group.Ldap.Dn], settingsWork); err != nil {
			return nil, err
		}
	}
	return states, nil
}

// checkDenyApplies returns an error if a group has a Deny and a mistake hides its members. Settings
// may exclude a group on purpose, so they count as a mistake only if they work for no group, and
// would take the Deny from a known user.
func (d *Draft) checkDenyApplies(group *metapb.IdentityRow, state ldap.GroupState, settingsWork bool) error {
	mistake := state == ldap.GroupHidden
	if state == ldap.GroupExcluded && !settingsWork {
		known, err := d.ldapUsers()
		if err != nil {
			return err
		}
		mistake = slices.ContainsFunc(known, func(user *metapb.IdentityRow) bool { return isInLDAPGroup(user, group) })
	}
	if !mistake {
		return nil
	}
	if denies, err := d.hasDeny(group); err != nil || !denies {
		return err
	}
	return state.DenyError(group.Ldap.Dn)
}

// startsDisabled reports whether the new row of a user must wait for an administrator. Neither a
// move nor a return may enable a disabled user, and a return without a UUID may not shed a Deny.
func (d *Draft) startsDisabled(user *ldap.User) (bool, error) {
	all, err := d.ldapUsers()
	if err != nil {
		return false, err
	}
	for _, old := range all {
		if !mayBeSamePerson(old.Ldap, user) {
			continue
		}
		if old.Disabled {
			return true, nil
		}
		if moved := !ldap.SameDN(old.Ldap.Dn, user.DN); moved {
			continue
		}
		localGroups, err := d.ByID(old.Groups...)
		if err != nil {
			return false, err
		}
		for _, holder := range append(localGroups, old) {
			if denies, err := d.hasDeny(holder); err != nil || denies {
				return denies, err
			}
		}
	}
	return false, nil
}

// hasDeny reports whether an inline or customer managed policy of a user or group has a Deny.
func (d *Draft) hasDeny(holder *metapb.IdentityRow) (bool, error) {
	attached, err := d.ByID(attachedOwnPolicies(holder)...)
	if err != nil {
		return false, err
	}
	documents := each(holder.Inline, (*metapb.Pair).GetValue)
	for _, row := range attached {
		documents = append(documents, credcache.DefaultVersion(row).GetDocument())
	}
	return slices.ContainsFunc(documents, func(text string) bool {
		p, err := policy.ParseIdentity([]byte(text))
		return err != nil || p.HasDeny()
	}), nil
}
