package identity

import (
	"slices"

	"minikv/gateway/auth/iam"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// User describes a user in API responses.
type User struct {
	Path       string
	UserName   string `json:",omitempty"` // absent for the account's root user
	UserId     string
	Arn        string
	CreateDate Time
	Tags       []Tag  `json:",omitempty"`
	Status     string `json:",omitempty"` // Inactive if the user is disabled, otherwise absent

	HasPassword    bool   `json:",omitempty"`
	DN             string `json:",omitempty"` // set for a user of the LDAP directory
	Login          string `json:",omitempty"` // the name with which a directory user signs in
	NotInDirectory bool   `json:",omitempty"` // the user has left the LDAP directory, and is locked out
}

func (d *Draft) userOf(row *metapb.IdentityRow) *User {
	if row.Kind == object.KindAccount {
		who := d.ask.Who
		return &User{Path: "/", UserId: who.AccountID, Arn: "arn:aws:iam::" + who.AccountID + ":root", CreateDate: Time(row.CreatedMs)}
	}
	status := ""
	if row.Disabled {
		status = "Inactive"
	}
	return &User{
		Status: status, Path: row.Path, UserName: row.Name, UserId: row.Id, Arn: d.ARN("user", row.Path, row.Name),
		CreateDate: Time(row.CreatedMs), Tags: tagsOf(row),
		HasPassword: row.Login != nil, DN: row.Ldap.GetDn(), Login: row.Ldap.GetLogin(), NotInDirectory: row.Ldap.GetMissing(),
	}
}

// setUserDisabled disables or enables a user. A directory user has a row for each DN that its entry
// has had. All of them change, so that moving the entry back does not undo the change.
func (d *Draft) setUserDisabled(user *metapb.IdentityRow, disable bool) error {
	user.Disabled = disable
	d.Put(user)
	if user.Ldap.GetUuid() == "" {
		return nil
	}
	all, err := d.ldapUsers()
	for _, row := range all {
		if row.Id == user.Id || row.Ldap.Uuid != user.Ldap.Uuid || row.Disabled == disable {
			continue
		}
		if err := d.authorizeRow(row, d.ARN("user", row.Path, row.Name)); err != nil {
			return err
		}
		row.Disabled = disable
		d.Put(row)
	}
	return err
}

var userActions = []Verb{
	newAction("CreateUser", func(d *Draft, q *struct {
		UserName, Path, PermissionsBoundary string
		Tags                                []Tag
	}) (any, error) {
		row, err := d.create(users, q.UserName, q.Path, q.PermissionsBoundary, q.Tags)
		if err != nil {
			return nil, err
		}
		d.Put(row)
		return struct{ User *User }{d.userOf(row)}, nil
	}),
	newAction("GetUser", func(d *Draft, q *struct{ UserName string }) (any, error) {
		row, err := d.findOrSelf(q.UserName)
		if err != nil {
			return nil, err
		}
		return struct{ User *User }{d.userOf(row)}, nil
	}),
	newListing("ListUsers", func(d *Draft, q *Paging) (any, error) {
		rows, page, err := d.list(object.KindUser, q)
		if err != nil {
			return nil, err
		}
		if err := d.May(d.ARN("user", q.PathPrefix, "")); err != nil {
			return nil, err
		}
		return struct {
			Users []*User
			Page
		}{each(rows, d.userOf), page}, nil
	}),
	newAction("UpdateUser", func(d *Draft, q *struct{ UserName, NewUserName, NewPath string }) (any, error) {
		row, err := d.find(users, q.UserName)
		if err != nil {
			return nil, err
		}
		return nil, d.rename(users, row, q.NewUserName, q.NewPath)
	}),
	newAction("DeleteUser", func(d *Draft, q *struct {
		UserName string
		Force    bool // also removes keys, policies and memberships; a minikv extension
	}) (any, error) {
		d.addForceDenials(users, q.Force)
		row, err := d.find(users, q.UserName)
		if err != nil {
			return nil, err
		}
		return nil, d.remove(row, q.Force)
	}),
	// UpdateUserStatus is a minikv extension. While a user is inactive, all of its access keys are
	// rejected.
	newAction("UpdateUserStatus", func(d *Draft, q *struct{ UserName, Status string }) (any, error) {
		d.rule.denyOnly = []iam.Action{userStatusOp(q.Status == "Inactive").admin}
		row, err := d.find(users, q.UserName)
		if err == nil && q.Status != "Active" && q.Status != "Inactive" {
			err = fail(ValidationError, "Value %q at 'status' must be Active or Inactive.", q.Status)
		}
		if err != nil {
			return nil, err
		}
		return nil, d.setUserDisabled(row, q.Status == "Inactive")
	}),
	newListing("ListGroupsForUser", func(d *Draft, q *struct {
		UserName string
		Paging
	}) (any, error) {
		row, err := d.find(users, q.UserName)
		if err != nil {
			return nil, err
		}
		all, err := d.groupsOfUser(row)
		if err != nil {
			return nil, err
		}
		return d.groupsPage(all, &q.Paging)
	}),
}

// each returns the results of applying f to every element. The result is never nil, so that an
// empty list is encoded as [] instead of null.
func each[T, U any](all []T, f func(T) U) []U {
	out := make([]U, len(all))
	for i, x := range all {
		out[i] = f(x)
	}
	return out
}

func without(all []string, s string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(x string) bool { return x == s })
}
