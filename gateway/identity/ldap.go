package identity

// This file keeps the rows of the users and groups of an LDAP directory. They are ordinary rows of
// root's account, whose names are derived from their DNs. A row is stored when it first gets
// something of its own, such as a policy, or when its user signs in.

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"encoding/hex"
	"errors"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/auth/iam"
	"minikv/internal/client/ldap"
	"minikv/internal/lettercase"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Neither prefix is allowed in the name of a local user or group.
const (
	ldapNamePrefix = "ldap~" // begins a generated name
	// LDAPPrefix, followed by a login or a DN, stands for a generated name in requests.
	LDAPPrefix = "ldap:"
)

// ldapConnsMax limits the connections that requests have open to the directory.
const ldapConnsMax = 16

// IsLDAPName reports whether a name in a request is that of a directory user or group.
func IsLDAPName(name string) bool {
	return strings.HasPrefix(name, LDAPPrefix) || strings.HasPrefix(name, ldapNamePrefix)
}

// HasLDAP reports whether an LDAP directory is configured.
func (x *Directory) HasLDAP() bool { return x.ldap.Enabled() }

func errNoLDAP() error {
	return fail(InvalidInput, "No LDAP directory is configured: set ldap.address (docs/guides/ldap.md).")
}

// askLDAP calls f with a connection to the directory. Its error is an *Error with details that only
// administrators may see.
func (x *Directory) askLDAP(ctx context.Context, f func(*ldap.Conn) error) error {
	if !x.HasLDAP() {
		return errNoLDAP()
	}
	select {
	case x.ldapConns <- struct{}{}:
		defer func() { <-x.ldapConns }()
	case <-ctx.Done():
		return ctx.Err()
	}
	conn, err := x.ldap.Connect(ctx)
	if err != nil {
		return ldapError(err)
	}
	defer conn.Close()
	if err := f(conn); err != nil {
		return ldapError(err)
	}
	return nil
}

// ldapError converts an error of the directory to an *Error.
func ldapError(err error) error {
	code := ldapUnavailable
	if ldap.IsPermanent(err) {
		code = ldapMisconfigured
	}
	return fail(code, "The LDAP directory cannot be used: %s", err)
}

// lookUp returns the user, group or role with a name, or nil. Unlike Named, it validates the name
// and understands LDAPPrefix. The row of a directory entry may not be stored yet. lookUp asks the
// directory only if the caller may perform the action on the resource arn.
func (d *Draft) lookUp(k kind, name, arn string) (*metapb.IdentityRow, error) {
	entry, ofLDAP := strings.CutPrefix(name, LDAPPrefix)
	if !ofLDAP || k == roles {
		if err := checkStoredName(k, name); err != nil {
			return nil, err
		}
		return d.Named(k.number, name)
	}
	stored, err := d.storedLDAPRow(k, entry)
	if err != nil || (stored != nil && k == groups) {
		return stored, err
	}
	inRootAccount := d.dir.root != nil && d.dir.root().CanonicalID == d.change.Account
	if !inRootAccount { // no other account has entries of the directory
		return stored, nil
	}
	// The login or DN may have passed to another person since the last round of the worker.
	row, err := d.fetchLDAPRowIfAllowed(k, entry, arn)
	// A stored user can still be managed during an outage, and after it has left the directory.
	if _, refused := errors.AsType[*Error](err); row == nil && stored != nil && (err == nil || refused) {
		return stored, nil
	}
	return row, err
}

// fetchLDAPRowIfAllowed authorizes the action on the resource arn, and then calls fetchLDAPRow.
func (d *Draft) fetchLDAPRowIfAllowed(k kind, entry, arn string) (*metapb.IdentityRow, error) {
	if err := d.May(arn); err != nil {
		return nil, err
	}
	return d.fetchLDAPRow(k, entry)
}

// storedLDAPRow returns the stored row for a DN or login, or nil if there is none or it is
// ambiguous. It prefers a user who is in the directory.
func (d *Draft) storedLDAPRow(k kind, entry string) (row *metapb.IdentityRow, err error) {
	var rows []*metapb.IdentityRow
	switch {
	case k == groups:
		_, row, err = d.storedLDAPGroup(entry)
		return row, err
	case ldap.NormalizeDN(entry) != "":
		rows, err = d.usersNamed(ldapName(entry))
		rows = slices.DeleteFunc(rows, func(row *metapb.IdentityRow) bool { return !ldap.SameDN(row.Ldap.Dn, entry) })
	default:
		rows, err = d.ldapUsers()
		login := lettercase.Fold(entry)
		rows = slices.DeleteFunc(rows, func(row *metapb.IdentityRow) bool { return lettercase.Fold(row.Ldap.Login) != login })
	}
	if len(rows) > 1 {
		rows = slices.DeleteFunc(rows, func(row *metapb.IdentityRow) bool { return hasLeft(row.Ldap) })
	}
	if err != nil || len(rows) != 1 {
		return nil, err
	}
	return rows[0], nil
}

// ldapUsers returns all stored directory users.
func (d *Draft) ldapUsers() ([]*metapb.IdentityRow, error) { return d.usersNamed(ldapNamePrefix) }

// usersNamed returns the users whose names begin with prefix and are longer.
func (d *Draft) usersNamed(prefix string) (all []*metapb.IdentityRow, err error) {
	// The first page is short, because there is usually one such user or none.
	limit := uint32(2)
	for after, more := prefix, true; more; limit = pageMax {
		var rows []*metapb.IdentityRow
		if rows, more, err = d.Page(object.KindUser, after, limit); err != nil {
			return nil, err
		}
		for _, row := range rows {
			if !strings.HasPrefix(row.Name, prefix) {
				return all, nil
			}
			all, after = append(all, row), row.Name
		}
	}
	return all, nil
}

// takeNameFromLDAP is called when a local user gets a name. It rewrites the rows of the directory
// users with that login, so that gateways reload them and no longer give them that aws:username.
func (d *Draft) takeNameFromLDAP(k kind, name string) error {
	if k != users {
		return nil
	}
	rows, err := d.ldapUsers()
	for _, row := range rows {
		if strings.EqualFold(row.Ldap.Login, name) {
			d.Put(row)
		}
	}
	return err
}

// fetchLDAPRow returns the row for the directory's entry with a DN or login, or nil if the
// directory has none. The caller must Put the row to store it.
func (d *Draft) fetchLDAPRow(k kind, entry string) (*metapb.IdentityRow, error) {
	var user *ldap.User
	var group string
	isDN := ldap.NormalizeDN(entry) != ""
	if k == groups && !isDN {
		return nil, fail(ValidationError, "An LDAP group is named by its DN, such as cn=dev,ou=groups,dc=example,dc=org, and not by %q.", entry)
	}
	err := d.dir.askLDAP(d.ctx, func(conn *ldap.Conn) (err error) {
		switch {
		case k == groups:
			group, err = conn.Group(entry)
		case isDN:
			user, err = conn.UserByDN(entry)
		default:
			user, err = conn.UserByLogin(entry)
		}
		if user != nil {
			_, err = d.dir.checkLDAPGroups(d.ctx, conn, nil)
		}
		return err
	})
	switch {
	case err != nil:
		return nil, err
	case user == nil && group == "":
		return nil, nil
	case user != nil:
		row, _, err := d.ldapUserRow(user)
		return row, err
	}
	name, row, err := d.storedLDAPGroup(group)
	if err == nil && row == nil {
		row = d.newLDAPRow(groups, &metapb.LdapEntry{Dn: group})
		row.Name = name
	}
	return row, err
}

// unstoredRow is the row of a directory entry that is stored only if the action calls Put with it.
type unstoredRow struct {
	row *metapb.IdentityRow
	// replaces is the row of an earlier entry with the same DN, which is locked out, or nil.
	replaces *metapb.IdentityRow
}

func (d *Draft) newLDAPRow(k kind, entry *metapb.LdapEntry) *metapb.IdentityRow {
	d.unstored = unstoredRow{row: &metapb.IdentityRow{
		Id: newID(k.prefix), Kind: k.number, Account: d.change.Account, Name: ldapName(entry.Dn), Path: "/", CreatedMs: now(), Ldap: entry,
	}}
	return d.unstored.row
}

// ldapUserRow returns the row for a user of the directory, with the directory's current data, and
// reports whether that differs from what is stored.
func (d *Draft) ldapUserRow(user *ldap.User) (row *metapb.IdentityRow, changed bool, err error) {
	sameDN, err := d.usersNamed(ldapName(user.DN))
	if err != nil {
		return nil, false, err
	}
	sameDN = slices.DeleteFunc(sameDN, func(old *metapb.IdentityRow) bool { return !mayBeSameEntry(old.Ldap, user) })
	known, err := d.ldapGroups()
	if err != nil {
		return nil, false, err
	}
	var replaces *metapb.IdentityRow
	for _, old := range sameDN {
		stored := old.Ldap
		old.Ldap = updatedEntry(stored, user, known)
		if !old.Ldap.Missing {
			return old, !proto.Equal(stored, old.Ldap), nil
		}
		if !hasLeft(stored) {
			replaces = old
		}
	}
	row = d.newLDAPRow(users, updatedEntry(new(metapb.LdapEntry), user, known))
	row.Attached, d.unstored.replaces = []string{iam.SelfService}, replaces
	// Policies of buckets and the history refer to the name and the ID. Both are therefore new for a
	// new entry, and the same for a user who signs in again after an administrator removed the row.
	sum := sha256.Sum256([]byte(row.Account + " " + row.Name + " " + cmp.Or(user.UUID, rand.Text())))
	row.Name, row.Id = row.Name+"-"+hex.EncodeToString(sum[:3]), users.prefix+base32.StdEncoding.EncodeToString(sum[:10])

	row.Disabled, err = d.startsDisabled(user)
	return row, true, err
}

// mayBeSameEntry reports whether a stored entry has the DN or the UUID of a user.
func mayBeSameEntry(stored *metapb.LdapEntry, user *ldap.User) bool {
	return ldap.SameDN(stored.Dn, user.DN) || mayBeSamePerson(stored, user)
}

// mayBeSamePerson compares the UUIDs, or the DNs if a UUID is unknown.
func mayBeSamePerson(stored *metapb.LdapEntry, user *ldap.User) bool {
	if stored.Uuid == "" || user.UUID == "" {
		return ldap.SameDN(stored.Dn, user.DN)
	}
	return stored.Uuid == user.UUID
}

// hasLeft reports whether the directory has answered that a user is gone or inactive.
func hasLeft(stored *metapb.LdapEntry) bool { return stored.Missing && stored.SessionNonce == "" }

// isSuspended reports whether a user is locked out only because it cannot be read. Such an entry is
// marked as missing, which every release enforces, but keeps its nonce.
func isSuspended(stored *metapb.LdapEntry) bool { return stored.Missing && stored.SessionNonce != "" }

// isSameUser reports whether user, which may be nil, is the entry that was stored, and not a new
// one with the same DN. Without both UUIDs, a user keeps its access but cannot regain it.
func isSameUser(stored *metapb.LdapEntry, user *ldap.User) bool {
	if user == nil {
		return false
	}
	if stored.Uuid == "" || user.UUID == "" {
		return !hasLeft(stored)
	}
	return stored.Uuid == user.UUID
}

// updatedEntry returns what to store for a user, given the directory's entry at its DN or nil.
func updatedEntry(stored *metapb.LdapEntry, user *ldap.User, known ldapGroups) *metapb.LdapEntry {
	if !isSameUser(stored, user) || user.Inactive { // without the nonce, old sessions stay invalid if the user returns
		return &metapb.LdapEntry{Dn: stored.Dn, Login: stored.Login, Uuid: stored.Uuid, Missing: true}
	}
	in := make(map[string]string, len(user.Groups))
	for _, dn := range user.Groups {
		in[known.nameOf(dn)] = dn
	}
	return &metapb.LdapEntry{
		Dn: user.DN, Login: user.Login, Uuid: cmp.Or(user.UUID, stored.Uuid), Groups: object.Pairs(in),
		SessionNonce: cmp.Or(stored.SessionNonce, rand.Text()),
	}
}

func isInLDAPGroup(user, group *metapb.IdentityRow) bool {
	return slices.ContainsFunc(user.Ldap.GetGroups(), func(in *metapb.Pair) bool { return in.Name == group.Name })
}

// isInGroup reports whether a user is a member of a local group or an LDAP group.
func isInGroup(user, group *metapb.IdentityRow) bool {
	return slices.Contains(user.Groups, group.Id) || isInLDAPGroup(user, group)
}

// groupsOfUser returns a user's local groups, and its LDAP groups that have a row.
func (d *Draft) groupsOfUser(user *metapb.IdentityRow) ([]*metapb.IdentityRow, error) {
	if len(user.Ldap.GetGroups()) == 0 {
		return d.ByID(user.Groups...)
	}
	all, err := d.listAll(object.KindGroup)
	return slices.DeleteFunc(all, func(group *metapb.IdentityRow) bool { return !isInGroup(user, group) }), err
}

// checkLocalGroup refuses a change of the members of an LDAP group.
func checkLocalGroup(group *metapb.IdentityRow) error {
	if group.Ldap != nil {
		return fail(InvalidInput, "The members of %s come from the LDAP directory: change them there.", group.Ldap.Dn)
	}
	return nil
}

// hasOwnPolicies reports whether a user or group has a policy other than the self-service policy.
func hasOwnPolicies(row *metapb.IdentityRow) bool {
	return len(row.Inline)+len(without(row.Attached, iam.SelfService)) > 0
}

// hasAnyPolicy reports whether an administrator has given a policy to a user or one of its groups.
func (d *Draft) hasAnyPolicy(user *metapb.IdentityRow) (bool, error) {
	in, err := d.groupsOfUser(user)
	givesPolicy := func(group *metapb.IdentityRow) bool { return !group.Disabled && hasOwnPolicies(group) }
	return hasOwnPolicies(user) || slices.ContainsFunc(in, givesPolicy), err
}

func errNoPolicy(code Code, user *metapb.IdentityRow) error {
	return fail(code, "No policy is attached to %s or to any of its groups. An administrator must attach one.", user.Ldap.Dn)
}
