package identity

import (
	"cmp"
	"slices"
	"strings"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// groupsMax is the maximum number of groups that a user can belong to.
const groupsMax = 100

// Group describes a group in API responses.
type Group struct {
	Path, GroupName, GroupId, Arn string
	CreateDate                    Time
	DN                            string `json:",omitempty"` // set for a group of the LDAP directory
}

func (d *Draft) groupOf(row *metapb.IdentityRow) *Group {
	return &Group{row.Path, row.Name, row.Id, d.ARN("group", row.Path, row.Name), Time(row.CreatedMs), row.Ldap.GetDn()}
}

func byName(a, b *metapb.IdentityRow) int {
	return cmp.Compare(strings.ToLower(a.Name), strings.ToLower(b.Name))
}

func nameOf(row *metapb.IdentityRow) string { return strings.ToLower(row.Name) }

func (d *Draft) groupsPage(all []*metapb.IdentityRow, q *Paging) (any, error) {
	rows, page, err := paginate(all, nameOf, q)
	return struct {
		Groups []*Group
		Page
	}{each(rows, d.groupOf), page}, err
}

var groupActions = []Verb{
	newAction("CreateGroup", func(d *Draft, q *struct{ GroupName, Path string }) (any, error) {
		row, err := d.create(groups, q.GroupName, q.Path, "", nil)
		if err != nil {
			return nil, err
		}
		d.Put(row)
		return struct{ Group *Group }{d.groupOf(row)}, nil
	}),
	newListing("GetGroup", func(d *Draft, q *struct {
		GroupName string
		Paging
	}) (any, error) {
		row, err := d.find(groups, q.GroupName)
		if err != nil {
			return nil, err
		}
		all, err := d.membersOf(row)
		if err != nil {
			return nil, err
		}
		rows, page, err := paginate(all, nameOf, &q.Paging)
		return struct {
			Group *Group
			Users []*User
			Page
		}{d.groupOf(row), each(rows, d.userOf), page}, err
	}),
	newListing("ListGroups", func(d *Draft, q *Paging) (any, error) {
		rows, page, err := d.list(object.KindGroup, q)
		if err != nil {
			return nil, err
		}
		if err := d.May(d.ARN("group", q.PathPrefix, "")); err != nil {
			return nil, err
		}
		return struct {
			Groups []*Group
			Page
		}{each(rows, d.groupOf), page}, nil
	}),
	newAction("UpdateGroup", func(d *Draft, q *struct{ GroupName, NewGroupName, NewPath string }) (any, error) {
		row, err := d.find(groups, q.GroupName)
		if err != nil {
			return nil, err
		}
		return nil, d.rename(groups, row, q.NewGroupName, q.NewPath)
	}),
	newAction("DeleteGroup", func(d *Draft, q *struct {
		GroupName string
		Force     bool // also removes members and policies; a minikv extension
	}) (any, error) {
		d.addForceDenials(groups, q.Force)
		row, err := d.find(groups, q.GroupName)
		if err != nil {
			return nil, err
		}
		return nil, d.remove(row, q.Force)
	}),
	newAction("AddUserToGroup", func(d *Draft, q *struct{ GroupName, UserName string }) (any, error) {
		group, user, err := d.findGroupAndUser(q.GroupName, q.UserName)
		if err != nil || slices.Contains(user.Groups, group.Id) {
			return nil, err
		}
		return nil, d.addToGroup(group, user)
	}),
	newAction("RemoveUserFromGroup", func(d *Draft, q *struct{ GroupName, UserName string }) (any, error) {
		group, user, err := d.findGroupAndUser(q.GroupName, q.UserName)
		if err != nil || !slices.Contains(user.Groups, group.Id) {
			return nil, err
		}
		d.removeFromGroup(group, user)
		return nil, nil
	}),
}

// addToGroup adds user to group. The user must not be a member yet.
func (d *Draft) addToGroup(group, user *metapb.IdentityRow) error {
	switch {
	case group.Ldap != nil:
		return checkLocalGroup(group)
	case len(user.Groups) >= groupsMax:
		return fail(LimitExceeded, "A user can be in at most %d groups.", groupsMax)
	}
	user.Groups = append(user.Groups, group.Id)
	d.Put(user)
	return nil
}

func (d *Draft) removeFromGroup(group, user *metapb.IdentityRow) {
	user.Groups = without(user.Groups, group.Id)
	d.Put(user)
}

// findGroupAndUser finds a group and a user by name. The action is authorized on the group only.
func (d *Draft) findGroupAndUser(group, user string) (g, u *metapb.IdentityRow, err error) {
	if g, err = d.find(groups, group); err != nil {
		return nil, nil, err
	}
	if err = checkLocalGroup(g); err != nil {
		return nil, nil, err
	}
	if u, err = d.lookUp(users, user, d.arnOf(g)); err == nil && u == nil {
		err = fail(NoSuchEntity, "The user with name %s cannot be found.", user)
	}
	return g, u, err
}
