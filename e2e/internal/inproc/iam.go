package inproc

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/sigv4"
)

// IAM calls an action of the IAM API. See Query for the arguments and the result.
func (p *Store) IAM(who Caller, into any, action string, params ...string) string {
	p.T.Helper()
	return p.Query("iam", who, into, action, params...)
}

// Query calls an action of the service "iam" or "sts". params are alternating names and values. If
// into is not nil, the XML response is decoded into it. Query returns the error code, or "" on
// success.
func (p *Store) Query(service string, who Caller, into any, action string, params ...string) string {
	p.T.Helper()
	form := url.Values{"Action": {action}, "Version": {"2010-05-08"}}
	for i := 0; i < len(params); i += 2 {
		form.Set(params[i], params[i+1])
	}
	body := form.Encode()
	req, err := http.NewRequestWithContext(p.T.Context(), http.MethodPost, p.URL+"/", strings.NewReader(body))
	require.NoError(p.T, err)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded; charset=utf-8")
	if token := p.tokens[who.Key]; token != "" {
		req.Header.Set("X-Amz-Security-Token", token)
	}
	sum := sha256.Sum256([]byte(body))
	_, err = sigv4.Signer{AccessKey: who.Key, SecretKey: who.Secret, Region: "us-east-1", Service: service}.Sign(req, hex.EncodeToString(sum[:]), time.Now())
	require.NoError(p.T, err)
	a, err := Transport.RoundTrip(req)
	require.NoError(p.T, err)
	defer a.Body.Close()
	text, err := io.ReadAll(a.Body)
	require.NoError(p.T, err)
	if a.StatusCode != http.StatusOK {
		var e struct{ Error struct{ Code string } }
		require.NoError(p.T, xml.Unmarshal(text, &e), "%s", text)
		return e.Error.Code
	}
	if into != nil {
		require.NoError(p.T, xml.Unmarshal(text, into), "%s", text)
	}
	return ""
}

// CreateUser creates an IAM user with an access key in the given account. If policy is not empty,
// it becomes the user's inline policy.
func (p *Store) CreateUser(account Caller, name, policy string) Caller {
	p.T.Helper()
	require.Empty(p.T, p.IAM(account, nil, "CreateUser", "UserName", name))
	if policy != "" {
		require.Empty(p.T, p.IAM(account, nil, "PutUserPolicy", "UserName", name, "PolicyName", "p", "PolicyDocument", policy))
	}
	var made struct {
		Key struct{ AccessKeyId, SecretAccessKey string } `xml:"CreateAccessKeyResult>AccessKey"`
	}
	require.Empty(p.T, p.IAM(account, &made, "CreateAccessKey", "UserName", name))
	require.NotEmpty(p.T, made.Key.SecretAccessKey)
	return Caller{name, made.Key.AccessKeyId, made.Key.SecretAccessKey}
}

// Allows returns a policy that allows actions on a resource.
func Allows(actions, resource string) string {
	return `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"` + actions + `","Resource":"` + resource + `"}}`
}

// STS calls an STS action. It returns the temporary credentials, their session token, and the error
// code, which is "" on success.
func (p *Store) STS(who Caller, action string, params ...string) (Caller, string, string) {
	p.T.Helper()
	var a struct {
		Result struct {
			Credentials struct{ AccessKeyId, SecretAccessKey, SessionToken string }
		} `xml:",any"`
	}
	code := p.Query("sts", who, &a, action, params...)
	c := a.Result.Credentials
	if p.tokens == nil {
		p.tokens = make(map[string]string)
	}
	p.tokens[c.AccessKeyId] = c.SessionToken
	return Caller{action, c.AccessKeyId, c.SecretAccessKey}, c.SessionToken, code
}
