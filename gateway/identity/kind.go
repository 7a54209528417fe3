package identity

import (
	"slices"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// A kind describes a type of identity, such as user, group or role, so that the types can share
// code.
type kind struct {
	// number is the Kind of the rows, such as object.KindUser.
	number  uint32
	noun    string // as in action names, such as "User"
	prefix  string // first letters of the unique IDs
	nameMax int
}

var (
	users  = kind{object.KindUser, "User", "AIDA", nameMax}
	groups = kind{object.KindGroup, "Group", "AGPA", longNameMax}
	roles  = kind{object.KindRole, "Role", "AROA", nameMax}

	// holders are the kinds of identities that can have policies.
	holders = []kind{users, groups, roles}
)

// arnKind returns the resource type that ARNs use for the kind, such as "user".
func (k kind) arnKind() string { return strings.ToLower(k.noun) }

// Holder names the user, group or role that a request or response refers to. Only one of its fields
// applies.
type Holder struct {
	UserName  string `json:",omitempty"`
	GroupName string `json:",omitempty"`
	RoleName  string `json:",omitempty"`
}

func (h *Holder) name(k kind) string {
	switch k.number {
	case object.KindUser:
		return h.UserName
	case object.KindGroup:
		return h.GroupName
	}
	return h.RoleName
}

func holder(k kind, name string) Holder {
	switch k.number {
	case object.KindUser:
		return Holder{UserName: name}
	case object.KindGroup:
		return Holder{GroupName: name}
	}
	return Holder{RoleName: name}
}

// findOrSelf finds a user like find, but treats an empty name as the caller.
func (d *Draft) findOrSelf(user string) (*metapb.IdentityRow, error) {
	if user == "" {
		return d.self()
	}
	return d.find(users, user)
}

// find reads the identity of kind k with the given name, and authorizes the action on it. It
// returns a NoSuchEntity error only after the authorization has succeeded.
func (d *Draft) find(k kind, name string) (*metapb.IdentityRow, error) {
	row, err := d.lookUp(k, name, d.ARN(k.arnKind(), "/", name))
	if err != nil {
		return nil, err
	}
	path, as := "/", name
	if row != nil {
		path, as = row.Path, row.Name
	}
	if err := d.authorizeRow(row, d.ARN(k.arnKind(), path, as)); err != nil {
		return nil, err
	}
	if row == nil {
		return nil, fail(NoSuchEntity, "The %s with name %s cannot be found.", k.arnKind(), name)
	}
	return row, nil
}

// self returns the caller's row and authorizes the action on it. For an account's root, this is the
// account's row.
func (d *Draft) self() (*metapb.IdentityRow, error) {
	who, id := d.ask.Who, d.change.Account
	if r := who.Rights(); r != nil && !r.Root {
		id = r.CallerRules.ID
	}
	rows, err := d.ByID(id)
	if err != nil {
		return nil, err
	}
	var row *metapb.IdentityRow
	if len(rows) == 1 {
		row = rows[0]
	}
	if err := d.authorizeRow(row, who.ARN()); err != nil {
		return nil, err
	}
	switch {
	case row != nil && (row.Kind == object.KindUser || row.Kind == object.KindAccount):
		return row, nil
	// An account from the settings may have no stored row yet, since it needs one only for data such
	// as its access keys.
	case id == d.change.Account:
		return &metapb.IdentityRow{Id: id, Kind: object.KindAccount}, nil
	}
	return nil, fail(ValidationError, "Must specify userName when calling with non-User credentials")
}

// create validates and authorizes a new identity, checks that its name is unused, and returns its
// row. The caller must Put the row.
func (d *Draft) create(k kind, name, path, boundary string, tags []Tag) (*metapb.IdentityRow, error) {
	if err := d.checkNewName(k.noun+"Name", name, k.nameMax); err != nil {
		return nil, err
	}
	path, err := checkPath(path)
	if err != nil {
		return nil, err
	}
	if boundary != "" {
		return nil, fail(NotImplemented, "Permissions boundaries are not implemented.")
	}
	old, err := d.Named(k.number, name)
	if err != nil {
		return nil, err
	}
	if err := d.May(d.ARN(k.arnKind(), path, name)); err != nil {
		return nil, err
	}
	if old != nil {
		return nil, fail(EntityAlreadyExists, "%s with name %s already exists.", k.noun, old.Name)
	}
	row := &metapb.IdentityRow{Id: newID(k.prefix), Kind: k.number, Name: name, Path: path, CreatedMs: now()}
	if err := setTags(row, tags); err != nil {
		return row, err
	}
	return row, d.takeNameFromLDAP(k, name)
}

// rename changes an identity's name and path, and authorizes the action on the new ARN. An empty
// name or path is left unchanged.
func (d *Draft) rename(k kind, row *metapb.IdentityRow, name, path string) error {
	if row.Ldap != nil {
		return fail(InvalidInput, "The name and the path of %s come from the LDAP directory, and cannot be changed.", row.Name)
	}
	if path != "" {
		p, err := checkPath(path)
		if err != nil {
			return err
		}
		row.Path = p
	}
	if name != "" {
		if err := checkName("New"+k.noun+"Name", name, k.nameMax); err != nil {
			return err
		}
		old, err := d.Named(k.number, name)
		if err != nil {
			return err
		}
		if old != nil && old.Id != row.Id {
			return fail(EntityAlreadyExists, "%s with name %s already exists.", k.noun, old.Name)
		}
		row.Name = name
	}
	if err := d.authorizeRow(row, d.ARN(k.arnKind(), row.Path, row.Name)); err != nil {
		return err
	}
	d.Put(row)
	return d.takeNameFromLDAP(k, row.Name)
}

// addForceDenials makes a forced deletion fail if a policy denies one of the actions that it
// includes: detaching policies, deleting inline policies and removing users from groups.
func (d *Draft) addForceDenials(k kind, force bool) {
	if !force {
		return
	}
	of := iam.Action(k.noun)
	d.rule.denyOnly = append(d.rule.denyOnly, "iam:Detach"+of+"Policy", "iam:Delete"+of+"Policy")
	if k.number != object.KindRole {
		d.rule.denyOnly = append(d.rule.denyOnly, "iam:RemoveUserFromGroup")
	}
}

// remove deletes a user, group or role. Without force, the identity must have no access keys,
// policies or group memberships. With force, they are removed too. If that affects more than
// removeBatchMax other rows, remove handles one batch and sets d.runAgain.
func (d *Draft) remove(row *metapb.IdentityRow, force bool) error {
	if row.Kind == object.KindGroup {
		if err := d.readMembers(removeBatchMax+1, row); err != nil {
			return err
		}
	}
	if !force {
		if err := checkDeletable(row); err != nil {
			return err
		}
		d.Delete(row.Id)
		return nil
	}
	if err := d.checkForcedDelete(row); err != nil {
		return err
	}
	for _, key := range row.AccessKeys {
		d.DeleteKey(key)
	}
	named := row.Members
	d.runAgain = len(named) > removeBatchMax
	named = slices.Clone(named[:min(len(named), removeBatchMax)])
	others, err := d.ByID(named...)
	if err != nil {
		return err
	}
	for _, o := range others { // remove the references to the deleted identity
		o.Members, o.Groups = without(o.Members, row.Id), without(o.Groups, row.Id)
		d.Put(o)
	}
	if !d.runAgain {
		d.Delete(row.Id)
		return nil
	}
	gone := func(id string) bool { return slices.Contains(named, id) }
	row.Groups = slices.DeleteFunc(row.Groups, gone)
	row.Members = slices.DeleteFunc(row.Members, gone)
	row.Attached = slices.DeleteFunc(row.Attached, gone)
	row.AccessKeys = nil
	d.Put(row)
	return nil
}

// checkForcedDelete refuses to delete an identity together with its keys, policies and memberships
// if a policy explicitly denies the action that would remove one of them separately.
func (d *Draft) checkForcedDelete(row *metapb.IdentityRow) error {
	if row.Kind == object.KindPolicy { // a policy has no keys, policies or groups
		return nil
	}
	of := iam.Action(nounOf(row))
	if len(row.AccessKeys) > 0 {
		if err := d.checkNotDenied("iam:DeleteAccessKey", row); err != nil {
			return err
		}
	}
	if row.Login != nil {
		if err := d.checkNotDenied("iam:DeleteLoginProfile", row); err != nil {
			return err
		}
	}
	if len(row.Inline) > 0 {
		if err := d.checkNotDenied("iam:Delete"+of+"Policy", row); err != nil {
			return err
		}
	}
	policies, err := d.attachedPolicies(row)
	if err != nil {
		return err
	}
	for _, p := range policies {
		d.attachmentARN = []string{p.PolicyArn}
		err := d.checkNotDenied("iam:Detach"+of+"Policy", row)
		d.attachmentARN = nil
		if err != nil {
			return err
		}
	}
	in, err := d.ByID(row.Groups...)
	if err != nil {
		return err
	}
	for _, group := range in {
		if err := d.checkNotDenied("iam:RemoveUserFromGroup", group); err != nil {
			return err
		}
	}
	return nil
}

// removeBatchMax is the maximum number of related rows that one commit updates or deletes when an
// identity or an account is deleted.
const removeBatchMax = 100

func attachedOwnPolicies(row *metapb.IdentityRow) []string {
	return slices.DeleteFunc(slices.Clone(row.Attached), func(id string) bool { return strings.HasPrefix(id, builtinPrefix) })
}

// checkDeletable returns a DeleteConflict error if an identity still has a password, access keys,
// policies, groups or members.
func checkDeletable(row *metapb.IdentityRow) error {
	if row.Login != nil {
		return fail(DeleteConflict, "Cannot delete entity, must delete login profile first.")
	}
	for _, has := range []struct {
		n    int
		what string
	}{
		{len(row.AccessKeys), "must delete access keys first."},
		{len(row.Attached), "must detach all policies first."},
		{len(row.Inline), "must delete policies first."},
		{len(row.Groups), "must remove users from group first."},
		{len(row.Members), "must remove users from group first."},
	} {
		if has.n > 0 {
			return fail(DeleteConflict, "Cannot delete entity, %s", has.what)
		}
	}
	return nil
}
