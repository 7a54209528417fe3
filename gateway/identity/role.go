package identity

import (
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Length of sessions of roles, in seconds.
const (
	sessionDefault = 3600
	sessionMax     = 43200
)

// Role as answers have it.
type Role struct {
	Path, RoleName, RoleId, Arn string
	CreateDate                  Time
	AssumeRolePolicyDocument    Document
	Description                 string `json:",omitempty"`
	MaxSessionDuration          int
	Tags                        []Tag `json:",omitempty"`
}

func (d *Draft) roleOf(row *metapb.IdentityRow) *Role {
	return &Role{
		row.Path, row.Name, row.Id, d.ARN("role", row.Path, row.Name), Time(row.CreatedMs), Document(row.Trust),
		row.Description, int(row.SessionMaxS), tagsOf(row),
	}
}

var roleActions = []Verb{
	newAction("CreateRole", func(d *Draft, q *struct {
		RoleName, Path, PermissionsBoundary   string
		AssumeRolePolicyDocument, Description string
		MaxSessionDuration                    int
		Tags                                  []Tag
	}) (any, error) {
		row, err := d.create(roles, q.RoleName, q.Path, q.PermissionsBoundary, q.Tags)
		if err == nil {
			err = d.setTrust(row, q.AssumeRolePolicyDocument)
		}
		if err == nil {
			err = setMaxSessionDuration(row, q.MaxSessionDuration)
		}
		if err != nil {
			return nil, err
		}
		row.Description = q.Description
		d.Put(row)
		return struct{ Role *Role }{d.roleOf(row)}, nil
	}),
	newAction("GetRole", func(d *Draft, q *struct{ RoleName string }) (any, error) {
		row, err := d.find(roles, q.RoleName)
		if err != nil {
			return nil, err
		}
		return struct{ Role *Role }{d.roleOf(row)}, nil
	}),
	newAction("ListRoles", func(d *Draft, q *Paging) (any, error) {
		rows, page, err := d.list(object.KindRole, q)
		if err == nil {
			err = d.May(d.ARN("role", q.PathPrefix, ""))
		}
		if err != nil {
			return nil, err
		}
		return struct {
			Roles []*Role
			Page
		}{each(rows, d.roleOf), page}, nil
	}),
	newAction("UpdateRole", func(d *Draft, q *struct {
		RoleName           string
		Description        *string // none: it stays
		MaxSessionDuration int
	}) (any, error) {
		row, err := d.find(roles, q.RoleName)
		if err == nil {
			err = setMaxSessionDuration(row, q.MaxSessionDuration)
		}
		if err != nil {
			return nil, err
		}
		if q.Description != nil {
			row.Description = *q.Description
		}
		d.Put(row)
		return struct{}{}, nil
	}),
	newAction("UpdateRoleDescription", func(d *Draft, q *struct{ RoleName, Description string }) (any, error) {
		row, err := d.find(roles, q.RoleName)
		if err != nil {
			return nil, err
		}
		row.Description = q.Description
		d.Put(row)
		return struct{ Role *Role }{d.roleOf(row)}, nil
	}),
	newAction("UpdateAssumeRolePolicy", func(d *Draft, q *struct{ RoleName, PolicyDocument string }) (any, error) {
		row, err := d.find(roles, q.RoleName)
		if err == nil {
			err = d.setTrust(row, q.PolicyDocument)
		}
		if err != nil {
			return nil, err
		}
		d.Put(row)
		return nil, nil
	}),
	newAction("DeleteRole", func(d *Draft, q *struct {
		RoleName string
		Force    bool // beyond AWS: with all that it has
	}) (any, error) {
		d.addForceDenials(roles, q.Force)
		row, err := d.find(roles, q.RoleName)
		if err == nil {
			err = d.remove(row, q.Force)
		}
		return nil, err
	}),
	// There are no instances, and so no profiles: tools ask before they delete a role.
	newAction("ListInstanceProfilesForRole", func(d *Draft, q *struct{ RoleName string }) (any, error) {
		_, err := d.find(roles, q.RoleName)
		return struct {
			InstanceProfiles []string
			Page
		}{}, err
	}),
}

func setMaxSessionDuration(row *metapb.IdentityRow, seconds int) error {
	switch {
	case seconds == 0 && row.SessionMaxS == 0:
		row.SessionMaxS = sessionDefault
	case seconds != 0 && (seconds < sessionDefault || seconds > sessionMax):
		return fail(ValidationError, "Value %d at 'maxSessionDuration' must be from %d to %d.", seconds, sessionDefault, sessionMax)
	case seconds != 0:
		row.SessionMaxS = uint32(seconds)
	}
	return nil
}
