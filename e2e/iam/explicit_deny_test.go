//go:build !e2e

package iam

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway/identity"
)

// equivalentActions maps each call of `mc admin` to its MinIO admin action and to the IAM and REST
// actions that have the same effect. A call without a row fails TestDenyAppliesToEveryAPI.
var equivalentActions = map[string]struct{ admin, verbs string }{
	"accountinfo":                 {"GetPolicy", "iam:GetPolicy iam:GetPolicyVersion"},
	"storageinfo":                 {"ServerInfo", "iam:GetAccountSummary"},
	"add-canned-policy":           {"CreatePolicy", "iam:CreatePolicy iam:CreatePolicyVersion iam:SetDefaultPolicyVersion iam:PutPolicy"},
	"add-service-account":         {"CreateServiceAccount", "iam:CreateAccessKey"},
	"add-user":                    {"CreateUser", "iam:CreateUser"},
	"datausageinfo":               {"DataUsageInfo", "usage:ListUsage"},
	"delete-service-account":      {"RemoveServiceAccount", "iam:DeleteAccessKey"},
	"get-bucket-quota":            {"GetBucketQuota", "usage:ListUsage"},
	"group":                       {"GetGroup", "iam:GetGroup iam:ListAttachedGroupPolicies"},
	"groups":                      {"ListGroups", "iam:ListGroups"},
	"idp/builtin/policy-entities": {"ListUserPolicies", "iam:ListEntitiesForPolicy"},
	"idp/builtin/policy/attach":   {"AttachUserOrGroupPolicy", "iam:AttachUserPolicy iam:AttachGroupPolicy"},
	"idp/builtin/policy/detach":   {"AttachUserOrGroupPolicy", "iam:DetachUserPolicy iam:DetachGroupPolicy"},
	"info":                        {"ServerInfo", "iam:GetAccountSummary"},
	"info-access-key":             {"ListServiceAccounts", "iam:ListAccessKeys"},
	"info-canned-policy":          {"GetPolicy", "iam:GetPolicy iam:GetPolicyVersion"},
	"info-service-account":        {"ListServiceAccounts", "iam:ListAccessKeys"},
	"list-access-keys-bulk":       {"ListServiceAccounts", "iam:ListAccessKeys"},
	"list-canned-policies":        {"ListUserPolicies", "iam:ListPolicies"},
	"list-service-accounts":       {"ListServiceAccounts", "iam:ListAccessKeys"},
	"list-users":                  {"ListUsers", "iam:ListUsers"},
	"remove-canned-policy":        {"DeletePolicy", "iam:DeletePolicy iam:DeletePolicyVersion"},
	"remove-user":                 {"DeleteUser", "iam:DeleteUser"},
	"set-bucket-quota":            {"SetBucketQuota", "usage:PutQuota"},
	"set-group-status":            {"EnableGroup", "iam:UpdateGroupStatus"},
	"set-user-or-group-policy":    {"AttachUserOrGroupPolicy", "iam:AttachUserPolicy iam:DetachUserPolicy"},
	"set-user-status":             {"EnableUser", "iam:UpdateUserStatus"},
	"update-group-members":        {"AddUserToGroup", "iam:AddUserToGroup iam:CreateGroup"},
	"update-service-account":      {"UpdateServiceAccount", "iam:UpdateAccessKey"},
	"user-info":                   {"GetUser", "iam:GetUser iam:ListGroupsForUser iam:ListAttachedUserPolicies"},

	"idp/ldap/policy/attach":         {"AttachUserOrGroupPolicy", "iam:AttachUserPolicy iam:AttachGroupPolicy"},
	"idp/ldap/policy/detach":         {"AttachUserOrGroupPolicy", "iam:DetachUserPolicy iam:DetachGroupPolicy"},
	"idp/ldap/policy-entities":       {"ListUserPolicies", "iam:ListEntitiesForPolicy"},
	"idp/ldap/add-service-account":   {"CreateServiceAccount", "iam:CreateAccessKey"},
	"idp/ldap/list-access-keys-bulk": {"ListServiceAccounts", "iam:ListAccessKeys"},
}

// restOnlyActions has a request body for each usage and KMS action, which only the REST API offers.
var restOnlyActions = map[string]string{
	"usage:ListUsage": `{}`, "usage:PutQuota": `{"BucketName":"bucket"}`,
	"kms:CreateKey": `{"Name":"k"}`, "kms:DescribeKey": `{"KeyId":"k"}`, "kms:ListKeys": `{}`,
	"kms:EnableKey": `{"KeyId":"k"}`, "kms:DisableKey": `{"KeyId":"k"}`,
}

// denyFixture is an iamFixture with an additional user, whose policy the tests replace with deny or
// setPolicy.
type denyFixture struct {
	*iamFixture
	user inproc.Caller
}

func newDenyFixture(t *testing.T) *denyFixture { return newDenyFixtureIn(inproc.Start(t)) }

func newDenyFixtureIn(p *inproc.Store) *denyFixture {
	p.Bucket()
	x := &iamFixture{Store: p, root: inproc.Root}
	x.createEntities()
	return &denyFixture{x, p.CreateUser(x.root, "denier", "")}
}

// deny gives the user a policy that allows everything except action on resource.
func (x *denyFixture) deny(action, resource string) {
	x.setPolicy(fmt.Sprintf(`{"Effect":"Allow","Action":["*","admin:*"],"Resource":"*"},{"Effect":"Deny","Action":%q,"Resource":%q}`, action, resource))
}

func (x *denyFixture) setPolicy(statements string) {
	require.Empty(x.T, x.IAM(x.root, nil, "PutUserPolicy", "UserName", "denier", "PolicyName", "p",
		"PolicyDocument", `{"Version":"2012-10-17","Statement":[`+statements+`]}`))
}

// callDirectly executes an action as the user and returns its error code. It calls the identity
// directory as the REST API and MinIO's admin API do, which avoids the cost of encrypting the body.
func (x *denyFixture) callDirectly(service, name, body string) string {
	found, err := x.Gateway.Callers.Find(x.T.Context(), x.user.Key)
	require.NoError(x.T, err)
	_, err = x.Gateway.Identities.Do(found.Context(x.T.Context()), service, name, identity.Ask{
		Who: found.Account, Key: x.user.Key, Decode: func(q any) error { return identity.FillJSON([]byte(body), q) },
	})
	if err == nil {
		return ""
	}
	code, _, _ := strings.Cut(err.Error(), ":")
	return code
}

func (x *denyFixture) callAction(action string) string {
	service, name, _ := strings.Cut(action, ":")
	if service == identity.IAM {
		return x.call(x.user, name, strings.Replace(iamRows[name].query, "Inactive", "Active", 1))
	}
	require.Contains(x.T, restOnlyActions, action)
	return x.callDirectly(service, name, restOnlyActions[action])
}

func (x *denyFixture) mc(call, query, body string) string {
	return minioAdmin(x.Store, x.URL, x.user, minioRows[call].method, call+query, body, nil)
}

// TestDenyAppliesToEveryAPI checks that a Deny of an action also refuses the equivalent actions of
// the other APIs.
func TestDenyAppliesToEveryAPI(t *testing.T) {
	x := newDenyFixture(t)
	x.deny("admin:*", "*")
	for _, service := range []string{identity.IAM, identity.Usage, identity.KMS} {
		for _, name := range identity.Names(service) {
			if row, ofIAM := iamRows[name]; ofIAM && row.plain == "" { // This action needs no permission.
				continue
			}
			assert.Equal(t, noAccess, x.callAction(service+":"+name), "%s under a Deny of admin:*", name)
		}
	}
	fresh := strings.NewReplacer("NEW", "fresh")
	for _, call := range identity.Names(identity.MinIO) {
		same, known := equivalentActions[call]
		if !assert.True(t, known, "%s has no row", call) {
			continue
		}
		for _, verb := range strings.Fields(same.verbs) {
			if verb != "iam:UpdateGroupStatus" { // Only MinIO's admin API can change a group's status.
				x.deny("admin:"+same.admin, "*")
				assert.Equal(t, noAccess, x.callAction(verb), "%s under a Deny of admin:%s", verb, same.admin)
			}
			x.deny(verb, "*")
			row := minioRows[call]
			assert.Equal(t, noAccess, x.mc(call, fresh.Replace(row.path), fresh.Replace(row.body)), "%s under a Deny of %s", call, verb)
		}
	}
	x.deny("admin:DisableUser", "*")
	require.Equal(t, noAccess, x.call(x.user, "UpdateUserStatus", "UserName=u&Status=Inactive"))
	require.Empty(t, x.callAction("iam:UpdateUserStatus"), "it may enable")
	require.Empty(t, x.callAction("iam:CreateUser"))
	x.setPolicy(`{"Effect":"Allow","Action":"admin:*"}`)
	require.Equal(t, noAccess, x.callAction("iam:CreateUser"), "an Allow is for mc only")
}

// TestAdminCallsAuthorizeSideEffects checks that a call of `mc admin` is authorized for each of its
// side effects, such as deleting the access keys of a removed user.
func TestAdminCallsAuthorizeSideEffects(t *testing.T) {
	x := newDenyFixture(t)
	const account = "arn:aws:iam::111111111111:"
	for _, c := range [][2]string{
		{"iam:DeleteAccessKey", "user/u"}, {"iam:DetachUserPolicy", "user/u"}, {"iam:DeleteUserPolicy", "user/u"}, {"iam:RemoveUserFromGroup", "group/g"},
	} {
		x.deny(c[0], account+c[1])
		assert.Equal(t, noAccess, x.mc("remove-user", "?accessKey=u", ""), c)
		assert.Equal(t, noAccess, x.call(x.user, "DeleteUser", "UserName=u&Force=true"), c)
	}

	x.deny("iam:GetPolicyVersion", account+"policy/p")
	var policies map[string]any
	require.Empty(t, minioAdmin(x.Store, x.URL, x.user, "GET", "list-canned-policies", "", &policies))
	require.Contains(t, policies, "p2")
	require.NotContains(t, policies, "p")

	x.setPolicy(`{"Effect":"Allow","Action":["admin:AddUserToGroup","admin:CreateUser"]}`)
	require.Empty(t, x.mc("update-group-members", "", `{"group":"g","members":["u2"],"groupStatus":"enabled"}`))
	require.Equal(t, noAccess, x.mc("update-group-members", "", `{"group":"g","groupStatus":"disabled"}`))
	require.Empty(t, x.callDirectly(identity.MinIO, "add-user", `{"accessKey":"tom","secretKey":"long-secret"}`))
	x.mustCall("UpdateUserStatus", "UserName=tom&Status=Inactive")
	require.Equal(t, noAccess, x.callDirectly(identity.MinIO, "add-user", `{"accessKey":"tom","secretKey":"long-secret","status":"enabled"}`))
}

// TestSessionsWithoutRoleCannotChangeIAM checks that temporary credentials with the caller's own
// rights cannot change identities, so that they cannot be turned into permanent credentials.
func TestSessionsWithoutRoleCannotChangeIAM(t *testing.T) {
	x := newDenyFixture(t)
	for _, action := range []string{"GetSessionToken", "AssumeRole"} {
		session, _, code := x.STS(x.root, action)
		require.Empty(t, code)
		for name, row := range iamRows {
			if row.limited == noAccess && name != "ListAccounts" {
				assert.Equal(t, noAccess, x.call(session, name, row.query), "%s by a session of %s", name, action)
			}
		}
		require.Empty(t, x.call(session, "ListUsers", ""))
	}
}
