package meta

import (
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// caller returns all rows that determine the permissions of an access key, a user or a role.
func (v *view) caller(q *metapb.CallerQuery) (*metapb.CallerAnswer, error) {
	a, id := new(metapb.CallerAnswer), q.Id
	if q.AccessKey != "" {
		key := new(metapb.AccessKeyRow)
		if found, err := load(v.s, accessKeyKey(q.AccessKey), key); err != nil || !found {
			return a, err
		}
		a.Key, id = key, key.Owner
	}
	var err error
	if a.Caller, err = v.identity(id); err != nil || a.Caller == nil {
		return a, err
	}
	if a.Account, err = v.identity(a.Caller.Account); err != nil {
		return a, err
	}
	// The state of a directory user is expressed in fields that gateways of every release enforce.
	a.Caller.Disabled = a.Caller.Disabled || a.Caller.Ldap.GetMissing()
	groups, err := v.groupsOf(a.Caller)
	if err != nil {
		return a, err
	}
	attached := a.Caller.Attached
	for _, id := range groups {
		group, err := v.identity(id)
		if err != nil {
			return a, err
		}
		if group != nil {
			group.Members = nil // irrelevant to authorization, and possibly long
			a.Groups = append(a.Groups, group)
			attached = append(attached, group.Attached...)
		}
	}
	had := map[string]bool{}
	for _, id := range attached {
		if had[id] {
			continue
		}
		had[id] = true
		p, err := v.identity(id)
		if err != nil {
			return a, err
		}
		if p != nil { // built-in policies have no row
			p.Members = nil
			a.Policies = append(a.Policies, p)
		}
	}
	return a, nil
}

// groupsOf returns the IDs of a user's groups, including its LDAP groups that have a row.
func (v *view) groupsOf(user *metapb.IdentityRow) ([]string, error) {
	ids := slices.Clone(user.Groups)
	for _, group := range user.Ldap.GetGroups() {
		id, found, err := v.s.Get(nil, identityNamed(user.Account, object.KindGroup, group.Name))
		if err != nil {
			return nil, err
		}
		if found {
			ids = append(ids, string(id))
		}
	}
	return ids, nil
}

// identity returns the row of the identity with the given ID, or nil if there is none.
func (v *view) identity(id string) (*metapb.IdentityRow, error) {
	row := new(metapb.IdentityRow)
	found, err := load(v.s, identityKey(id), row)
	if err != nil || !found {
		return nil, err
	}
	return row, nil
}

func (v *view) identities(q *metapb.IdentitiesQuery) (*metapb.IdentitiesAnswer, error) {
	a, err := v.identityRows(q)
	if err != nil {
		return nil, err
	}
	c := new(metapb.ClusterRow)
	if _, err := load(v.s, clusterKey, c); err != nil || !indexesMembers.at(c.GetLevel()) {
		return a, err
	}
	a.MembersIndexed = true
	// Gateways that do not know the membership index set no limit, and get all members.
	limit := math.MaxInt32
	if q.MembersMax != nil {
		limit = int(min(*q.MembersMax, math.MaxInt32))
	}
	for _, row := range a.Rows {
		if err := v.fillMembers(row, limit); err != nil {
			return nil, err
		}
	}
	return a, nil
}

// identityRows returns the access keys and identities of an account that q selects.
func (v *view) identityRows(q *metapb.IdentitiesQuery) (*metapb.IdentitiesAnswer, error) {
	a, changed := new(metapb.IdentitiesAnswer), new(metapb.ChangedRow)
	if _, err := load(v.s, changedKey(q.Account), changed); err != nil {
		return nil, err
	}
	a.Any = changed.Any
	for _, key := range q.AccessKeys {
		row := new(metapb.AccessKeyRow)
		if found, err := load(v.s, accessKeyKey(key), row); err != nil {
			return nil, err
		} else if found && row.Account == q.Account {
			a.Keys = append(a.Keys, row)
		}
	}
	// A name takes precedence over IDs. With neither, the query lists the identities of a kind.
	ids := q.Ids
	switch {
	case q.Name != "":
		id, found, err := v.s.Get(nil, identityNamed(q.Account, q.Kind, q.Name))
		if err != nil || !found {
			return a, err
		}
		ids = []string{string(id)}
	case len(ids) == 0 && q.Kind != 0:
		return a, v.identityPage(q, a)
	}
	for _, id := range ids {
		row, err := v.identity(id)
		if err != nil {
			return nil, err
		}
		// Of another account, only the account's own row is visible.
		if row != nil && (row.Account == q.Account || row.Kind == object.KindAccount) {
			a.Rows = append(a.Rows, row)
		}
	}
	return a, nil
}

// identityPageMax is the total size of rows, in bytes, after which a page of identities ends.
const identityPageMax = 4 << 20

// identityPage adds a page of the identities of one kind to a, sorted by name.
func (v *view) identityPage(q *metapb.IdentitiesQuery, a *metapb.IdentitiesAnswer) error {
	all, size := identityNamed(q.Account, q.Kind, ""), 0
	lower := all
	if q.After != "" {
		lower = append(identityNamed(q.Account, q.Kind, q.After), 0)
	}
	limit := int(clampLimit(q.Limit, queueLimitDefault, listLimitMax))
	return scan(v.s, lower, prefixEnd(all), func(_, id []byte) (bool, error) {
		if len(a.Rows) == limit || size > identityPageMax {
			a.Truncated = true
			return false, nil
		}
		row, err := v.identity(string(id))
		if err == nil && row != nil {
			a.Rows = append(a.Rows, row)
			size += proto.Size(row)
		}
		return true, err
	})
}
