//go:build !e2e

package iam

import (
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/sigv4"
)

// TestCallerIdentity checks GetCallerIdentity, which is Terraform's first request, and the errors
// for bad signatures and unsupported actions.
func TestCallerIdentity(t *testing.T) {
	p := inproc.Start(t)
	ask := func(service, secret, body, sent string) (int, string) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, p.URL+"/", strings.NewReader(sent))
		require.NoError(t, err)
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded; charset=utf-8")
		sum := sha256.Sum256([]byte(body))
		key := aws.Credentials{AccessKeyID: inproc.OtherKey, SecretAccessKey: secret}
		require.NoError(t, v4.NewSigner().SignHTTP(t.Context(), key, req, hex.EncodeToString(sum[:]), service, "us-east-1", time.Now()))
		a, err := inproc.Transport.RoundTrip(req)
		require.NoError(t, err)
		defer a.Body.Close()
		answer, err := io.ReadAll(a.Body)
		require.NoError(t, err)
		return a.StatusCode, string(answer)
	}
	const question = "Action=GetCallerIdentity&Version=2011-06-15"
	status, answer := ask("sts", inproc.OtherSecret, question, question)
	require.Equal(t, 200, status, answer)
	require.Contains(t, answer, "<Arn>arn:aws:iam::222222222222:root</Arn><UserId>222222222222</UserId><Account>222222222222</Account>")
	for _, c := range []struct {
		service, secret, body, sent string
		status                      int
		code                        string
	}{
		{"sts", "wrong", question, question, 403, "SignatureDoesNotMatch"},
		{"sts", inproc.OtherSecret, question, question + "&x=y", 403, "SignatureDoesNotMatch"},
		{"sts", inproc.OtherSecret, "Action=GetFederationToken", "Action=GetFederationToken", 400, "InvalidAction"},
		{"iam", inproc.OtherSecret, "Action=ListSAMLProviders", "Action=ListSAMLProviders", 400, "InvalidAction"},
	} {
		status, answer := ask(c.service, c.secret, c.body, c.sent)
		require.Equal(t, c.status, status, answer)
		require.Contains(t, answer, "<ErrorResponse", c)
		require.Contains(t, answer, "<Code>"+c.code+"</Code>", c)
	}
}

// TestIAMRefusesUnsignedPayload checks that an IAM request with UNSIGNED-PAYLOAD is refused. The
// action and its parameters are in the body, so the signature must cover the body.
func TestIAMRefusesUnsignedPayload(t *testing.T) {
	p := inproc.Start(t)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, p.URL+"/", strings.NewReader("Action=ListUsers"))
	require.NoError(t, err)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	_, err = sigv4.Signer{AccessKey: inproc.OtherKey, SecretKey: inproc.OtherSecret, Region: "us-east-1", Service: "iam"}.Sign(req, sigv4.UnsignedPayload, time.Now())
	require.NoError(t, err)
	a, err := inproc.Transport.RoundTrip(req)
	require.NoError(t, err)
	require.NoError(t, a.Body.Close())
	require.Equal(t, 400, a.StatusCode)
}
