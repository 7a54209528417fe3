//go:build !e2e

package iam

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

func TestTransitiveTagsAndTheSourceIdentityPassAlongARoleChain(t *testing.T) {
	p, root := inproc.Start(t), inproc.Root
	_, _ = p.Bucket()
	x := &inproc.Sender{Store: p, T: t}
	const rights = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"sts:*","Resource":"*"},
		{"Effect":"Allow","Action":"s3:PutObject","Resource":["arn:aws:s3:::bucket/${aws:PrincipalTag/team}",
			"arn:aws:s3:::bucket/${aws:PrincipalTag/job}", "arn:aws:s3:::bucket/${aws:SourceIdentity}"]}]}`
	for role, trust := range map[string]string{
		"any":         `"Action":"sts:*"`,
		"no-tags":     `"Action":["sts:AssumeRole","sts:SetSourceIdentity"]`,
		"no-identity": `"Action":["sts:AssumeRole","sts:TagSession"]`,
		"only-job":    `"Action":"sts:*","Condition":{"ForAllValues:StringEquals":{"sts:TransitiveTagKeys":"job"}}`,
		"only-bob":    `"Action":"sts:*","Condition":{"StringEquals":{"sts:SourceIdentity":"bob"}}`,
	} {
		require.Empty(t, p.IAM(root, nil, "CreateRole", "RoleName", role, "AssumeRolePolicyDocument",
			`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Principal":{"AWS":"111111111111"},`+trust+`}}`))
		require.Empty(t, p.IAM(root, nil, "PutRolePolicy", "RoleName", role, "PolicyName", "p", "PolicyDocument", rights))
	}
	assume := func(want string, who inproc.Caller, role string, params ...string) inproc.Caller {
		t.Helper()
		params = append(params, "RoleArn", "arn:aws:iam::111111111111:role/"+role, "RoleSessionName", "session")
		session, _, code := p.STS(who, "AssumeRole", params...)
		require.Equal(t, want, code, "%q", params)
		return session
	}
	writable := func(who inproc.Caller) (keys []string) {
		x.Session = who
		for _, key := range []string{"sales", "etl", "ann"} {
			if x.Send(p.URL, who, "PUT", "/bucket/"+key, "") == "200" {
				keys = append(keys, key)
			}
		}
		return keys
	}
	first := assume("", root, "any", "Tags.member.1.Key", "team", "Tags.member.1.Value", "sales",
		"Tags.member.2.Key", "job", "Tags.member.2.Value", "etl", "TransitiveTagKeys.member.1", "Team", "SourceIdentity", "ann")
	require.Equal(t, []string{"sales", "etl", "ann"}, writable(first))
	third := assume("", assume("", first, "any"), "any")
	require.Equal(t, []string{"sales", "ann"}, writable(third))

	for _, role := range []string{"no-tags", "no-identity", "only-job", "only-bob"} {
		assume("AccessDenied", first, role)
	}
	assume("", root, "only-bob", "SourceIdentity", "bob")
	assume("ValidationError", third, "any", "Tags.member.1.Key", "TEAM", "Tags.member.1.Value", "staff")
	assume("ValidationError", third, "any", "SourceIdentity", "bob")
	assume("ValidationError", root, "any", "TransitiveTagKeys.member.1", "unset")
}
