package identity

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/internal/client/ldap"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// blockedByImport is the name of an inline policy that denies everything. It stands in for a policy
// with a Deny that could not be imported. Leaving the user or group out, as the import does with
// local ones, would not be enough: a directory user could sign in through another group.
const blockedByImport = "blocked-by-import"

func denyPolicy(action iam.Action) string {
	return `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":["` + string(action) + `"],"Resource":["*"]}]}`
}

// ldapHolders collects the directory users or groups of the source, by distinctLDAPName.
type ldapHolders map[string]*sourceHolder

func (all ldapHolders) add(dn string, policies []string) {
	name := distinctLDAPName(dn)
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
	if err != nil {
		return t, err
	}
	if row == nil {
		return t, fail(NoSuchEntity, "The LDAP directory has no such %s within ldap.%[1]s-base.", k.arnKind())
	}
	i.atSource[k.arnKind()+" "+row.Name] = true
	t.Made = row == d.unstored.row
	if t.Made {
		if err := i.mayCreate(k.arnKind(), ldapName(want.name)); err != nil {
			return t, err
		}
	}
	source, err := i.resolvePolicies(d, want.policies)
	if err != nil {
		return t, err
	}
	if slices.Contains(row.Attached, iam.SelfService) {
		source.all = append(source.all, iam.SelfService)
	}
	t.Why = source.why
	same := slices.Equal(sorted(row.Attached), uniqueSorted(source.all)) && maps.Equal(object.Names(row.Inline), object.Names(source.inline))
	onlySignedIn := row.Imported == "" && !hasOwnPolicies(row)
	switch {
	case same && !t.Made:
		return t, nil
	// A row that only a sign-in has created has nothing that the import could overwrite.
	case i.owns(row) || onlySignedIn:
		row.Attached, row.Inline = uniqueSorted(source.all), source.inline
		t.Updated = !t.Made
		row.Imported = i.stampOf(row)
	// An administrator has given the row other policies. The source's Denies must still arrive with
	// the Allows of its groups, but only once, so that the administrator can replace them.
	case len(source.denying)+len(source.inline) > 0 && !i.fromThisSource(row.Imported):
		// This stamp matches no content, so later imports count the row as changed here.
		row.Imported = i.source + " -"
		row.Attached = uniqueSorted(slices.Concat(row.Attached, source.denying))
		row.Inline = object.Pairs(object.Names(slices.Concat(row.Inline, source.inline)))
		t.Why = strings.TrimSpace("It already has other policies here, so only those with a Deny were added. " + t.Why)
	case len(source.denying)+len(source.inline) > 0:
		return t, errDiffers(k.arnKind(), row.Name, "other policies, which may lack a Deny of the source")
	default:
		return t, errDiffers(k.arnKind(), row.Name, "other policies")
	}
	d.Put(row)
	return t, nil
}

// sourcePolicies are the local counterparts of the policies that a DN has at the source.
type sourcePolicies struct {
	all, denying []string       // the IDs of the imported policies, and of those with a Deny
	inline       []*metapb.Pair // blockedByImport, or nothing
	why          string         // why a policy is missing
}

func uniqueSorted(all []string) []string { return slices.Compact(sorted(all)) }

func (i *importer) resolvePolicies(d *Draft, names []string) (p sourcePolicies, err error) {
	for _, name := range names {
		denies := strings.Contains(string(i.all.Policies[name]), `"Deny"`)
		switch e, failed := errors.AsType[*Error](i.checkImported(KindPolicy, []string{name})); {
		case failed && denies:
			p.inline = []*metapb.Pair{{Name: blockedByImport, Value: denyPolicy("*")}}
			p.why = e.Message + " That policy has a Deny, so the inline policy " + blockedByImport + " denies everything."
		case failed:
			p.why = cmp.Or(p.why, e.Message)
		case i.policies[name] != "":
			_, id, err := d.findAttachable(i.policies[name])
			if err != nil {
				return p, err
			}
			p.all = append(p.all, id)
			if denies {
				p.denying = append(p.denying, id)
			}
		}
	}
	return p, nil
}

// ldapKeyOwner returns the row of the directory user with a DN. dependencyErr is set if the user or
// one of its groups differs from the source, in which case no key may be added.
func (i *importer) ldapKeyOwner(d *Draft, dn string) (owner *metapb.IdentityRow, dependencyErr, err error) {
	dependencyErr = i.checkImported(KindUser, []string{distinctLDAPName(dn)})
	owner, err = d.storedLDAPRow(users, dn)
	switch {
	case err != nil:
		return nil, dependencyErr, err
	case owner == nil:
		return nil, dependencyErr, fail(NoSuchEntity, "It belongs to the LDAP user %s, who was not imported.", dn)
	case dependencyErr != nil:
		return owner, dependencyErr, nil
	}
	dns := each(owner.GetLdap().GetGroups(), (*metapb.Pair).GetValue)
	return owner, i.checkImported(KindGroup, each(dns, distinctLDAPName)), nil
}
