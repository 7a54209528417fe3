package identity

import (
	"slices"

	"minikv/internal/client/ldap"
	"minikv/proto/metapb"
)

// minioLDAPActions are the calls of `mc idp ldap policy` and `mc idp ldap accesskey`. They are the
// calls for local users, with logins and DNs as names.
var minioLDAPActions = []Verb{
	newAction("idp/ldap/policy/attach", func(d *Draft, q *minioChange) (any, error) {
		return minioAttachPolicies(d, &minioChange{q.Policies, ldapAlias(q.User), ldapAlias(q.Group)})
	}),
	newAction("idp/ldap/policy/detach", func(d *Draft, q *minioChange) (any, error) {
		return minioDetachPolicies(d, &minioChange{q.Policies, ldapAlias(q.User), ldapAlias(q.Group)})
	}),
	newListing("idp/ldap/policy-entities", func(d *Draft, q *minioEntitiesRequest) (any, error) {
		d.authorizeAs(opListEntities)
		arn := d.ARN("policy", "", "")
		all, err := d.ldapUsers()
		if err != nil {
			return nil, err
		}
		if err := d.May(arn); err != nil {
			return nil, err
		}
		for k, names := range map[kind][]string{users: q.User, groups: q.Group} {
			for i, name := range names {
				row, err := d.lookUp(k, LDAPPrefix+name, arn)
				if err != nil {
					return nil, err
				}
				names[i] = row.GetLdap().GetDn()
				if k == users && row != nil && row == d.unstored.row {
					all = append(all, row)
				}
			}
		}
		d.unstored = unstoredRow{}
		return d.minioEntities(q, all, true)
	}),
	newAction("idp/ldap/add-service-account", func(d *Draft, q *minioNewKey) (any, error) {
		return d.minioAddKey(q, func(name string) (*metapb.IdentityRow, error) {
			owner, err := d.ldapOwner(name)
			if err != nil {
				return nil, err
			}
			hasPolicy, err := d.hasAnyPolicy(owner)
			if err == nil && !hasPolicy {
				err = errNoPolicy(noMinIOUser, owner)
			}
			return owner, err
		})
	}),
	newListing("idp/ldap/list-access-keys-bulk", func(d *Draft, q *struct {
		UserDNs  []string
		All      bool
		ListType string
	}) (any, error) {
		d.authorizeAs(opListKeys)
		owners, err := d.keyOwners(q.All, q.UserDNs, d.ldapOwner)
		if err != nil {
			return nil, err
		}
		d.unstored = unstoredRow{}
		owners = slices.DeleteFunc(owners, func(row *metapb.IdentityRow) bool { return row.Ldap == nil })
		switch q.ListType {
		case "sts-only":
			return nil, fail(NotImplemented, "Temporary credentials are not stored, so they cannot be listed.")
		case "users-only":
			for _, owner := range owners {
				owner.AccessKeys = nil
			}
		}
		return d.serviceAccounts(owners...)
	}),
}

// ldapAlias returns the name that stands for a login or DN in requests. It keeps an empty name.
func ldapAlias(name string) string {
	if name == "" {
		return ""
	}
	return LDAPPrefix + name
}

// aliasIfDN returns the alias of a name that is a DN, unless a local user or group has that name.
func (d *Draft) aliasIfDN(k kind, name string) (string, error) {
	if !d.dir.HasLDAP() || ldap.NormalizeDN(name) == "" {
		return name, nil
	}
	if checkName(k.noun, name, k.nameMax) != nil {
		return ldapAlias(name), nil
	}
	local, err := d.Named(k.number, name)
	if err != nil || local != nil {
		return name, err
	}
	return ldapAlias(name), nil
}

// ldapOwner is like minioOwner for a directory user.
func (d *Draft) ldapOwner(name string) (*metapb.IdentityRow, error) {
	// The access key of a local caller, such as root, may also be a login in the directory.
	if name != d.ask.Key || !d.ask.Who.Rights().FromLDAP() {
		name = ldapAlias(name)
	}
	owner, err := d.minioOwner(name)
	if err == nil && owner.Ldap == nil {
		err = fail(noMinIOUser, "The caller is not a user of the LDAP directory: name one.")
	}
	return owner, err
}

// minioHolderName returns the name under which MinIO's clients know a user or group.
func minioHolderName(row *metapb.IdentityRow) string {
	if row.Ldap != nil && !hasLeft(row.Ldap) { // the DN of a former user may be another's
		return row.Ldap.Dn
	}
	return row.Name
}
