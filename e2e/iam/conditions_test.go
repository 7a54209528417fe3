//go:build !e2e

package iam

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

// TestIAMTagKeysIgnoreCase checks that conditions match the tag keys of IAM and STS requests
// regardless of case, and that a request cannot set two values for one key.
func TestIAMTagKeysIgnoreCase(t *testing.T) {
	x := newDenyFixture(t)
	s3 := &inproc.Sender{Store: x.Store, T: t}
	require.Empty(t, x.IAM(x.root, nil, "CreateRole", "RoleName", "tagged", "Tags.member.1.Key", "Team", "Tags.member.1.Value", "finance",
		"AssumeRolePolicyDocument", `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":["sts:AssumeRole","sts:TagSession"],
		"Principal":{"AWS":"arn:aws:iam::111111111111:user/denier"},"Condition":{"StringEquals":{"aws:RequestTag/team":"sales"}}}}`))
	require.Empty(t, x.IAM(x.root, nil, "PutRolePolicy", "RoleName", "tagged", "PolicyName", "p",
		"PolicyDocument", inproc.Allows("s3:PutObject", "arn:aws:s3:::bucket/${aws:PrincipalTag/team}/*")))
	assume := []string{"RoleArn", "arn:aws:iam::111111111111:role/tagged", "RoleSessionName", "s1", "Tags.member.1.Key", "team", "Tags.member.1.Value", "sales"}
	for _, second := range []string{"team", "TEAM"} {
		_, _, code := x.STS(x.user, "AssumeRole", append(assume, "Tags.member.2.Key", second, "Tags.member.2.Value", "finance")...)
		require.Equal(t, "InvalidInput", code, second)
		require.Equal(t, "InvalidInput", x.call(x.root, "TagUser", "UserName=u&Tags.member.1.Key=team&Tags.member.2.Key="+second))
	}
	session, token, code := x.STS(x.user, "AssumeRole", assume...)
	require.Empty(t, code)
	require.Equal(t, "200", s3.Send(x.URL, session, "PUT", "/bucket/sales/k", "v", "X-Amz-Security-Token", token))
	require.Equal(t, inproc.Denied, s3.Send(x.URL, session, "PUT", "/bucket/finance/k", "v", "X-Amz-Security-Token", token))

	x.mustCall("TagUser", "UserName=u&Tags.member.1.Key=team&Tags.member.1.Value=sales")
	x.setPolicy(`{"Effect":"Allow","Action":"iam:*","Resource":"*","Condition":{"StringEquals":{"aws:ResourceTag/TEAM":"sales"}}}`)
	require.Empty(t, x.call(x.user, "GetUser", "UserName=u"))
	x.setPolicy(`{"Effect":"Allow","Action":"iam:*","Resource":"*","Condition":{"StringEquals":{"aws:RequestTag/note":"x"}}}`)
	require.Equal(t, noAccess, x.call(x.user, "UntagUser", "UserName=u&TagKeys.member.1=team&Tags.member.1.Key=note&Tags.member.1.Value=x"))
	x.setPolicy(`{"Effect":"Allow","Action":"iam:*","Resource":"*"},
		{"Effect":"Deny","Action":"iam:*","Resource":"*","Condition":{"ForAnyValue:StringEquals":{"aws:TagKeys":"team"}}}`)
	require.Equal(t, noAccess, x.call(x.user, "TagUser", "UserName=u&Tags.member.1.Key=TEAM&Tags.member.1.Value=finance"))
	require.Equal(t, noAccess, x.call(x.user, "UntagUser", "UserName=u&TagKeys.member.1=TEAM"))
}

// TestClaimsInPolicies checks the conditions of a trust policy on the claims of a web identity
// token. As on AWS, the azp claim identifies the client. Other policies cannot use custom claims
// such as email.
func TestClaimsInPolicies(t *testing.T) {
	x := newDenyFixture(t)
	i := newIssuer(t)
	key, host := i.key("one"), strings.TrimPrefix(i.URL, "http://")
	require.Empty(t, x.IAM(x.root, nil, "CreateOpenIDConnectProvider", "Url", i.URL, "ClientIDList.member.1", "minikv", "ClientIDList.member.2", "other"))
	const ours, admins = `"StringEquals":{"HOST:aud":"minikv"}`, `"ForAllValues:StringEquals":{"HOST:groups":"admins"}`
	for _, c := range []struct{ condition, claims, want string }{
		{ours, `{"aud":"account","azp":"minikv"}`, ""},
		{ours, `{"aud":["minikv","account"],"azp":"stranger"}`, "InvalidIdentityToken"},
		{ours, `{"aud":"minikv","azp":"other"}`, noAccess},
		{`"StringEquals":{"HOST:oaud":"account"}`, `{"aud":"account","azp":"minikv"}`, ""},
		{`"StringEquals":{"HOST:sub":"boss"}`, `{"SUB":"boss"}`, noAccess},
		{admins, `{"groups":["admins"]}`, ""},
		{admins, `{"groups":["admins","guests"]}`, noAccess},
		{admins, `{"groups":[{"name":"guests"}]}`, noAccess},
		{admins, `{"groups":["admins"],"Groups":["guests"]}`, noAccess},
		{`"Bool":{"HOST:email_verified":"true"}`, `{"email_verified":true}`, ""},
		{`"StringNotEquals":{"HOST:email":"eve@example.org"}`, `{"email":"eve@example.org"}`, noAccess},
	} {
		require.Empty(t, x.IAM(x.root, nil, "UpdateAssumeRolePolicy", "RoleName", "r", "PolicyDocument", strings.ReplaceAll(
			`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:AssumeRoleWithWebIdentity",
			"Principal":{"Federated":"arn:aws:iam::111111111111:oidc-provider/HOST"},"Condition":{`+c.condition+`}}}`, "HOST", host)))
		token := i.token(key, "one", func(claims map[string]any) { require.NoError(t, json.Unmarshal([]byte(c.claims), &claims)) })
		_, _, code := assumeWithToken(x.Store, x.URL, token, "RoleArn", "arn:aws:iam::111111111111:role/r")
		assert.Equal(t, c.want, code, c)
	}
	require.Equal(t, "MalformedPolicyDocument", x.IAM(x.root, nil, "PutRolePolicy", "RoleName", "r", "PolicyName", "p",
		"PolicyDocument", inproc.Allows("s3:*", "arn:aws:s3:::bucket/${"+host+":email}/*")))
}

// TestMcPoliciesKeepMinIOSemantics checks that a policy that was created with `mc admin` allows and
// denies the same requests as on a MinIO server.
func TestMcPoliciesKeepMinIOSemantics(t *testing.T) {
	x := newDenyFixture(t)
	s3 := &inproc.Sender{Store: x.Store, T: t}
	create := func(statements ...string) string {
		return minioAdmin(x.Store, x.URL, x.root, "PUT", "add-canned-policy?name=mc", `{"Version":"2012-10-17","Statement":[`+strings.Join(statements, ",")+`]}`, nil)
	}
	rule := func(effect, action, resource string) string {
		return fmt.Sprintf(`{"Effect":%q,"Action":%q,"Resource":"arn:aws:s3:::%s"}`, effect, action, resource)
	}
	require.Empty(t, create(rule("Allow", "s3:ListBucket", "bucket/"), rule("Allow", "s3:*Object", "bucket/*")))
	x.mustCall("AttachUserPolicy", "UserName=denier&PolicyArn=mc")
	require.Equal(t, "200", s3.Send(x.URL, x.user, "GET", "/bucket", ""))
	require.Equal(t, "200", s3.Send(x.URL, x.user, "PUT", "/bucket/k", "v", "x-amz-tagging", "a=b"))
	require.Equal(t, "200", s3.Send(x.URL, x.user, "PUT", "/bucket/copy", "", "x-amz-copy-source", "bucket/k"))
	require.Equal(t, "200", s3.Send(x.URL, x.user, "PUT", "/bucket/copy", "", "x-amz-copy-source", "bucket/k?versionId=null"))

	require.Empty(t, create(rule("Allow", "s3:*", "*"), rule("Deny", "s3:*", "bucket/"), rule("Deny", "s3:PutObjectTagging", "bucket/*")))
	require.Equal(t, inproc.Denied, s3.Send(x.URL, x.user, "GET", "/bucket", ""))
	require.Equal(t, "200", s3.Send(x.URL, x.user, "GET", "/bucket/k", ""))
	require.Equal(t, inproc.Denied, s3.Send(x.URL, x.user, "PUT", "/bucket/k?tagging&versionId=null", "<Tagging><TagSet/></Tagging>"))

	untranslatable := rule("Deny", "s3:*", "bucket*/")
	require.Equal(t, "NotImplemented", create(untranslatable))
	x.deny("s3:GetObject", "*")
	require.Equal(t, "NotImplemented", x.callDirectly("minio", "add-service-account", `{"policy":{"Version":"2012-10-17","Statement":`+untranslatable+`}}`))
}
