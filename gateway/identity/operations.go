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
	admin iam.Action
	verbs []iam.Action // an Allow of all verbs and all needs allows the call, too
	needs []iam.Action // verbs that the call includes, but that belong to another operation
	also  []iam.Action // further verbs, of which only a Deny counts
}

// operations has every operation that op has made.
var operations []*operation

func op(admin iam.Action, verbs, needs, also string) *operation {
	actions := func(s string) []iam.Action {
		return each(strings.Fields(s), func(name string) iam.Action { return iam.Action(name) })
	}
	o := &operation{admin, actions(verbs), actions(needs), actions(also)}
	operations = append(operations, o)
	return o
}

const attachAction = "admin:AttachUserOrGroupPolicy"

// The operations, as op(admin action, verbs, needs, also).
var (
	opAddUser     = op("admin:CreateUser", "iam:CreateUser", "iam:CreateAccessKey", "")
	opRemoveUser  = op("admin:DeleteUser", "iam:DeleteUser", "", "")
	opEnableUser  = op("admin:EnableUser", "", "iam:UpdateUserStatus", "") // see userStatusOp
	opDisableUser = op("admin:DisableUser", "", "iam:UpdateUserStatus", "")
	opGetUser     = op("admin:GetUser", "iam:GetUser", "", "iam:ListGroupsForUser iam:ListAttachedUserPolicies")
	opListUsers   = op("admin:ListUsers", "iam:ListUsers", "", "")

	opAddMembers    = op("admin:AddUserToGroup", "iam:AddUserToGroup iam:CreateGroup", "", "")
	opRemoveMembers = op("admin:RemoveUserFromGroup", "iam:RemoveUserFromGroup iam:DeleteGroup", "", "")
	opEnableGroup   = op("admin:EnableGroup", "", "iam:UpdateGroupStatus", "")
	opDisableGroup  = op("admin:DisableGroup", "", "iam:UpdateGroupStatus", "")
	opGetGroup      = op("admin:GetGroup", "iam:GetGroup", "", "iam:ListAttachedGroupPolicies")
	opListGroups    = op("admin:ListGroups", "iam:ListGroups", "", "")

	opPutPolicy    = op("admin:CreatePolicy", "iam:CreatePolicy iam:CreatePolicyVersion", "", "iam:PutPolicy iam:SetDefaultPolicyVersion")
	opRemovePolicy = op("admin:DeletePolicy", "iam:DeletePolicy", "", "iam:DeletePolicyVersion")
	opGetPolicy    = op("admin:GetPolicy", "iam:GetPolicy iam:GetPolicyVersion", "", "")
	opListPolicies = op("admin:ListUserPolicies", "iam:ListPolicies", "iam:GetPolicyVersion", "")
	opListEntities = op("admin:ListUserPolicies", "iam:ListPolicies", "iam:ListUsers iam:ListGroups", "iam:ListEntitiesForPolicy")
	opAttach       = op(attachAction, "iam:AttachUserPolicy iam:AttachGroupPolicy", "", "")
	opDetach       = op(attachAction, "iam:DetachUserPolicy iam:DetachGroupPolicy", "", "")
	opSetPolicies  = op(attachAction, "iam:AttachUserPolicy iam:AttachGroupPolicy iam:DetachUserPolicy iam:DetachGroupPolicy", "", "")

	opAddKey    = op("admin:CreateServiceAccount", "iam:CreateAccessKey", "", "")
	opUpdateKey = op("admin:UpdateServiceAccount", "iam:UpdateAccessKey", "iam:CreateAccessKey", "")
	opRemoveKey = op("admin:RemoveServiceAccount", "iam:DeleteAccessKey", "", "")
	opListKeys  = op("admin:ListServiceAccounts", "iam:ListAccessKeys", "", "")

	opInfo     = op("admin:ServerInfo", "iam:GetAccountSummary", "", "")
	opUsage    = op("admin:DataUsageInfo", "usage:ListUsage", "", "")
	opGetQuota = op("admin:GetBucketQuota", "usage:ListUsage", "", "")
	opSetQuota = op("admin:SetBucketQuota", "usage:PutQuota", "", "")

	// No call of `mc admin` does these here, but they have the effect that the admin action names.
	_ = op(attachAction, "iam:AttachRolePolicy iam:DetachRolePolicy iam:PutUserPolicy iam:PutGroupPolicy iam:PutRolePolicy "+
		"iam:DeleteUserPolicy iam:DeleteGroupPolicy iam:DeleteRolePolicy", "", "")
	_ = op("admin:GetPolicy", "iam:ListPolicyVersions iam:GetUserPolicy iam:GetGroupPolicy iam:GetRolePolicy", "", "")
	_ = op("admin:ListServiceAccounts", "iam:GetAccessKeyLastUsed", "", "")
	_ = op("admin:KMSCreateKey", "kms:CreateKey", "", "")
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
func adminActions(verb iam.Action) (all []iam.Action) {
	for _, o := range operations {
		if slices.Contains(o.verbs, verb) || slices.Contains(o.also, verb) {
			all = append(all, o.admin)
		}
	}
	_, name, _ := strings.Cut(string(verb), ":")
	if all == nil {
		all = append(all, iam.Action("admin:"+name))
	}
	return all
}

// rule says which actions decide about a request, besides its own.
type rule struct {
	instead []iam.Action // an Allow of all of them allows the request, and a Deny of one refuses it
	denies  []iam.Action // a Deny of one refuses it
}

// simulatedRule is the rule by which a request for an action would be decided.
func simulatedRule(action iam.Action) rule {
	if service, _, _ := strings.Cut(string(action), ":"); service != IAM && service != Usage {
		return rule{}
	}
	return rule{denies: adminActions(action)}
}

func (u rule) decide(r iam.Request) iam.Decision {
	own := iam.DecideIdentity(&r)
	if own.Denied {
		return own
	}
	if denial := firstDeny(r, u.denies); denial.Denied {
		return denial
	}
	all := iam.Decision{Allowed: true}
	for _, r.Action = range u.instead {
		if v := iam.DecideIdentity(&r); v.Denied {
			return v
		} else if all.Allowed {
			all = v
		}
	}
	if own.Allowed || len(u.instead) == 0 {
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

// as has a call of MinIO's admin API authorized as an operation.
func (d *Draft) as(o *operation) {
	d.action, d.rule = string(o.admin), rule{slices.Concat(o.verbs, o.needs), o.also}
}

// mayAlso authorizes a second operation that a call of MinIO's admin API does on a user or group.
func (d *Draft) mayAlso(o *operation, row *metapb.IdentityRow) error {
	d.as(o)
	return d.mayOn(row, d.arnOf(row))
}

// notDenied refuses a request that includes the work of a verb on a row, if a policy explicitly
// denies that verb. It needs no Allow.
func (d *Draft) notDenied(verb iam.Action, row *metapb.IdentityRow) error {
	denial := d.denial(verb, row)
	if !denial.Denied {
		return nil
	}
	return d.report(verb, d.arnOf(row), denial)
}

func (d *Draft) denial(verb iam.Action, row *metapb.IdentityRow) iam.Decision {
	d.about = row
	defer func() { d.about = nil }()
	return firstDeny(iam.Request{Who: d.ask.Who, Name: d.arnOf(row), Facts: d.fact}, []iam.Action{verb})
}
