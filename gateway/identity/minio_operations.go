package identity

import (
	"slices"
	"strings"

	"minikv/gateway/iam"
	"minikv/proto/metapb"
)

// operation is one thing that `mc admin` can do, and the verbs of the IAM and REST APIs that do the
// same. A Deny of its admin action refuses these verbs, and a Deny of one of them refuses the call
// of `mc admin`. An Allow of the admin action allows only that call.
type operation struct {
	admin       iam.Action
	equivalents []iam.Action // an Allow of all verbs and all needs allows the call, too
	needs       []iam.Action // verbs that the call includes, but that belong to another operation
	denyOnly    []iam.Action // further verbs, of which only a Deny counts
}

// operations has every operation that op has made.
var operations []*operation

func newOperation(admin iam.Action, equivalents, needs, denyOnly string) *operation {
	actions := func(s string) []iam.Action {
		return each(strings.Fields(s), func(name string) iam.Action { return iam.Action(name) })
	}
	o := &operation{admin, actions(equivalents), actions(needs), actions(denyOnly)}
	operations = append(operations, o)
	return o
}

const adminAttachPolicy = "admin:AttachUserOrGroupPolicy"

// The operations, as op(admin action, verbs, needs, also).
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

	opInfo     = newOperation("admin:ServerInfo", "iam:GetAccountSummary", "", "")
	opUsage    = newOperation("admin:DataUsageInfo", "usage:ListUsage", "", "")
	opGetQuota = newOperation("admin:GetBucketQuota", "usage:ListUsage", "", "")
	opSetQuota = newOperation("admin:SetBucketQuota", "usage:PutQuota", "", "")

	// No call of `mc admin` does these here, but they have the effect that the admin action names.
	_ = newOperation(adminAttachPolicy, "iam:AttachRolePolicy iam:DetachRolePolicy iam:PutUserPolicy iam:PutGroupPolicy iam:PutRolePolicy "+
		"iam:DeleteUserPolicy iam:DeleteGroupPolicy iam:DeleteRolePolicy", "", "")
	_ = newOperation("admin:GetPolicy", "iam:ListPolicyVersions iam:GetUserPolicy iam:GetGroupPolicy iam:GetRolePolicy", "", "")
	_ = newOperation("admin:ListServiceAccounts", "iam:GetAccessKeyLastUsed", "", "")
	_ = newOperation("admin:KMSCreateKey", "kms:CreateKey", "", "")
)

// userStatusOp is the operation that sets a user's status. One verb of IAM does both.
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

// adminActions are the admin actions whose Deny refuses a verb of the IAM or REST API. A verb
// without an operation counts under its own name, so that a Deny of admin:* refuses every verb.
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

// rule says which actions decide about a request, besides its own.
type rule struct {
	alternatives []iam.Action // an Allow of all of them allows the request, and a Deny of one refuses it
	denyOnly     []iam.Action // a Deny of one refuses it
}

// simulatedRule is the rule by which a request for an action would be decided.
func simulatedRule(action iam.Action) rule {
	if service, _, _ := strings.Cut(string(action), ":"); service != IAM && service != Usage {
		return rule{}
	}
	return rule{denyOnly: adminActions(action)}
}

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

// firstDeny is the first explicit Deny of one of the actions, or the zero Decision.
func firstDeny(r iam.Request, actions []iam.Action) iam.Decision {
	r.Implied = true
	for _, r.Action = range actions {
		if v := iam.DecideIdentity(&r); v.Denied {
			return v
		}
	}
	return iam.Decision{}
}

// authorizeAs has a call of MinIO's admin API authorized as an operation.
func (d *Draft) authorizeAs(o *operation) {
	d.action, d.rule = string(o.admin), rule{slices.Concat(o.equivalents, o.needs), o.denyOnly}
}

// authorizeAlso authorizes a second operation that a call of MinIO's admin API does on a user or
// group.
func (d *Draft) authorizeAlso(o *operation, row *metapb.IdentityRow) error {
	d.authorizeAs(o)
	return d.authorizeRow(row, d.arnOf(row))
}

// checkNotDenied refuses a request that includes the work of a verb on a row, if a policy
// explicitly denies that verb. It needs no Allow.
func (d *Draft) checkNotDenied(action iam.Action, row *metapb.IdentityRow) error {
	denial := d.denial(action, row)
	if !denial.Denied {
		return nil
	}
	return d.report(action, d.arnOf(row), denial)
}

func (d *Draft) denial(action iam.Action, row *metapb.IdentityRow) iam.Decision {
	d.resource = row
	defer func() { d.resource = nil }()
	return firstDeny(iam.Request{Who: d.ask.Who, Name: d.arnOf(row), Facts: d.conditionValues}, []iam.Action{action})
}
