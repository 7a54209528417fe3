//go:build !e2e

package iam

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"encoding/xml"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"minikv/e2e/internal/inproc"
	"minikv/gateway"
	"minikv/gateway/server/audit"
)

// issuer is a fake OpenID Connect provider on a loopback port.
type issuer struct {
	t   *testing.T
	URL string

	mu   sync.Mutex
	keys []jose.JSONWebKey
}

func newIssuer(t *testing.T) *issuer {
	i := &issuer{t: t}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		i.mu.Lock()
		defer i.mu.Unlock()
		var answer any = jose.JSONWebKeySet{Keys: i.keys}
		if r.URL.Path == "/.well-known/openid-configuration" {
			answer = map[string]string{"issuer": i.URL, "jwks_uri": i.URL + "/keys"}
		}
		_ = json.NewEncoder(w).Encode(answer)
	}))
	t.Cleanup(s.Close)
	i.URL = s.URL
	return i
}

// key generates an ES256 signing key and adds it to the issuer's published key set.
func (i *issuer) key(id string) crypto.Signer {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(i.t, err)
	i.mu.Lock()
	defer i.mu.Unlock()
	i.keys = append(i.keys, jose.JSONWebKey{Key: key.Public(), KeyID: id, Use: "sig"})
	return key
}

// token returns a signed ID token for a Kubernetes service account. The change functions modify its
// default claims.
func (i *issuer) token(key any, id string, change ...func(map[string]any)) string {
	now := time.Now()
	claims := map[string]any{"iss": i.URL, "sub": "system:serviceaccount:shop:web", "aud": []string{"minikv"}, "exp": now.Add(time.Hour).Unix(), "iat": now.Unix()}
	for _, c := range change {
		c(claims)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, (&jose.SignerOptions{}).WithHeader("kid", id))
	require.NoError(i.t, err)
	text, err := jwt.Signed(signer).Claims(claims).Serialize()
	require.NoError(i.t, err)
	return text
}

// assumeWithToken sends an unsigned AssumeRoleWithWebIdentity request, and returns the credentials,
// the session token and the error code.
func assumeWithToken(p *inproc.Store, at, token string, params ...string) (who inproc.Caller, session, code string) {
	p.T.Helper()
	form := url.Values{"Action": {"AssumeRoleWithWebIdentity"}, "Version": {"2011-06-15"}, "RoleSessionName": {"pod-1"}, "WebIdentityToken": {token}}
	for i := 0; i < len(params); i += 2 {
		form.Set(params[i], params[i+1])
	}
	req, err := http.NewRequestWithContext(p.T.Context(), http.MethodPost, at+"/", strings.NewReader(form.Encode()))
	require.NoError(p.T, err)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	a, err := inproc.Transport.RoundTrip(req)
	require.NoError(p.T, err)
	defer a.Body.Close()
	text, err := io.ReadAll(a.Body)
	require.NoError(p.T, err)
	var answer struct {
		Error  struct{ Code string }
		Result struct {
			SubjectFromWebIdentityToken string
			Credentials                 struct{ AccessKeyId, SecretAccessKey, SessionToken string }
		} `xml:"AssumeRoleWithWebIdentityResult"`
	}
	require.NoError(p.T, xml.Unmarshal(text, &answer), "%s", text)
	c := answer.Result.Credentials
	return inproc.Caller{Name: "web", Key: c.AccessKeyId, Secret: c.SecretAccessKey}, c.SessionToken, answer.Error.Code
}

// TestWebIdentity checks that a token from an issuer that a role trusts can be exchanged for
// temporary credentials with the role's rights, which work at every gateway.
func TestWebIdentity(t *testing.T) {
	file := filepath.Join(t.TempDir(), "audit")
	log, err := audit.Open(audit.Options{File: file, Log: zap.NewNop()})
	require.NoError(t, err)
	p := inproc.Start(t, func(c *gateway.Options) { c.Audit = log })
	root := inproc.Root
	_, _ = p.Bucket()
	x := &inproc.Sender{Store: p, T: t}
	require.Equal(t, "200", x.Send(p.URL, root, "PUT", "/bucket/k", "v"))
	i := newIssuer(t)
	key := i.key("one")
	host := strings.TrimPrefix(i.URL, "http://")
	role := []string{"RoleArn", "arn:aws:iam::111111111111:role/web"}

	_, _, code := assumeWithToken(p, p.URL, i.token(key, "one"), role...)
	require.Equal(t, "InvalidIdentityToken", code, "nobody registered the issuer")
	require.Equal(t, "ValidationError", p.IAM(root, nil, "CreateOpenIDConnectProvider", "Url", "http://issuer.example"))
	require.Empty(t, p.IAM(root, nil, "CreateOpenIDConnectProvider", "Url", i.URL, "ClientIDList.member.1", "minikv"))
	_, _, code = assumeWithToken(p, p.URL, i.token(key, "one"), role...)
	require.Equal(t, "AccessDenied", code, "there is no such role")

	trust := func(principal, condition string) string {
		return `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:AssumeRoleWithWebIdentity","Principal":` + principal +
			`,"Condition":{"StringEquals":{"` + host + `:` + condition + `"}}}}`
	}
	provider := `{"Federated":"arn:aws:iam::111111111111:oidc-provider/` + host + `"}`
	require.Empty(t, p.IAM(root, nil, "CreateRole", "RoleName", "web", "AssumeRolePolicyDocument", trust(provider, `sub":"system:serviceaccount:shop:web`)))
	require.Empty(t, p.IAM(root, nil, "PutRolePolicy", "RoleName", "web", "PolicyName", "p", "PolicyDocument", inproc.Allows("s3:GetObject", "arn:aws:s3:::bucket/*")))
	second := p.AnotherGateway()
	for _, at := range []string{p.URL, second} {
		who, session, code := assumeWithToken(p, at, i.token(key, "one"), role...)
		require.Empty(t, code)
		for _, at := range []string{p.URL, second} {
			require.Equal(t, "200", x.Send(at, who, "GET", "/bucket/k", "", "X-Amz-Security-Token", session))
			require.Equal(t, inproc.Denied, x.Send(at, who, "PUT", "/bucket/k", "w", "X-Amz-Security-Token", session))
		}
	}

	set := func(name string, value any) func(map[string]any) { return func(c map[string]any) { c[name] = value } }
	other, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	for name, c := range map[string]struct{ token, code string }{
		"another subject":  {i.token(key, "one", set("sub", "system:serviceaccount:shop:other")), "AccessDenied"},
		"another audience": {i.token(key, "one", set("aud", "other")), "InvalidIdentityToken"},
		"another issuer":   {i.token(key, "one", set("iss", "https://"+host)), "InvalidIdentityToken"},
		"expired":          {i.token(key, "one", set("exp", time.Now().Add(-time.Hour).Unix())), "ExpiredTokenException"},
		"not yet":          {i.token(key, "one", set("nbf", time.Now().Add(time.Hour).Unix())), "InvalidIdentityToken"},
		"for ever":         {i.token(key, "one", func(c map[string]any) { delete(c, "exp") }), "InvalidIdentityToken"},
		"another key":      {i.token(other, "one"), "InvalidIdentityToken"},
		"an unknown key":   {i.token(other, "two"), "InvalidIdentityToken"},
		"no token":         {"", "InvalidIdentityToken"},
		"long":             {strings.Repeat("x", 30000), "InvalidIdentityToken"},
	} {
		_, _, code := assumeWithToken(p, p.URL, c.token, role...)
		require.Equal(t, c.code, code, name)
	}
	for _, q := range [][]string{{"RoleArn", ""}, {"RoleSessionName", "a/b"}, {"DurationSeconds", "60"}} {
		_, _, code := assumeWithToken(p, p.URL, i.token(key, "one"), append(role, q...)...)
		require.Equal(t, "ValidationError", code, q)
	}
	_, _, code = assumeWithToken(p, p.URL, i.token(key, "one"), append(role, "Action", "CreateUser")...)
	require.Equal(t, "MissingAuthenticationToken", code)

	require.Empty(t, p.IAM(root, nil, "UpdateAssumeRolePolicy", "RoleName", "web", "PolicyDocument", trust(`"*"`, `aud":"minikv`)))
	_, _, code = assumeWithToken(p, p.URL, i.token(key, "one"), role...)
	require.Equal(t, "AccessDenied", code, "a role trusts an issuer by its name only")
	require.Empty(t, p.IAM(root, nil, "UpdateAssumeRolePolicy", "RoleName", "web", "PolicyDocument", trust(provider, `aud":"minikv`)))
	who, session, code := assumeWithToken(p, p.URL, i.token(key, "one"), role...)
	require.Empty(t, code)
	require.Equal(t, "200", x.Send(second, who, "GET", "/bucket/k", "", "X-Amz-Security-Token", session))
	_, _, code = p.STS(root, "AssumeRole", "RoleArn", "arn:aws:iam::111111111111:role/none", "RoleSessionName", "s1")
	require.Equal(t, "AccessDenied", code)
	require.Empty(t, p.IAM(root, nil, "CreateAccount", "AccountName", "acme"))
	require.NoError(t, log.Close())
	lines, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Contains(t, string(lines), `"caller":"`+i.URL+`:system:serviceaccount:shop:web"`)
	require.Contains(t, string(lines), `"resource":"arn:aws:iam::111111111111:role/web"`)
	require.Contains(t, string(lines), `"resource":"arn:aws:iam::111111111111:role/none"`)
	require.Regexp(t, `"action":"iam:CreateAccount","resource":"arn:aws:iam::[0-9]{12}:root"`, string(lines))

	folder := inproc.Allows("s3:PutObject", "arn:aws:s3:::bucket/${"+host+":sub}/*")
	require.Empty(t, p.IAM(root, nil, "PutRolePolicy", "RoleName", "web", "PolicyName", "folder", "PolicyDocument", folder))
	require.Equal(t, "200", x.Send(second, who, "PUT", "/bucket/system:serviceaccount:shop:web/k", "v", "X-Amz-Security-Token", session))
	require.Equal(t, inproc.Denied, x.Send(second, who, "PUT", "/bucket/system:serviceaccount:shop:other/k", "v", "X-Amz-Security-Token", session))
	require.Empty(t, p.IAM(root, nil, "DeleteRole", "RoleName", "web", "Force", "true"))
	require.Equal(t, inproc.Denied, x.Send(second, who, "GET", "/bucket/k", "", "X-Amz-Security-Token", session))
	require.Equal(t, "400 InvalidToken", x.Send(second, who, "GET", "/bucket/k", "", "X-Amz-Security-Token", session))
}

func TestThumbprintLimitAppliesToUpdates(t *testing.T) {
	p := inproc.Start(t)
	require.Empty(t, p.IAM(inproc.Root, nil, "CreateOpenIDConnectProvider", "Url", "https://issuer.test"))
	params := []string{"OpenIDConnectProviderArn", "arn:aws:iam::111111111111:oidc-provider/issuer.test"}
	for _, n := range []string{"1", "2", "3", "4", "5", "6"} {
		params = append(params, "ThumbprintList.member."+n, n)
	}
	require.Equal(t, "LimitExceeded", p.IAM(inproc.Root, nil, "UpdateOpenIDConnectProviderThumbprint", params...))
}
