//go:build !e2e

package iam

import (
	"crypto/md5"
	"encoding/base64"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"minikv/e2e/internal/inproc"
	"minikv/gateway"
)

// TestAccessLogNamesDenyingStatement checks that the access log names the policy and the statement
// that refused an S3 or IAM request of a user or a session.
func TestAccessLogNamesDenyingStatement(t *testing.T) {
	core, logs := observer.New(zap.InfoLevel)
	p := inproc.Start(t, func(cfg *gateway.Options) { cfg.Log = zap.New(core) })
	root := inproc.Root
	p.Bucket()
	x := &inproc.Sender{Store: p, T: t}
	require.Equal(t, "200", x.Send(p.URL, root, "PUT", "/bucket/k", "v"))
	ann := p.CreateUser(root, "ann", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"},
		{"Sid":"NoDeletes","Effect":"Deny","Action":["s3:DeleteObject","iam:CreateUser"],"Resource":"*"}]}`)
	require.Empty(t, p.IAM(root, nil, "CreateRole", "RoleName", "all", "AssumeRolePolicyDocument",
		`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"111111111111"}}}`))
	require.Empty(t, p.IAM(root, nil, "PutRolePolicy", "RoleName", "all", "PolicyName", "p", "PolicyDocument", inproc.Allows("*", "*")))
	session, token, code := p.STS(root, "AssumeRole", "RoleArn", "arn:aws:iam::111111111111:role/all", "RoleSessionName", "s1", "Policy", inproc.Allows("s3:GetObject", "*"))
	require.Empty(t, code)
	require.Equal(t, inproc.Denied, x.Send(p.URL, ann, "DELETE", "/bucket/k", ""))
	require.Equal(t, inproc.Denied, x.Send(p.URL, session, "DELETE", "/bucket/k", "", "X-Amz-Security-Token", token))
	require.Equal(t, "AccessDenied", p.IAM(ann, nil, "CreateUser", "UserName", "eve"))
	sum := md5.Sum([]byte(inproc.S3Bodies["DeleteObjects"]))
	require.Equal(t, "200", x.Send(p.URL, ann, "POST", "/bucket?delete", inproc.S3Bodies["DeleteObjects"], "Content-MD5", base64.StdEncoding.EncodeToString(sum[:])))
	require.Eventually(t, func() bool { return logs.FilterMessage("not deleted").Len() > 0 }, time.Minute, 10*time.Millisecond)
	require.Equal(t, 1, logs.FilterMessage("not deleted").FilterField(zap.Strings("keys", []string{"k"})).FilterField(zap.String("code", "AccessDenied")).
		FilterField(zap.String("denied_in", "identity ann/p")).FilterField(zap.String("denied_by", "NoDeletes")).Len(), "one of several keys")
	for _, want := range []struct {
		operation, in, by string
	}{{"DeleteObject", "identity ann/p", "NoDeletes"}, {"DeleteObject", "session", ""}, {"CreateUser", "identity ann/p", "NoDeletes"}} {
		require.Eventually(t, func() bool {
			return logs.FilterField(zap.String("operation", want.operation)).FilterField(zap.String("denied_in", want.in)).
				FilterField(zap.String("denied_by", want.by)).Len() > 0
		}, time.Minute, 10*time.Millisecond, "%+v", want)
	}
}
