//go:build !e2e

package iam

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

// TestReplayTerraformIdentity sends the requests with which Terraform's AWS provider creates,
// reads, updates and destroys aws_iam_user, _group, _group_membership, _policy, _role, _access_key,
// _user_policy_attachment and _user_policy. Each read must return what was written, so that the
// next plan is empty.
func TestReplayTerraformIdentity(t *testing.T) {
	p := inproc.Start(t)
	root := inproc.Root
	policy := `{"Version":"2012-10-17","Statement":[{"Action":["s3:GetObject"],"Effect":"Allow","Resource":"arn:aws:s3:::b/*"}]}`
	trust := `{"Version":"2012-10-17","Statement":[{"Action":"sts:AssumeRole","Effect":"Allow","Principal":{"AWS":"arn:aws:iam::111111111111:user/tf/u"}}]}`
	encoded := func(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }
	arn := "arn:aws:iam::111111111111:policy/p"
	const managed = "PolicyArn=arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"
	key := ""
	// The field has is a substring of the expected response, or the expected error code.
	for _, step := range []struct{ verb, query, has string }{
		{"CreateUser", "UserName=u&Path=/tf/&Tags.member.1.Key=env&Tags.member.1.Value=a b", "<Arn>arn:aws:iam::111111111111:user/tf/u</Arn>"},
		{"GetUser", "UserName=u", "<Path>/tf/</Path>"},
		{"GetUser", "UserName=u", "<Tags><member><Key>env</Key><Value>a b</Value></member></Tags>"},
		{"CreateAccessKey", "UserName=u", "<Status>Active</Status>"},
		{"ListAccessKeys", "UserName=u", "<AccessKeyId>KEY</AccessKeyId>"},
		{"CreateGroup", "GroupName=g&Path=/", "<GroupName>g</GroupName>"},
		{"GetGroup", "GroupName=g", "<Users></Users>"},
		{"AddUserToGroup", "GroupName=g&UserName=u", ""},
		{"GetGroup", "GroupName=g", "<UserName>u</UserName>"},
		{"CreatePolicy", "PolicyName=p&Path=/&Description=d&PolicyDocument=" + encoded(policy), "<Arn>" + arn + "</Arn>"},
		{"GetPolicy", "PolicyArn=" + arn, "<DefaultVersionId>v1</DefaultVersionId>"},
		{"GetPolicyVersion", "VersionId=v1&PolicyArn=" + arn, "<Document>" + encoded(policy) + "</Document>"},
		{"AttachUserPolicy", "UserName=u&PolicyArn=" + arn, ""},
		{"ListAttachedUserPolicies", "UserName=u", "<PolicyArn>" + arn + "</PolicyArn>"},
		{"PutUserPolicy", "UserName=u&PolicyName=own&PolicyDocument=" + encoded(policy), ""},
		{"GetUserPolicy", "UserName=u&PolicyName=own", "<PolicyDocument>" + encoded(policy) + "</PolicyDocument>"},
		{"CreateRole", "RoleName=r&Path=/&Description=d&MaxSessionDuration=3600&AssumeRolePolicyDocument=" + encoded(trust), "<RoleName>r</RoleName>"},
		{"UpdateRole", "RoleName=r&MaxSessionDuration=7200", ""},
		{"GetRole", "RoleName=r", "<Description>d</Description><MaxSessionDuration>7200</MaxSessionDuration>"},
		{"UpdateRoleDescription", "RoleName=r&Description=e", "<Description>e</Description>"},
		{"GetRole", "RoleName=r", "<AssumeRolePolicyDocument>" + encoded(trust) + "</AssumeRolePolicyDocument>"},
		{"ListRolePolicies", "RoleName=r", "<PolicyNames></PolicyNames>"},
		{"ListAttachedRolePolicies", "RoleName=r", "<AttachedPolicies></AttachedPolicies>"},
		{"ListPolicyVersions", "PolicyArn=" + arn, "<IsDefaultVersion>true</IsDefaultVersion>"},
		{"CreatePolicyVersion", "SetAsDefault=true&PolicyArn=" + arn + "&PolicyDocument=" + encoded(policy), "<VersionId>v2</VersionId>"},
		{"TagUser", "UserName=u&Tags.member.1.Key=env&Tags.member.1.Value=c", ""},
		{"GetUser", "UserName=u", "<Value>c</Value>"},
		{"AttachRolePolicy", "RoleName=r&" + managed, ""}, // These requests are for aws_iam_policy_attachment.
		{"AttachUserPolicy", "UserName=u&" + managed, ""},
		{"ListEntitiesForPolicy", managed, "<PolicyUsers><member><UserName>u</UserName>"},
		{"ListEntitiesForPolicy", managed, "<PolicyRoles><member><RoleName>r</RoleName>"},
		{"ListEntitiesForPolicy", managed + "&EntityFilter=Role", "<PolicyUsers></PolicyUsers>"},
		{"ListEntitiesForPolicy", managed + "&PathPrefix=/tf/", "<PolicyRoles></PolicyRoles>"},
		{"ListEntitiesForPolicy", managed + "&MaxItems=1", "<IsTruncated>true</IsTruncated>"},
		{"GetPolicy", managed, "<AttachmentCount>2</AttachmentCount>"},
		{"ListPolicies", "OnlyAttached=true&Scope=AWS", "<PolicyName>AmazonS3ReadOnlyAccess</PolicyName>"},
		{"ListAttachedRolePolicies", "RoleName=r&PathPrefix=/other/", "<AttachedPolicies></AttachedPolicies>"},
		{"DetachRolePolicy", "RoleName=r&" + managed, ""},
		{"DetachUserPolicy", "UserName=u&" + managed, ""},

		{"ListInstanceProfilesForRole", "RoleName=r", "<InstanceProfiles></InstanceProfiles>"},
		{"DeleteRole", "RoleName=r", ""},
		{"GetRole", "RoleName=r", noEntity},
		{"DetachUserPolicy", "UserName=u&PolicyArn=" + arn, ""},
		{"DeletePolicyVersion", "VersionId=v1&PolicyArn=" + arn, ""},
		{"DeletePolicy", "PolicyArn=" + arn, ""},
		{"DeleteUserPolicy", "UserName=u&PolicyName=own", ""},
		{"ListGroupsForUser", "UserName=u", "<GroupName>g</GroupName>"},
		{"RemoveUserFromGroup", "GroupName=g&UserName=u", ""},
		{"DeleteGroup", "GroupName=g", ""},
		{"DeleteAccessKey", "UserName=u&AccessKeyId=KEY", ""},
		{"ListSSHPublicKeys", "UserName=u", "<SSHPublicKeys></SSHPublicKeys>"}, // The provider sends these for force_destroy.
		{"ListVirtualMFADevices", "AssignmentStatus=Assigned", "<VirtualMFADevices></VirtualMFADevices>"},
		{"ListMFADevices", "UserName=u", "<MFADevices></MFADevices>"},
		{"DeleteLoginProfile", "UserName=u", noEntity},
		{"ListSigningCertificates", "UserName=u", "<Certificates></Certificates>"},
		{"ListServiceSpecificCredentials", "UserName=u", "<ServiceSpecificCredentials></ServiceSpecificCredentials>"},
		{"DeleteUser", "UserName=u", ""},
		{"GetUser", "UserName=u", noEntity},
	} {
		q, err := url.ParseQuery(step.query)
		require.NoError(t, err)
		var params []string
		for name := range q {
			params = append(params, name, strings.ReplaceAll(q.Get(name), "KEY", key))
		}
		var a struct {
			Text string `xml:",innerxml"`
			Key  string `xml:"CreateAccessKeyResult>AccessKey>AccessKeyId"`
		}
		got := p.IAM(root, &a, step.verb, params...) + a.Text
		if a.Key != "" {
			key = a.Key
		}
		require.Contains(t, got, strings.ReplaceAll(step.has, "KEY", key), "%s %s", step.verb, step.query)
	}
}
