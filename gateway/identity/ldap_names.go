package identity

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"minikv/internal/client/ldap"
	"minikv/internal/lazyregexp"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

var notInLDAPName = lazyregexp.New(`[^a-z0-9._]+`)

// ldapName returns the usual name of the group with a DN, such as ldap~dev-0123456789abcdef. DNs
// that look alike share it. The name of a user has a further suffix, because several people can
// have a DN one after the other.
func ldapName(dn string) string { return hashedLDAPName(dn, cmp.Or(ldap.NormalizeDN(dn), dn)) }

// exactLDAPName returns a name that a DN shares with no other entry of the directory.
func exactLDAPName(dn string) string { return hashedLDAPName(dn, "exact "+ldap.ExactDN(dn)) }

// distinctLDAPName returns the usual name, unless that would lose a part of the DN's spelling.
func distinctLDAPName(dn string) string {
	if normalized := ldap.NormalizeDN(dn); normalized == "" || normalized == ldap.ExactDN(dn) {
		return ldapName(dn)
	}
	return exactLDAPName(dn)
}

func hashedLDAPName(dn, hashed string) string {
	sum := sha256.Sum256([]byte(hashed))
	label := notInLDAPName.ReplaceAllString(ldap.FirstValue(dn), "_")
	return ldapNamePrefix + label[:min(len(label), 24)] + "-" + hex.EncodeToString(sum[:8])
}

// ldapGroups holds the stored directory groups by name.
type ldapGroups map[string]*metapb.IdentityRow

func (d *Draft) ldapGroups() (ldapGroups, error) {
	rows, err := d.listAll(object.KindGroup)
	stored := ldapGroups{}
	for _, row := range rows {
		if row.Ldap != nil {
			stored[row.Name] = row
		}
	}
	return stored, err
}

// withPolicies returns the groups that have policies, sorted by name.
func (stored ldapGroups) withPolicies() (rows []*metapb.IdentityRow) {
	for _, row := range stored {
		if hasOwnPolicies(row) {
			rows = append(rows, row)
		}
	}
	slices.SortFunc(rows, byName)
	return rows
}

// nameOf returns the name that the row of the group with a DN has, or will get. Release e603bd8
// gave every group the usual name, so such a row belongs to the DN that it records.
func (stored ldapGroups) nameOf(dn string) string {
	usual, exact := ldapName(dn), exactLDAPName(dn)
	switch {
	case stored[exact] != nil:
		return exact
	case stored[usual] == nil:
		return distinctLDAPName(dn)
	case ldap.SameDN(stored[usual].Ldap.Dn, dn):
		return usual
	}
	return exact
}

// storedLDAPGroup returns the name of the group with a DN, and its row or nil.
func (d *Draft) storedLDAPGroup(dn string) (name string, row *metapb.IdentityRow, err error) {
	stored := ldapGroups{}
	for _, name := range []string{ldapName(dn), exactLDAPName(dn)} {
		if stored[name], err = d.Named(object.KindGroup, name); err != nil {
			return "", nil, err
		}
	}
	name = stored.nameOf(dn)
	return name, stored[name], nil
}
