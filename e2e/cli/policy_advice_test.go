//go:build e2e

package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestPolicyAdvice checks that the commands that store and simulate policies warn about likely
// mistakes, such as a misspelled action or a condition key that has no value.
func TestPolicyAdvice(t *testing.T) {
	t.Parallel()
	s := harness.Start(t, harness.Options{})
	run := func(code int, args ...string) string {
		t.Helper()
		r := harness.Command(t, map[string]string{
			"MINIKV_ENDPOINT": s.REST, "MINIKV_ACCESS_KEY": harness.RootUser, "MINIKV_SECRET_KEY": harness.RootPassword,
		}, args...)
		require.Equal(t, code, r.Code, "%s%s", r.Out, r.Err)
		return r.Out + r.Err
	}
	file := func(statements string) string {
		name := filepath.Join(t.TempDir(), "policy.json")
		require.NoError(t, os.WriteFile(name, []byte(`{"Version":"2012-10-17","Statement":[`+statements+`]}`), 0o600))
		return name
	}
	require.Contains(t, run(0, "policy", "add", "typo", file(`{"Effect":"Allow","Action":"s3:DeleteObjects","Resource":"*"}`)),
		"warning: statement 1: unsupported action 's3:DeleteObjects'; did you mean s3:DeleteObject?")
	require.Contains(t, run(1, "policy", "add", "typo", file(`{"Effect":"Deny","Action":"s3:DeleteObjects","Resource":"*"}`)),
		"so it is not withheld; did you mean s3:DeleteObject?")
	require.Empty(t, run(0, "policy", "add", "p", file(`
		{"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::minikv/${aws:username}/*"},
		{"Effect":"Deny","Action":"s3:PutObject","Resource":"*","Condition":{"DateGreaterThan":{"aws:CurrentTime":"2025-01-01T00:00:00Z"}}},
		{"Effect":"Deny","Action":"s3:GetObject","Resource":"*","Condition":{"IpAddress":{"aws:SourceIp":"192.0.2.0/24"},"Bool":{"aws:SecureTransport":"false"}}}`)))
	run(0, "user", "add", "ann", "--policy", "p")
	require.NotContains(t, run(6, "user", "can", "ann", "s3:PutObject", "minikv/ann/k"), "no value")
	run(0, "user", "can", "ann", "s3:PutObject", "minikv/ann/k", "--with", "aws:CurrentTime=2024-01-01T00:00:00Z")
	require.Regexp(t, "(?s)aws:SourceIp had no value.*aws:SecureTransport had no value", run(0, "user", "can", "ann", "s3:GetObject", "minikv/ann/k"))
	run(6, "user", "can", "ann", "s3:GetObject", "minikv/ann/k", "--with", "aws:SourceIp=192.0.2.1", "--with", "aws:SecureTransport=false")

	prefix := file(`{"Effect":"Allow","Principal":"*","Action":"s3:*","Resource":["arn:aws:s3:::b","arn:aws:s3:::b/*"],"Condition":{"StringEquals":{"s3:prefix":"a/"}}}`)
	run(0, "policy", "test", prefix, "--action", "s3:ListBucket", "--on", "b", "--with", "s3:prefix=a/")
	require.Contains(t, run(6, "policy", "test", prefix, "--action", "s3:ListBucket", "--on", "b", "--json"), `"missing"`)
	require.Contains(t, run(6, "policy", "test", prefix, "--action", "s3:GetObject", "--on", "b/k", "--with", "s3:prefix=a/"),
		"s3:prefix never has a value for s3:GetObject")
}
