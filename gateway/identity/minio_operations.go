package identity

import (
	"slices"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/proto/metapb"
)

// An operation links an admin: action of `mc admin` to the actions of the IAM and REST APIs that
// have the same effect. A Deny of the admin action also refuses those actions, and a Deny of one of
// those actions also refuses the `mc admin` call. An Allow of the admin action allows only the `mc
// admin` call.
type operation struct {
	admin       iam.Action
	equivalents []iam.Action // an Allow of all equivalents and all needs also allows the call
	needs       []iam.Action // actions that the call includes, but that belong to another operation
	denyOnly    []iam.Action // further actions, for which only a Deny matters
}

// operations lists every operation that newOperation has created.
var operations []*operation

// newOperation creates and registers an operation. Each string is a space-separated list of
// actions.
func newOperation(admin iam.Action, equivalents, needs, denyOnly string) *operation {
	actions := func(s string) []iam.Action {
		return each(strings.Fields(s), func(name string) iam.Action { return iam.Action(name) })
	}
	o := &operation{admin, actions(equivalents), actions(needs), actions(denyOnly)}
	operations = append(operations, o)
	return o
}

const adminAttachPolicy = "admin:AttachUserOrGroupPolicy"

// These are the operations of `mc admin`. The arguments are the admin action, equivalents, needs
// and denyOnly.
var (
	opAddUser     = newOperation("admin:CreateUser", "iam:CreateUser", "iam:CreateAccessKey", "")
	opRemoveUser  = newOperation("admin:DeleteUser", "iam:DeleteUser", "", "")
	opEnableUser  = newOperation("admin:EnableUser", "", "iam:UpdateUserStatus", "") // see userStatusOp
	opDisableUser = newOperation("admin:DisableUser", "", "iam:UpdateUserStatus", "")
	opGetUser     = newOperation("admin:GetUser", "iam:GetUser", "", "iam:ListGroupsForUser iam:ListAttachedUserPolicies")
	opListUsers   = newOperation("admin:ListUsers", "iam:ListUsers", "", "")

	opAddMembers    = newOperation("admin:AddUserToGroup", "iam:AddUserToGroup iam:CreateGroup", "", "")
	opRemoveMembers = newOperation("admin:RemoveUserFromGroup", "iam:RemoveUserFromGroup iam:DeleteGroup", "", "")
	opEnableGroup   = newOperation("admin:EnableGroup", "", "iam:UpdateGroupStatus", "")
	opDisableGroup  = newOperation("admin:DisableGroup", "", "iam:UpdateGroupStatus", "")
	opGetGroup      = newOperation("admin:GetGroup", "iam:GetGroup", "", "iam:ListAttachedGroupPolicies")
	opListGroups    = newOperation("admin:ListGroups", "iam:ListGroups", "", "")

	opPutPolicy    = newOperation("admin:CreatePolicy", "iam:CreatePolicy iam:CreatePolicyVersion", "", "iam:PutPolicy iam:SetDefaultPolicyVersion")
	opRemovePolicy = newOperation("admin:DeletePolicy", "iam:DeletePolicy", "", "iam:DeletePolicyVersion")
	opGetPolicy    = newOperation("admin:GetPolicy", "iam:GetPolicy iam:GetPolicyVersion", "", "")
	opListPolicies = newOperation("admin:ListUserPolicies", "iam:ListPolicies", "iam:GetPolicyVersion", "")
	opListEntities = newOperation("admin:ListUserPolicies", "iam:ListPolicies", "iam:ListUsers iam:ListGroups", "iam:ListEntitiesForPolicy")
	opAttach       = newOperation(adminAttachPolicy, "iam:AttachUserPolicy iam:AttachGroupPolicy", "", "")
	opDetach       = newOperation(adminAttachPolicy, "iam:DetachUserPolicy iam:DetachGroupPolicy", "", "")
	opSetPolicies  = newOperation(adminAttachPolicy, "iam:AttachUserPolicy iam:AttachGroupPolicy iam:DetachUserPolicy iam:DetachGroupPolicy", "", "")

	opAddKey    = newOperation("admin:CreateServiceAccount", "iam:CreateAccessKey", "", "")
	opUpdateKey = newOperation("admin:UpdateServiceAccount", "iam:UpdateAccessKey", "iam:CreateAccessKey", "")
	opRemoveKey = newOperation("admin:RemoveServiceAccount", "iam:DeleteAccessKey", "", "")
	opListKeys  = newOperation("admin:ListServiceAccounts", "iam:ListAccessKeys", "", "")

	opInfo        = newOperation("admin:ServerInfo", "iam:GetAccountSummary", "", "")
	opStorageInfo = newOperation("admin:StorageInfo", "", "iam:GetAccountSummary", "")
	opUsage       = newOperation("admin:DataUsageInfo", "usage:ListUsage", "", "")
	opGetQuota    = newOperation("admin:GetBucketQuota", "usage:ListUsage", "", "")
	opSetQuota    = newOperation("admin:SetBucketQuota", "usage:PutQuota", "", "")

	// No `mc admin` call maps to the following actions. They are registered so that a Deny of the
	// admin action with the same effect refuses them.
	_ = newOperation(adminAttachPolicy, "iam:AttachRolePolicy iam:DetachRolePolicy iam:PutUserPolicy iam:PutGroupPolicy iam:PutRolePolicy "+
		"iam:DeleteUserPolicy iam:DeleteGroupPolicy iam:DeleteRolePolicy", "", "")
	_ = newOperation("admin:GetPolicy", "iam:ListPolicyVersions iam:GetUserPolicy iam:GetGroupPolicy iam:GetRolePolicy", "", "")
	_ = newOperation("admin:ListServiceAccounts", "iam:GetAccessKeyLastUsed", "", "")
	_ = newOperation("admin:ListServiceAccounts", "iam:ListAllAccessKeys", "", "")
	_ = newOperation("admin:CreateUser", "iam:CreateLoginProfile iam:UpdateLoginProfile", "", "")
	_ = newOperation("admin:KMSCreateKey", "kms:CreateKey", "", "")
)

// userStatusOp returns the operation that disables or enables a user. The IAM API has the single
// action UpdateUserStatus for both.
func userStatusOp(disable bool) *operation {
	if disable {
		return opDisableUser
	}
	return opEnableUser
}

func groupStatusOp(disable bool) *operation {
	if disable {
		return opDisableGroup
	}
	return opEnableGroup
}

// adminActions returns the admin: actions whose Deny refuses an action of the IAM or REST API. An
// action that belongs to no operation maps to admin: followed by its own name, so that a Deny of
// admin:* refuses every action.
func adminActions(action iam.Action) (all []iam.Action) {
	for _, o := range operations {
		if slices.Contains(o.equivalents, action) || slices.Contains(o.denyOnly, action) {
			all = append(all, o.admin)
		}
	}
	_, name, _ := strings.Cut(string(action), ":")
	if all == nil {
		all = append(all, iam.Action("admin:"+name))
	}
	return all
}

// A rule lists the actions that affect a request's authorization in addition to the request's own
// action.
type rule struct {
	alternatives []iam.Action // an Allow of all allows the request, and a Deny of any refuses it
	denyOnly     []iam.Action // a Deny of any refuses the request
}

// simulatedRule returns the rule under which a real request for the action would be authorized, for
// use in simulations.
func simulatedRule(action iam.Action) rule {
	if service, _, _ := strings.Cut(string(action), ":"); service != IAM && service != Usage {
		return rule{}
	}
	return rule{denyOnly: adminActions(action)}
}

// decide evaluates r against the caller's identity policies. An explicit Deny of r's action or of
// any action in the rule refuses it. Otherwise it needs an Allow of its own action, or of all
// alternatives.
func (u rule) decide(r iam.Request) iam.Decision {
	own := iam.DecideIdentity(&r)
	if own.Denied {
		return own
	}
	if denial := firstDeny(r, u.denyOnly); denial.Denied {
		return denial
	}
	all := iam.Decision{Allowed: true}
	for _, r.Action = range u.alternatives {
		if v := iam.DecideIdentity(&r); v.Denied {
			return v
		} else if all.Allowed {
			all = v
		}
	}
	if own.Allowed || len(u.alternatives) == 0 {
		return own
	}
	return all
}

// firstDeny returns the first explicit Deny of one of the actions, or the zero Decision if there is
// none.
func firstDeny(r iam.Request, actions []iam.Action) iam.Decision {
	r.Implied = true
	for _, r.Action = range actions {
		if v := iam.DecideIdentity(&r); v.Denied {
			return v
		}
	}
	return iam.Decision{}
}

// authorizeAs selects the operation as which a call of MinIO's admin API is authorized from here
// on. It checks nothing itself.
func (d *Draft) authorizeAs(o *operation) {
	d.action, d.rule = string(o.admin), rule{slices.Concat(o.equivalents, o.needs), o.denyOnly}
}

// authorizeAlso authorizes a second operation that a call of MinIO's admin API performs on a user
// or group.
func (d *Draft) authorizeAlso(o *operation, row *metapb.IdentityRow) error {
	d.authorizeAs(o)
	return d.authorizeRow(row, d.arnOf(row))
}

// checkNotDenied returns an error if a policy explicitly denies the action on row. It is for
// requests that have the action's effect as a side effect, so no Allow is required.
func (d *Draft) checkNotDenied(action iam.Action, row *metapb.IdentityRow) error {
	denial := d.denial(action, row)
	if !denial.Denied {
		return nil
	}
	return d.report(action, d.arnOf(row), denial)
}

// denial returns the explicit Deny of the action on row, or the zero Decision if there is none.
func (d *Draft) denial(action iam.Action, row *metapb.IdentityRow) iam.Decision {
	d.resource = row
	defer func() { d.resource = nil }()
	return firstDeny(iam.Request{Who: d.ask.Who, Name: d.arnOf(row), Facts: d.conditionValues}, []iam.Action{action})
}
