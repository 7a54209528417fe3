package identity

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"minikv/gateway/iam"
	"minikv/gateway/minioadmin"
	"minikv/internal/ldap"
	"minikv/proto/metapb"
)

// blockedByImport is the name of an inline policy that denies everything. It stands in for a policy
// with a Deny that could not be imported. Leaving the user or group out, as the import does with
// local ones, would not be enough: a directory user could sign in through another group.
const blockedByImport = "blocked-by-import"

func denyPolicy(action iam.Action) string {
	return `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":["` + string(action) + `"],"Resource":["*"]}]}`
}

// ldapHolders collects the directory users or groups of the source, by the name of their row.
type ldapHolders map[string]*sourceHolder

func (all ldapHolders) add(dn string, policies []string) {
	name := ldapName(dn)
	if all[name] == nil {
		all[name] = &sourceHolder{name: dn}
	}
	all[name].policies = append(all[name].policies, policies...)
}

// isLDAPKey reports whether an access key of the source belongs to a directory user.
func isLDAPKey(key minioadmin.ServiceAccount) bool {
	return key.Claims["ldapUser"] != nil && ldap.NormalizeDN(key.Parent) != ""
}

// importLDAP imports the policies of directory groups and users, and the users who own access keys.
// It looks each one up in the directory, because an export lacks the users' current groups.
func (i *importer) importLDAP() error {
	holders := map[kind]ldapHolders{groups: {}, users: {}}
	for _, dn := range slices.Sorted(maps.Keys(i.all.GroupPolicies)) {
		if _, local := i.all.Groups[dn]; !local && ldap.NormalizeDN(dn) != "" {
			holders[groups].add(dn, policyList(i.all.GroupPolicies[dn]))
		}
	}
	for _, mappings := range []map[string]minioadmin.Mapping{i.all.OtherPolicies, i.all.UserPolicies} {
		for _, dn := range slices.Sorted(maps.Keys(mappings)) {
			if _, local := i.all.Users[dn]; !local && ldap.NormalizeDN(dn) != "" {
				holders[users].add(dn, policyList(mappings[dn]))
			}
		}
	}
	for _, key := range i.all.Keys {
		if isLDAPKey(key) {
			holders[users].add(key.Parent, nil)
		}
	}
	for _, k := range []kind{groups, users} {
		for _, name := range slices.Sorted(maps.Keys(holders[k])) {
			want := holders[k][name]
			if err := i.importOne(k.arnKind(), name, func(d *Draft) (Taken, error) { return i.importLDAPHolder(d, k, want) }); err != nil {
				return err
			}
			i.results[len(i.results)-1].Name = want.name
		}
	}
	return nil
}

func (i *importer) importLDAPHolder(d *Draft, k kind, want *sourceHolder) (t Taken, err error) {
	row, err := d.lookUp(k, LDAPPrefix+want.name, "*")
	if err == nil && row == nil {
		err = fail(NoSuchEntity, "The LDAP directory has no such %s within ldap.%[1]s-base.", k.arnKind())
	}
	if err != nil {
		return t, err
	}
	if t.Made = row == d.unstored.row; t.Made {
		if err := i.mayCreate(k.arnKind(), row.Name); err != nil {
			return t, err
		}
	}
	// A row that only a sign-in has created has nothing that the import could overwrite.
	owned := i.owns(row) || row.Imported == "" && !hasOwnPolicies(row)
	attached, inline := sorted(row.Attached), row.Inline
	var arns []string
	if slices.Contains(attached, iam.SelfService) {
		arns = append(arns, iam.SelfService)
	}
	row.Inline = nil
	for _, name := range want.policies {
		switch e, failed := errors.AsType[*Error](i.checkImported(KindPolicy, []string{name})); {
		case failed && strings.Contains(string(i.all.Policies[name]), `"Deny"`):
			row.Inline = []*metapb.Pair{{Name: blockedByImport, Value: denyPolicy("*")}}
			t.Why = e.Message + " That policy has a Deny, so the inline policy " + blockedByImport + " denies everything."
		case failed && t.Why == "":
			t.Why = e.Message
		case !failed && i.policies[name] != "":
			arns = append(arns, i.policies[name])
		}
	}
	if err := d.setPolicies(k, row, arns); err != nil {
		return t, err
	}
	sameInline := slices.EqualFunc(inline, row.Inline, func(a, b *metapb.Pair) bool { return a.Value == b.Value })
	t.Updated = !t.Made && (!sameInline || !slices.Equal(attached, sorted(row.Attached)))
	if t.Updated && !owned {
		return t, errDiffers(k.arnKind(), row.Name, "other policies")
	}
	if t.Made || t.Updated {
		row.Imported = i.stampOf(row)
		d.Put(row)
	}
	return t, nil
}

// ldapKeyOwner returns the row of the directory user with a DN. dependencyErr is set if the user or
// one of its groups differs from the source, in which case no key may be added.
func (i *importer) ldapKeyOwner(d *Draft, dn string) (owner *metapb.IdentityRow, dependencyErr, err error) {
	dependencyErr = i.checkImported(KindUser, []string{ldapName(dn)})
	if owner, err = d.Named(users.number, ldapName(dn)); err == nil && owner == nil {
		err = fail(NoSuchEntity, "It belongs to the LDAP user %s, who was not imported.", dn)
	}
	if dependencyErr == nil {
		dependencyErr = i.checkImported(KindGroup, each(owner.GetLdap().GetGroups(), (*metapb.Pair).GetName))
	}
	return owner, dependencyErr, err
}
