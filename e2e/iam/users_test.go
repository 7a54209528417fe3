//go:build !e2e

package iam

import (
	"io"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway/auth/credcache"
)

// TestUsers checks that IAM users may do what their policies allow, and that a change takes effect
// immediately at every gateway.
func TestUsers(t *testing.T) {
	p := inproc.Start(t)
	root := inproc.Root
	c, bucket := p.Bucket()
	x := &inproc.Sender{Store: p, T: t}
	require.Equal(t, "200", x.Send(p.URL, root, "PUT", "/bucket/k", "v"))
	ann := p.CreateUser(root, "ann", inproc.Allows("s3:GetObject", "arn:aws:s3:::bucket/*"))
	second := p.AnotherGateway()
	for _, at := range []string{p.URL, second} {
		require.Equal(t, "200", x.Send(at, ann, "GET", "/bucket/k", ""))
		require.Equal(t, inproc.Denied, x.Send(at, ann, "PUT", "/bucket/k", "v"))
		require.Equal(t, inproc.Denied, x.Send(at, ann, "DELETE", "/bucket/k", ""))
		require.Equal(t, inproc.Denied, x.Send(at, ann, "GET", "/bucket/none", ""), "who may not list is not told")
		require.Equal(t, inproc.Denied, x.Send(at, ann, "GET", "/", ""))
		require.Equal(t, inproc.Denied, x.Send(at, inproc.Caller{Name: "", Key: ann.Key, Secret: "wrong" + ann.Secret}, "GET", "/", "")[:3]+" AccessDenied")
	}
	for range 5 {
		require.Empty(t, p.IAM(root, nil, "PutUserPolicy", "UserName", "ANN", "PolicyName", "p", "PolicyDocument", inproc.Allows("s3:PutObject", "*")))
		require.Equal(t, inproc.Denied, x.Send(second, ann, "GET", "/bucket/k", ""))
		require.Equal(t, "200", x.Send(p.URL, ann, "PUT", "/bucket/k", "v"))
		require.Empty(t, p.IAM(root, nil, "PutUserPolicy", "UserName", "ann", "PolicyName", "p", "PolicyDocument", inproc.Allows("s3:Get*", "*")))
		require.Equal(t, inproc.Denied, x.Send(second, ann, "PUT", "/bucket/k", "other"), "a write is decided by the coordinator, too")
		require.Equal(t, "200", x.Send(p.URL, ann, "GET", "/bucket/k", ""))
	}
	require.Equal(t, "AccessDenied", p.IAM(ann, nil, "CreateUser", "UserName", "eve"))
	require.Equal(t, "EntityAlreadyExists", p.IAM(root, nil, "CreateUser", "UserName", "Ann"))
	require.Empty(t, p.IAM(root, nil, "DeleteAccessKey", "UserName", "ann", "AccessKeyId", ann.Key))
	require.Equal(t, inproc.Denied, x.Send(second, ann, "GET", "/bucket/k", "")[:3]+" AccessDenied")
	require.Equal(t, "403 InvalidAccessKeyId", x.Send(second, ann, "GET", "/bucket/k", ""))

	out, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: bucket, Key: &[]string{"k"}[0]})
	require.NoError(t, err)
	got, err := io.ReadAll(out.Body)
	require.NoError(t, err)
	require.Equal(t, "v", string(got), "what was refused changed nothing")
}

// TestSessions checks that a caller who may assume a role gets temporary credentials with the
// role's rights, and that they stop working when the role is deleted or they expire.
func TestSessions(t *testing.T) {
	p := inproc.Start(t)
	root := inproc.Root
	_, _ = p.Bucket()
	x := &inproc.Sender{Store: p, T: t}
	require.Equal(t, "200", x.Send(p.URL, root, "PUT", "/bucket/k", "v"))
	ann := p.CreateUser(root, "ann", "")
	trust := func(who string) string {
		return `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"` + who + `"}}}`
	}
	role := []string{"RoleArn", "arn:aws:iam::111111111111:role/reader", "RoleSessionName", "s1"}
	_, _, code := p.STS(ann, "AssumeRole", role...)
	require.Equal(t, "AccessDenied", code, "there is none")
	require.Empty(t, p.IAM(root, nil, "CreateRole", "RoleName", "reader", "AssumeRolePolicyDocument", trust("111111111111")))
	_, _, code = p.STS(ann, "AssumeRole", role...)
	require.Equal(t, "AccessDenied", code, "the account decides who of it may")
	require.Empty(t, p.IAM(root, nil, "UpdateAssumeRolePolicy", "RoleName", "reader", "PolicyDocument", trust("arn:aws:iam::111111111111:user/ann")))
	require.Empty(t, p.IAM(root, nil, "PutRolePolicy", "RoleName", "reader", "PolicyName", "p", "PolicyDocument", inproc.Allows("s3:*Object", "arn:aws:s3:::bucket/*")))
	session, token, code := p.STS(ann, "AssumeRole", role...)
	require.Empty(t, code)
	limited, limitedToken, code := p.STS(ann, "AssumeRole", append(role, "Policy", inproc.Allows("s3:GetObject", "*"))...)
	require.Empty(t, code)
	as := func(who inproc.Caller, token, method, body string) string {
		return x.Send(p.URL, who, method, "/bucket/k", body, "X-Amz-Security-Token", token)
	}
	require.Equal(t, "200", as(session, token, "GET", ""))
	require.Equal(t, "200", as(session, token, "PUT", "w"))
	require.Equal(t, "200", as(limited, limitedToken, "GET", ""))
	require.Equal(t, inproc.Denied, as(limited, limitedToken, "PUT", "w"))
	require.Equal(t, "400 InvalidToken", as(session, limitedToken, "GET", ""))
	require.Equal(t, "403 InvalidAccessKeyId", x.Send(p.URL, session, "GET", "/bucket/k", ""))
	var made struct {
		Key struct{ AccessKeyId, SecretAccessKey string } `xml:"CreateAccessKeyResult>AccessKey"`
	}
	require.Empty(t, p.IAM(root, &made, "CreateAccessKey", "UserName", "ann", "PolicyDocument", inproc.Allows("s3:GetObject", "*")))
	_, _, code = p.STS(inproc.Caller{Name: "limited key", Key: made.Key.AccessKeyId, Secret: made.Key.SecretAccessKey}, "AssumeRole", role...)
	require.Equal(t, "AccessDenied", code, "it would get rid of its limit")
	_, _, code = p.STS(session, "GetSessionToken")
	require.NotEmpty(t, code)

	own, ownToken, code := p.STS(root, "GetSessionToken")
	require.Empty(t, code)
	require.Equal(t, "200", as(own, ownToken, "DELETE", "")[:2]+"0")
	require.Equal(t, "200", x.Send(p.URL, root, "PUT", "/bucket/k", "v"))
	require.Empty(t, p.IAM(root, nil, "DeleteRolePolicy", "RoleName", "reader", "PolicyName", "p"))
	require.Equal(t, inproc.Denied, as(session, token, "GET", ""))
	require.Empty(t, p.IAM(root, nil, "DeleteRole", "RoleName", "reader"))
	require.NotEqual(t, "200", as(session, token, "GET", ""))
	require.Equal(t, "400 InvalidToken", as(session, token, "GET", ""))

	for life, want := range map[time.Duration]string{time.Hour: "200", -time.Second: "400 ExpiredToken"} {
		s := credcache.Session{AccessKey: "ASIA1", Secret: "secret", Of: "inproc-id", Account: "inproc-id", Base: inproc.RootKey,
			BaseHash: credcache.HashSecret(inproc.RootSecret), Expires: time.Now().Add(life).Unix()}
		token, err := s.Token(t.Context(), p.Ring)
		require.NoError(t, err)
		require.Equal(t, want, as(inproc.Caller{Name: "", Key: s.AccessKey, Secret: s.Secret}, token, "GET", ""))
	}
}

// TestSimulatePrincipalPolicy checks the decisions that SimulatePrincipalPolicy returns, and that
// it does not reveal the statements of another account's policy.
func TestSimulatePrincipalPolicy(t *testing.T) {
	p := inproc.Start(t)
	p.Bucket()
	root := inproc.Root
	p.CreateUser(root, "ann", inproc.Allows("s3:GetObject", "arn:aws:s3:::bucket/*"))
	var a struct {
		Results []struct {
			EvalActionName, EvalDecision string
			By                           string `xml:"MatchedStatements>member>SourcePolicyId"`
			Sid                          string `xml:"MatchedStatements>member>Sid"`
		} `xml:"SimulatePrincipalPolicyResult>EvaluationResults>member"`
	}
	require.Empty(t, p.IAM(root, &a, "SimulatePrincipalPolicy", "PolicySourceArn", "arn:aws:iam::111111111111:user/ann",
		"ActionNames.member.1", "s3:GetObject", "ActionNames.member.2", "s3:PutObject", "ResourceArns.member.1", "arn:aws:s3:::bucket/k"))
	require.Len(t, a.Results, 2)
	require.Equal(t, "allowed", a.Results[0].EvalDecision)
	require.Equal(t, "ann/p", a.Results[0].By)
	require.Equal(t, "implicitDeny", a.Results[1].EvalDecision)

	x, other := &inproc.Sender{Store: p, T: t}, inproc.Caller{Name: "other", Key: inproc.OtherKey, Secret: inproc.OtherSecret}
	require.Equal(t, "204", x.Send(p.URL, root, "PUT", "/bucket?policy",
		`{"Statement":{"Sid":"ForPartners","Effect":"Allow","Principal":{"AWS":"222222222222"},"Action":"s3:GetObject","Resource":"arn:aws:s3:::bucket/*"}}`))
	a.Results = nil
	require.Empty(t, p.IAM(other, &a, "SimulatePrincipalPolicy", "PolicySourceArn", "arn:aws:iam::222222222222:root",
		"ActionNames.member.1", "s3:GetObject", "ResourceArns.member.1", "arn:aws:s3:::bucket/k"))
	require.Equal(t, "allowed", a.Results[0].EvalDecision)
	require.Empty(t, a.Results[0].Sid, "it is another account's policy")
}

// TestAccessDeniedMessageNamesPolicyType checks that the error message names the kind of policy
// that refused a request, but only for users of the bucket owner's account.
func TestAccessDeniedMessageNamesPolicyType(t *testing.T) {
	p := inproc.Start(t)
	p.Bucket()
	x := &inproc.Sender{Store: p, T: t}
	root := inproc.Root
	plain, reader := p.CreateUser(root, "plain", ""), p.CreateUser(root, "reader", inproc.Allows("s3:*", "*"))
	require.Equal(t, "200", x.Send(p.URL, root, "PUT", "/bucket/k", "v"))
	require.Equal(t, "204", x.Send(p.URL, root, "PUT", "/bucket?policy", `{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:GetObjectAcl","Resource":"arn:aws:s3:::bucket/*"}}`))
	const user = "User: arn:aws:iam::111111111111:user/"
	for _, c := range []struct {
		who        inproc.Caller
		path, want string
	}{
		{plain, "/", user + "plain is not authorized to perform: s3:ListAllMyBuckets because no identity-based policy allows the s3:ListAllMyBuckets action"},
		{plain, "/bucket/k?versionId=null", user + "plain is not authorized to perform: s3:GetObjectVersion on resource: &quot;arn:aws:s3:::bucket/k&quot; because no identity-based policy allows the s3:GetObjectVersion action"},
		{reader, "/bucket/k?acl", user + "reader is not authorized to perform: s3:GetObjectAcl on resource: &quot;arn:aws:s3:::bucket/k&quot; with an explicit deny in a resource-based policy"},
		{inproc.Caller{Name: "other", Key: inproc.OtherKey, Secret: inproc.OtherSecret}, "/bucket/k?acl", "Access Denied"},
		{inproc.Caller{}, "/bucket/k?acl", "Access Denied"},
	} {
		_, body := x.Do(p.URL, c.who, "GET", c.path, "")
		require.Contains(t, string(body), "<Message>"+c.want+"</Message>", c.path)
	}
}
