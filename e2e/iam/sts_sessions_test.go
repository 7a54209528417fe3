//go:build !e2e

package iam

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/proto/metapb"
)

// TestSessionsInPolicies checks that a bucket policy can name a session, its role or its account as
// the principal, and that conditions see when the token was issued.
func TestSessionsInPolicies(t *testing.T) {
	p := inproc.Start(t)
	root := inproc.Root
	_, _ = p.Bucket()
	x := &inproc.Sender{Store: p, T: t}
	require.Equal(t, "200", x.Send(p.URL, root, "PUT", "/bucket/k", "v"))
	const account, role, session = "arn:aws:iam::111111111111:root", "arn:aws:iam::111111111111:role/r", "arn:aws:sts::111111111111:assumed-role/r/s1"
	require.Empty(t, p.IAM(root, nil, "CreateRole", "RoleName", "r", "AssumeRolePolicyDocument",
		`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"`+account+`"}}}`))
	begin := func(name, limit string) (inproc.Caller, string) {
		who, token, code := p.STS(root, "AssumeRole", "RoleArn", role, "RoleSessionName", name, "Policy", limit)
		require.Empty(t, code)
		return who, token
	}
	const get, none = "s3:GetObject", "s3:ListBucket"
	s1, t1 := begin("s1", "")
	s2, t2 := begin("s2", "")
	limited, t3 := begin("s1", inproc.Allows(none, "*"))
	hour := func(d time.Duration) string { return time.Now().Add(d).UTC().Format(time.RFC3339) }
	for _, c := range []struct {
		effect, who, condition string
		own                    string // the action that the role's own policy allows
		s1, s2, limited        bool
	}{
		{"Allow", session, ``, none, true, false, true},
		{"Allow", role, ``, none, true, true, false},
		{"Allow", account, ``, none, false, false, false},
		{"Allow", account, ``, get, true, true, false},
		{"Deny", session, ``, get, false, true, false},
		{"Deny", role, ``, get, false, false, false},
		{"Deny", "*", `"ArnLike":{"aws:PrincipalArn":"` + role + `"}`, get, false, false, false},
		{"Deny", "*", `"DateLessThan":{"aws:TokenIssueTime":"` + hour(-time.Hour) + `"}`, get, true, true, false},
		{"Deny", "*", `"DateLessThan":{"aws:TokenIssueTime":"` + hour(time.Hour) + `"}`, get, false, false, false},
		{"Deny", "*", `"Bool":{"aws:MultiFactorAuthPresent":"false"}`, get, false, false, false},
	} {
		require.Empty(t, p.IAM(root, nil, "PutRolePolicy", "RoleName", "r", "PolicyName", "p", "PolicyDocument", inproc.Allows(c.own, "*")))
		text := `{"Version":"2012-10-17","Statement":{"Effect":"` + c.effect + `","Action":"s3:GetObject","Resource":"arn:aws:s3:::bucket/*",
			"Principal":{"AWS":"` + c.who + `"},"Condition":{` + c.condition + `}}}`
		require.Equal(t, "204", x.Send(p.URL, root, "PUT", "/bucket?policy", text), text)
		for _, s := range []struct {
			who   inproc.Caller
			token string
			may   bool
		}{{s1, t1, c.s1}, {s2, t2, c.s2}, {limited, t3, c.limited}} {
			want := map[bool]string{true: "200", false: inproc.Denied}[s.may]
			require.Equal(t, want, x.Send(p.URL, s.who, "GET", "/bucket/k", "", "X-Amz-Security-Token", s.token), "%+v", c)
		}
		require.Equal(t, "200", x.Send(p.URL, root, "GET", "/bucket/k", ""), "a key that lasts has no token: %+v", c)
	}
}

// TestManagedPoliciesLimitSessions checks that a session may do no more than the managed policies
// in PolicyArns allow, and that these policies must belong to its account.
func TestManagedPoliciesLimitSessions(t *testing.T) {
	p := inproc.Start(t)
	root := inproc.Root
	_, _ = p.Bucket()
	x := &inproc.Sender{Store: p, T: t}
	require.Equal(t, "200", x.Send(p.URL, root, "PUT", "/bucket/k", "v"))
	require.Empty(t, p.IAM(root, nil, "CreatePolicy", "PolicyName", "lists", "Path", "/team/", "PolicyDocument", inproc.Allows("s3:ListBucket", "*")))
	const lists = "arn:aws:iam::111111111111:policy/team/lists"
	var who inproc.Caller
	var token string
	require.Empty(t, p.IAM(root, nil, "CreateRole", "RoleName", "r", "AssumeRolePolicyDocument",
		`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"111111111111"}}}`))
	require.Empty(t, p.IAM(root, nil, "PutRolePolicy", "RoleName", "r", "PolicyName", "p", "PolicyDocument", inproc.Allows("s3:*", "*")))
	assume := func(arn string) (code string) {
		who, token, code = p.STS(root, "AssumeRole", "RoleArn", "arn:aws:iam::111111111111:role/r", "RoleSessionName", "s1", "PolicyArns.member.1.arn", arn)
		return code
	}
	require.Empty(t, assume(lists))
	require.Equal(t, "200", x.Send(p.URL, who, "GET", "/bucket", "", "X-Amz-Security-Token", token))
	require.Equal(t, inproc.Denied, x.Send(p.URL, who, "GET", "/bucket/k", "", "X-Amz-Security-Token", token))
	require.Equal(t, "NoSuchEntity", assume("arn:aws:iam::111111111111:policy/none"))
	require.Equal(t, "ValidationError", assume("arn:aws:iam::222222222222:policy/lists"))
}

// TestSessionsAreNotStoredAndEndWithTheirKey checks that creating an STS session writes no
// metadata, and that a session stops working when its access key is disabled or its user is
// deleted.
func TestSessionsAreNotStoredAndEndWithTheirKey(t *testing.T) {
	p := inproc.Start(t)
	root := inproc.Root
	_, _ = p.Bucket()
	x := &inproc.Sender{Store: p, T: t}
	second := p.AnotherGateway()
	index := func() uint64 {
		a, err := p.Meta.Read(t.Context(), &metapb.Query{Q: &metapb.Query_Ring{Ring: &metapb.RingQuery{}}})
		require.NoError(t, err)
		return a.Index
	}
	ann := p.CreateUser(root, "ann", inproc.Allows("s3:ListBucket", "*"))
	own, token, code := p.STS(ann, "GetSessionToken")
	require.Empty(t, code)
	_, _, code = p.STS(ann, "GetSessionToken", "SerialNumber", "arn:aws:iam::111111111111:mfa/ann", "TokenCode", "123456")
	require.Equal(t, "AccessDenied", code)
	before := index()
	const tokens = 100
	for range tokens {
		_, _, code := p.STS(ann, "GetSessionToken")
		require.Empty(t, code)
	}
	require.Less(t, index()-before, uint64(tokens), "the store's own entries are few")
	list := func(at string) string { return x.Send(at, own, "GET", "/bucket", "", "X-Amz-Security-Token", token) }
	require.Equal(t, "200", list(second))
	require.Empty(t, p.IAM(root, nil, "UpdateAccessKey", "UserName", "ann", "AccessKeyId", ann.Key, "Status", "Inactive"))
	require.NotEqual(t, "200", list(second))
	require.Empty(t, p.IAM(root, nil, "UpdateAccessKey", "UserName", "ann", "AccessKeyId", ann.Key, "Status", "Active"))
	require.Equal(t, "200", list(second))
	require.Empty(t, p.IAM(root, nil, "DeleteUser", "UserName", "ann", "Force", "true"))
	require.NotEqual(t, "200", list(second))
	require.Equal(t, "400 InvalidToken", list(p.URL))
}
