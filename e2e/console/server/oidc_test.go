package server

import (
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/inproc"
	"minikv/gateway"
)

type claims = map[string]any

// provider is a mock OpenID Connect provider on loopback. Its token endpoint verifies the client's
// credentials and the PKCE challenge.
type provider struct {
	t     *testing.T
	URL   string
	key   ed25519.PrivateKey
	codes sync.Map // maps an authorization code to its grant
}

type grant struct {
	request url.Values
	token   string
}

const clientID, clientSecret = "console", "s3cret/+ &"

func newProvider(t *testing.T) *provider {
	p := &provider{t: t, key: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body any = claims{"issuer": p.URL, "jwks_uri": p.URL + "/keys", "authorization_endpoint": p.URL + "/authorize", "token_endpoint": p.URL + "/token"}
		switch r.URL.Path {
		case "/keys":
			body = jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: p.key.Public()}}}
		case "/token":
			found, _ := p.codes.LoadAndDelete(r.FormValue("code"))
			g, _ := found.(grant)
			id, secret, _ := r.BasicAuth()
			challenge := sha256.Sum256([]byte(r.FormValue("code_verifier")))
			body = claims{"id_token": g.token}
			if id != clientID || secret != url.QueryEscape(clientSecret) || r.FormValue("redirect_uri") != g.request.Get("redirect_uri") ||
				base64.RawURLEncoding.EncodeToString(challenge[:]) != g.request.Get("code_challenge") {
				w.WriteHeader(http.StatusBadRequest)
				body = claims{"error": "invalid_grant"}
			}
		}
		_ = json.NewEncoder(w).Encode(body)
	}))
	t.Cleanup(server.Close)
	p.URL = server.URL
	return p
}

// sign returns an ID token with the given claims. If the claim "forged" is present, the token is
// signed with a wrong key.
func (p *provider) sign(person claims) string {
	all := claims{"iss": p.URL, "sub": "u-1", "aud": clientID, "exp": time.Now().Add(time.Minute).Unix()}
	maps.Copy(all, person)
	key := p.key
	if person["forged"] != nil {
		_, key, _ = ed25519.GenerateKey(nil)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: key}, nil)
	require.NoError(p.t, err)
	token, err := jwt.Signed(signer).Claims(all).Serialize()
	require.NoError(p.t, err)
	return token
}

// authorize begins a sign-in for a person with the given claims, and returns the callback URL to
// which the provider would redirect the browser.
func (p *provider) authorize(b *browser, returnTo string, person claims) string {
	location, err := url.Parse(decode[ticket](b.send("POST", "oidc/start", jsonOf(claims{"return_to": returnTo}))).URL)
	require.NoError(p.t, err)
	request := location.Query()
	require.Equal(p.t, []string{"code", "S256", "openid groups"}, []string{request.Get("response_type"), request.Get("code_challenge_method"), request.Get("scope")})
	all := claims{"nonce": request.Get("nonce")}
	maps.Copy(all, person)
	code := "code-" + request.Get("nonce")
	p.codes.Store(code, grant{request, p.sign(all)})
	return request.Get("redirect_uri") + "?" + url.Values{"code": {code}, "state": {request.Get("state")}}.Encode()
}

// follow requests the callback URL, and returns the console route to which it redirects.
func (b *browser) follow(callback string) string {
	b.t.Helper()
	route, ok := strings.CutPrefix(b.navigate("GET", callback, "").expect("303").Header.Get("Location"), "../")
	require.True(b.t, ok)
	route, err := url.PathUnescape(route)
	require.NoError(b.t, err)
	return route
}

func (p *provider) option(roles ...string) func(*gateway.Options) {
	return func(o *gateway.Options) {
		o.Console.OIDC = gateway.ConsoleOIDC{Issuer: p.URL, ClientID: clientID, ClientSecret: clientSecret, Scopes: []string{"groups"}, Roles: roles}
	}
}

func (p *provider) register(s *site) {
	require.Empty(s.t, s.IAM(inproc.Root, nil, "CreateOpenIDConnectProvider", "Url", p.URL, "ClientIDList.member.1", clientID))
}

// addRole creates a role that allows actions, and that trusts the provider's users whose claim
// contains value.
func (p *provider) addRole(s *site, name, claim, value, actions string) {
	host := strings.TrimPrefix(p.URL, "http://")
	require.Empty(s.t, s.IAM(inproc.Root, nil, "CreateRole", "RoleName", name, "AssumeRolePolicyDocument", jsonOf(claims{
		"Version": "2012-10-17", "Statement": claims{
			"Effect": "Allow", "Action": "sts:AssumeRoleWithWebIdentity", "Principal": claims{"Federated": "arn:aws:iam::111111111111:oidc-provider/" + host},
			"Condition": claims{"ForAnyValue:StringEquals": claims{host + ":" + claim: value}},
		}})))
	require.Empty(s.t, s.IAM(inproc.Root, nil, "PutRolePolicy", "RoleName", name, "PolicyName", "p", "PolicyDocument", inproc.Allows(actions, "*")))
}

func TestOIDCChoosesRoleByGroup(t *testing.T) {
	p := newProvider(t)
	audited, records := withAudit(t)
	s := start(t, p.option(), audited)
	p.addRole(s, "admins", "groups", "ops", "*")
	p.addRole(s, "readers", "groups", "staff", "s3:List*")
	ann := claims{"groups": []string{"staff"}, "email": "ann@example.org", "email_verified": true}
	b := newBrowser(t, s.page)
	require.Contains(t, b.follow(p.authorize(b, "#/", ann)), "An administrator must register it")
	p.register(s)

	// A sign-in that began at one gateway can finish at another.
	other := open(t, s.Store, p.option("missing", "arn:aws:iam::111111111111:role/readers", "admins"))
	require.Equal(t, "#/buckets/x?prefix=a", b.follow(strings.Replace(p.authorize(b, "#/buckets/x?prefix=a", ann), s.page, other.page, 1)))
	user := b.session().User
	require.Equal(t, []string{"role", "ann@example.org", "arn:aws:sts::111111111111:assumed-role/readers/ann@example.org"}, []string{user.Kind, user.Name, user.ARN})
	expires, err := time.Parse(time.RFC3339, user.Expires)
	require.NoError(t, err)
	require.WithinDuration(t, time.Now().Add(time.Hour), expires, 5*time.Minute, "the role's maximum")
	b.send("GET", "s3/", "").expect("200")
	b.send("PUT", "s3/new", "").expect("403 AccessDenied")
	b.send("DELETE", "session", "").expect("204")
	require.Empty(t, b.cookies("oidc/callback"))

	both := claims{"groups": []string{"staff", "ops"}, "preferred_username": "Bob Ü"}
	for page, role := range map[string]string{s.own: "admins", other.own: "readers"} {
		b = newBrowser(t, page)
		require.Equal(t, "#/", b.follow(p.authorize(b, "//elsewhere.test/", both)))
		require.Regexp(t, "^arn:aws:sts::111111111111:assumed-role/"+role+"/Bob--=[0-9a-f]{12}$", b.session().User.ARN)
		s.signedIn(inproc.Root).send("POST", "api/iam/DeleteRole", `{"RoleName":"`+role+`","Force":true}`).expect("200")
		b.send("GET", "s3/", "").expect(notSignedIn)
		p.addRole(s, role, "groups", map[string]string{"admins": "ops", "readers": "staff"}[role], "*")
	}

	harness.Eventually(t, time.Minute, "the audit log has the failed and the successful sign-in", func() error {
		var signIns []string
		for _, r := range records() {
			if r.Operation == "console-sign-in" && r.AccessKey != inproc.RootKey {
				signIns = append(signIns, fmt.Sprint(r.Allowed, " ", r.Code, r.Caller))
			}
		}
		if got := strings.Join(signIns, ", "); !strings.HasPrefix(got, "false InvalidIdentityToken, true arn:aws:sts::111111111111:assumed-role/admins/Bob--=") {
			return errors.New(got)
		}
		return nil
	})
}

func TestOIDCFailureReportsItsReason(t *testing.T) {
	p := newProvider(t)
	s := start(t, p.option())
	p.register(s)
	p.addRole(s, "ann", "email", "ann@example.org", "s3:*")
	b := newBrowser(t, s.page)
	refused := func(callback, reason string) {
		t.Helper()
		route := b.follow(callback)
		require.True(t, strings.HasPrefix(route, "#/sign-in?error="), route)
		require.Contains(t, route, reason)
		require.Nil(t, b.session().User)
	}
	ann := func(name string, value any) claims {
		person := claims{"email": "ann@example.org", "email_verified": true}
		person[name] = value
		return person
	}
	for reason, person := range map[string]claims{
		"nonce": ann("nonce", "another"), "audience": ann("aud", "another"), "issuer": ann("iss", p.URL+"/another"),
		"expired": ann("exp", 1), "signature": ann("forged", true),
		"No role trusts u-1": ann("email_verified", false), "No role trusts u-1 (groups: none": ann("email_verified", nil),
	} {
		refused(p.authorize(b, "#/", person), reason)
	}
	good := ann("sub", "u-1")
	refused(p.authorize(newBrowser(t, s.page), "#/", good), "state")
	refused(p.authorize(b, "#/", good)+"&iss=https://another.test", "another.test")
	refused(p.authorize(b, "#/", good)+"&error=access_denied", "access_denied")
	// Because of PKCE, an authorization code cannot be used in another sign-in.
	code, _, _ := strings.Cut(p.authorize(newBrowser(t, s.page), "#/", good), "&state=")
	_, state, _ := strings.Cut(p.authorize(b, "#/", good), "&state=")
	refused(code+"&state="+state, "invalid_grant")

	callback := p.authorize(b, "#/", good)
	require.Equal(t, "#/", b.follow(callback))
	require.Contains(t, b.follow(callback), "state")

	// Unlike the console, STS accepts a token without the email_verified claim, because issuers of
	// workload tokens omit it.
	for verified, want := range map[any]string{true: "200", nil: "200", false: "403", "false": "403"} {
		form := url.Values{"Action": {"AssumeRoleWithWebIdentity"}, "RoleArn": {"arn:aws:iam::111111111111:role/ann"}, "RoleSessionName": {"ann"},
			"WebIdentityToken": {p.sign(ann("email_verified", verified))}}
		b.navigate("POST", s.s3+"/", form.Encode(), "Content-Type", "application/x-www-form-urlencoded").expect(want)
	}

	private := newBrowser(t, open(t, s.Store, p.option(), func(o *gateway.Options) { o.ReachAllow = nil }).page)
	require.Contains(t, private.send("POST", "oidc/start", "{}").expect("502 IDPCommunicationError").body, "reach.allow")
}

func TestShareLinkOutlastsSingleSignOn(t *testing.T) {
	p := newProvider(t)
	s := start(t, p.option())
	p.register(s)
	p.addRole(s, "staff", "groups", "staff", "s3:*")
	b := newBrowser(t, s.page)
	require.Equal(t, "#/", b.follow(p.authorize(b, "#/", claims{"groups": "staff"})))
	b.send("PUT", objectPath("rest", "k"), "text").expect("200")
	type link struct{ URL, LimitedBy string }
	presign := func(method string) link {
		return decode[link](b.send("POST", "api/sts/Presign", jsonOf(claims{"Bucket": "rest", "Key": "k", "Method": method, "Endpoint": s.s3, "DurationSeconds": 604800})))
	}
	require.Equal(t, "session", presign("PUT").LimitedBy)
	shared := presign("GET")
	require.Empty(t, shared.LimitedBy)
	require.Contains(t, shared.URL, "X-Amz-Expires=604800")
	require.Equal(t, "text", b.navigate("GET", shared.URL, "").body)
	s.signedIn(inproc.Root).send("POST", "api/iam/DeleteRolePolicy", `{"RoleName":"staff","PolicyName":"p"}`).expect("200")
	b.navigate("GET", shared.URL, "").expect("403 AccessDenied")
}

// TestOnlySingleSignOnExtendsShareLinks checks that a share link does not outlast credentials from
// AssumeRole. A session cookie is signed with the secret key of its credentials, so anyone who has
// assumed a role can construct a valid cookie, as this test does.
func TestOnlySingleSignOnExtendsShareLinks(t *testing.T) {
	s := start(t)
	root := s.signedIn(inproc.Root)
	root.send("PUT", objectPath("rest", "k"), "text").expect("200")
	trust := `{"Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"111111111111"}}}`
	root.send("POST", "api/iam/CreateRole", jsonOf(claims{"RoleName": "job", "AssumeRolePolicyDocument": trust})).expect("200")
	root.send("POST", "api/iam/AttachRolePolicy", `{"RoleName":"job","PolicyArn":"readonly"}`).expect("200")
	temporary := decode[struct {
		Credentials struct{ AccessKeyId, SecretAccessKey, SessionToken string }
	}](root.send("POST", "api/sts/AssumeRole", `{"RoleArn":"arn:aws:iam::111111111111:role/job","RoleSessionName":"s1","DurationSeconds":900}`)).Credentials

	b, encode := newBrowser(t, s.page), base64.RawURLEncoding.EncodeToString
	binding := sha256.Sum256([]byte(b.proof))
	text := encode([]byte(jsonOf(claims{"i": "1", "k": temporary.AccessKeyId, "t": temporary.SessionToken, "e": time.Now().Add(time.Hour).UnixMilli()})))
	mac := hmac.New(sha256.New, []byte(temporary.SecretAccessKey))
	fmt.Fprintf(mac, "minikv console session\n%s\n1\n%s", encode(binding[:]), text)
	cookie := fmt.Sprintf("minikv-%x=%s.%s", binding[:6], text, encode(mac.Sum(nil)))

	request := jsonOf(claims{"Bucket": "rest", "Key": "k", "Endpoint": s.s3, "DurationSeconds": 604800})
	link := decode[struct{ Expiration time.Time }](b.send("POST", "api/sts/Presign", request, "Cookie", cookie))
	require.WithinDuration(t, time.Now().Add(15*time.Minute), link.Expiration, 5*time.Minute)
}

func TestOIDCDistinguishesUsers(t *testing.T) {
	p := newProvider(t)
	s := start(t, p.option())
	p.register(s)
	host := strings.TrimPrefix(p.URL, "http://")
	statement := func(effect string, condition claims) claims {
		return claims{"Effect": effect, "Action": "sts:AssumeRoleWithWebIdentity", "Condition": condition,
			"Principal": claims{"Federated": "arn:aws:iam::111111111111:oidc-provider/" + host}}
	}
	require.Empty(t, s.IAM(inproc.Root, nil, "CreateRole", "RoleName", "staff", "AssumeRolePolicyDocument", jsonOf(claims{
		"Version": "2012-10-17", "Statement": []claims{
			statement("Allow", claims{"StringEquals": claims{host + ":aud": clientID}}),
			statement("Deny", claims{"ForAnyValue:StringEquals": claims{host + ":groups": "contractors"}}),
		}})))

	for _, withheld := range []claims{{"_claim_names": claims{"groups": "src1"}}, {"hasgroups": true}} {
		b := newBrowser(t, s.page)
		require.Contains(t, b.follow(p.authorize(b, "#/", withheld)), "has left groups out of the token")
		require.Nil(t, b.session().User)
	}

	names := map[string]bool{}
	for i, person := range []claims{
		{"email": "boss@example.com", "email_verified": true}, {"preferred_username": "boss@example.com"}, {"preferred_username": "boss@example.com"},
		{"preferred_username": "Иван"}, {"preferred_username": "Петр"}, {"email": "ä@example.com", "email_verified": true},
		{"email": "ö@example.com", "email_verified": true}, {"preferred_username": "u-8"}, {},
	} {
		person["sub"] = fmt.Sprint("u-", i)
		b := newBrowser(t, s.page)
		require.Equal(t, "#/", b.follow(p.authorize(b, "#/", person)))
		name := strings.TrimPrefix(b.session().User.ARN, "arn:aws:sts::111111111111:assumed-role/staff/")
		require.False(t, names[name], "%v gets the name %s of another person", person, name)
		names[name] = true
	}
	require.True(t, names["boss@example.com"] && names["u-8"], "names that are unique have changed: %v", names)
}
