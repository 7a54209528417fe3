package identity

import (
	"cmp"
	"slices"
	"strings"

	"minikv/gateway/iam"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// kind of those that have policies.
type kind struct {
	number  uint32
	noun    string // User
	prefix  string // of ids
	nameMax int
}

var (
	users  = kind{object.KindUser, "User", "AIDA", nameMax}
	groups = kind{object.KindGroup, "Group", "AGPA", longNameMax}
	roles  = kind{object.KindRole, "Role", "AROA", nameMax}

	holders = []kind{users, groups, roles}
)

// arnKind is the word in ARNs.
func (k kind) arnKind() string { return strings.ToLower(k.noun) }

// Holder names one of them in a request or an answer.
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

// findOrSelf is find for the few verbs to which a user without a name is the caller.
func (d *Draft) findOrSelf(user string) (*metapb.IdentityRow, error) {
	if user == "" {
		return d.self()
	}
	return d.find(users, user)
}

// find reads the one that a request names, and asks whether the caller may do the verb with it.
func (d *Draft) find(k kind, name string) (*metapb.IdentityRow, error) {
	if err := checkName(k.noun+"Name", name, k.nameMax); err != nil {
		return nil, err
	}
	row, err := d.Named(k.number, name)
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

// self is the row of the caller: a user, or the account for its root.
func (d *Draft) self() (*metapb.IdentityRow, error) {
	who, id := d.ask.Who, d.change.Account
	if r := who.Rights(); r != nil && !r.Root {
		id = r.CallerRules.ID
	}
	rows, err := d.ByID(id)
	var row *metapb.IdentityRow
	if len(rows) == 1 {
		row = rows[0]
	}
	if err == nil {
		err = d.authorizeRow(row, who.ARN())
	}
	switch {
	case err != nil:
		return nil, err
	case row != nil && (row.Kind == object.KindUser || row.Kind == object.KindAccount):
		return row, nil
	case id == d.change.Account: // it needs a row only for its keys
		return &metapb.IdentityRow{Id: id, Kind: object.KindAccount}, nil
	}
	return nil, fail(ValidationError, "Must specify userName when calling with non-User credentials")
}

// create checks a new one, and that its name is free.
func (d *Draft) create(k kind, name, path, boundary string, tags []Tag) (*metapb.IdentityRow, error) {
	if err := checkName(k.noun+"Name", name, k.nameMax); err != nil {
		return nil, err
	}
	path, err := checkPath(path)
	if err == nil && boundary != "" {
		err = fail(NotImplemented, "Permissions boundaries are not implemented.")
	}
	if err != nil {
		return nil, err
	}
	old, err := d.Named(k.number, name)
	if err == nil {
		err = d.May(d.ARN(k.arnKind(), path, name))
	}
	if err != nil {
		return nil, err
	}
	if old != nil {
		return nil, fail(EntityAlreadyExists, "%s with name %s already exists.", k.noun, old.Name)
	}
	row := &metapb.IdentityRow{Id: newID(k.prefix), Kind: k.number, Name: name, Path: path, CreatedMs: now()}
	return row, setTags(row, tags)
}

// rename gives another name or path; "": it keeps that.
func (d *Draft) rename(k kind, row *metapb.IdentityRow, name, path string) error {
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
	return nil
}

// addForceDenials has a Deny count on what AWS has verbs for, and removing one by force does along
// with it.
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

// remove deletes one that has nothing any more; force: with all that it has.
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
	if !d.membersIndexed { // its groups and policies list it
		named = slices.Concat(row.Groups, row.Members, attachedOwnPolicies(row))
	}
	d.runAgain = len(named) > removeBatchMax
	named = slices.Clone(named[:min(len(named), removeBatchMax)])
	others, err := d.ByID(named...)
	if err != nil {
		return err
	}
	for _, o := range others { // who names it
		o.Members, o.Groups = without(o.Members, row.Id), without(o.Groups, row.Id)
		d.Put(o)
	}
	if !d.runAgain {
		d.Delete(row.Id)
		return nil
	}
	gone := func(id string) bool { return slices.Contains(named, id) }
	row.Groups, row.Members, row.Attached = slices.DeleteFunc(row.Groups, gone), slices.DeleteFunc(row.Members, gone), slices.DeleteFunc(row.Attached, gone)
	row.AccessKeys = nil
	d.Put(row)
	return nil
}

// checkForcedDelete refuses to remove an identity together with its keys, policies and memberships
// if a policy denies removing one of them by its own verb.
func (d *Draft) checkForcedDelete(row *metapb.IdentityRow) error {
	if row.Kind == object.KindPolicy { // it has none of these
		return nil
	}
	of := iam.Action(nounOf(row))
	var refusals []error
	if len(row.AccessKeys) > 0 {
		refusals = append(refusals, d.checkNotDenied("iam:DeleteAccessKey", row))
	}
	if len(row.Inline) > 0 {
		refusals = append(refusals, d.checkNotDenied("iam:Delete"+of+"Policy", row))
	}
	policies, err := d.attachedPolicies(row)
	if err != nil {
		return err
	}
	for _, p := range policies {
		d.attachmentARN = []string{p.PolicyArn}
		refusals = append(refusals, d.checkNotDenied("iam:Detach"+of+"Policy", row))
	}
	d.attachmentARN = nil
	in, err := d.ByID(row.Groups...)
	if err != nil {
		return err
	}
	for _, group := range in {
		refusals = append(refusals, d.checkNotDenied("iam:RemoveUserFromGroup", group))
	}
	return cmp.Or(refusals...)
}

// removeBatchMax is how many others one change takes what is removed out of.
const removeBatchMax = 100

func attachedOwnPolicies(row *metapb.IdentityRow) []string {
	return slices.DeleteFunc(slices.Clone(row.Attached), func(id string) bool { return strings.HasPrefix(id, builtinPrefix) })
}

// checkDeletable refuses to remove what still has something.
func checkDeletable(row *metapb.IdentityRow) error {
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
