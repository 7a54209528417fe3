package oidc

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/stretchr/testify/require"

	"minikv/internal/client/egress"
)

// provider is a fake issuer on loopback, together with a Verifier and a clock that the test
// controls.
type provider struct {
	t    *testing.T
	keys []any // the key set that the issuer serves
	// number of requests for the discovery document
	discoveries   int
	broken        bool
	claimedIssuer string // if set, replaces the issuer in the discovery document
	v             *Verifier
	now           time.Time
}

const exampleIssuer = "https://issuer.example"

func newProvider(t *testing.T) *provider {
	i := &provider{t: t, now: time.Unix(1e9, 0)}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if i.broken {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		var answer any = map[string]any{"keys": i.keys}
		if r.URL.Path == "/.well-known/openid-configuration" {
			i.discoveries++
			says := i.claimedIssuer
			if says == "" {
				says = i.url()
			}
			answer = map[string]string{"issuer": says, "jwks_uri": i.url() + "/keys"}
		} else if a := r.Header.Get("Accept"); a != "" && !strings.Contains(a, "jwk-set") {
			w.WriteHeader(http.StatusNotAcceptable) // Kubernetes also rejects other Accept headers
			return
		}
		_ = json.NewEncoder(w).Encode(answer)
	}))
	t.Cleanup(s.Close)
	client := egress.New(egress.Options{
		Allowed: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")},
		Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, network, s.Listener.Addr().String())
		},
	})
	t.Cleanup(client.Close)
	i.v = New(client)
	i.v.now = func() time.Time { return i.now }
	return i
}

func (i *provider) url() string { return "http://127.0.0.1:1" }

func (i *provider) publish(id string, key crypto.PublicKey) {
	i.keys = append(i.keys, jose.JSONWebKey{Key: key, KeyID: id})
}

func (i *provider) token(alg jose.SignatureAlgorithm, key any, id string) string {
	i.t.Helper()
	o := &jose.SignerOptions{}
	if id != "" {
		o.WithHeader("kid", id)
	}
	s, err := jose.NewSigner(jose.SigningKey{Algorithm: alg, Key: key}, o)
	require.NoError(i.t, err)
	text, err := jwt.Signed(s).Claims(map[string]any{
		"iss": i.url(), "sub": "ann", "aud": "app", "exp": i.now.Add(24 * time.Hour).Unix(), "amr": "pwd",
	}).Serialize()
	require.NoError(i.t, err)
	return text
}

func (i *provider) verify(text string) error {
	t, err := Parse(text, i.now)
	if err != nil {
		return err
	}
	c, err := i.v.Verify(i.t.Context(), t, []string{"other", "app"})
	if err == nil {
		require.Equal(i.t, "ann", c.Subject)
		require.Equal(i.t, jwt.Audience{"pwd"}, c.Amr)
	}
	return err
}

func newECKey(t *testing.T) *ecdsa.PrivateKey {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	return key
}

func TestAlgorithms(t *testing.T) {
	i := newProvider(t)
	rsaKey, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	_, edKey, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(t, err)
	ecKey := newECKey(t)
	i.keys = []any{map[string]string{"kty": "unheard of", "kid": "x"}, map[string]string{"kty": "oct", "kid": "oct", "k": "c2VjcmV0LXNlY3JldC1zZWNyZXQtc2VjcmV0LTEyMw"}}
	i.publish("rsa", rsaKey.Public())
	i.publish("ed", edKey.Public())
	i.publish("ec", ecKey.Public())

	require.NoError(t, i.verify(i.token(jose.RS256, rsaKey, "rsa")))
	require.NoError(t, i.verify(i.token(jose.ES256, ecKey, "ec")))
	require.NoError(t, i.verify(i.token(jose.EdDSA, edKey, "ed")))
	require.NoError(t, i.verify(i.token(jose.EdDSA, edKey, "")), "without an id each key may be meant")
	require.ErrorIs(t, i.verify(i.token(jose.ES256, ecKey, "rsa")), ErrInvalid)
	require.NoError(t, i.verify(i.token(jose.RS512, rsaKey, "rsa")))
	require.ErrorIs(t, i.verify(i.token(jose.PS256, rsaKey, "rsa")), ErrInvalid)

	// A token that is signed with HS256, using the public key as the secret, must be rejected.
	public := x509.MarshalPKCS1PublicKey(&rsaKey.PublicKey)
	require.ErrorIs(t, i.verify(i.token(jose.HS256, public, "rsa")), ErrInvalid)
	require.ErrorIs(t, i.verify(i.token(jose.HS256, []byte("secret-secret-secret-secret-123"+"4"), "oct")), ErrInvalid)
	parts := strings.Split(i.token(jose.RS256, rsaKey, "rsa"), ".")
	require.ErrorIs(t, i.verify("eyJhbGciOiJub25lIn0."+parts[1]+"."), ErrInvalid, "alg: none")
	require.ErrorIs(t, i.verify(parts[0]+"."+parts[1]+"."), ErrInvalid)
	require.Equal(t, 1, i.discoveries)
}

// TestKeyRotationIsPickedUp checks that a new key is accepted one minute after the last fetch, and
// that a withdrawn key is rejected after refreshAfter at the latest.
func TestKeyRotationIsPickedUp(t *testing.T) {
	i := newProvider(t)
	first, second := newECKey(t), newECKey(t)
	i.publish("1", first.Public())
	require.NoError(t, i.verify(i.token(jose.ES256, first, "1")))
	i.keys = nil
	i.publish("2", second.Public())
	for range 100 {
		require.ErrorIs(t, i.verify(i.token(jose.ES256, second, "2")), ErrInvalid)
	}
	require.Equal(t, 1, i.discoveries, "strangers can't make the store ask more often")
	require.NoError(t, i.verify(i.token(jose.ES256, first, "1")))
	i.now = i.now.Add(time.Minute)
	require.NoError(t, i.verify(i.token(jose.ES256, second, "2")))
	require.ErrorIs(t, i.verify(i.token(jose.ES256, first, "1")), ErrInvalid)
	require.Equal(t, 2, i.discoveries)

	i.keys = nil
	i.publish("3", first.Public())
	i.now = i.now.Add(refreshAfter)
	require.ErrorIs(t, i.verify(i.token(jose.ES256, second, "2")), ErrInvalid, "taken back")
}

// TestCachedKeysOutliveIssuerOutage checks that the keys of an unreachable issuer stay valid for
// keysValidFor, and no longer.
func TestCachedKeysOutliveIssuerOutage(t *testing.T) {
	i := newProvider(t)
	key := newECKey(t)
	i.publish("1", key.Public())
	i.broken = true
	require.ErrorIs(t, i.verify(i.token(jose.ES256, key, "1")), ErrIssuer)
	i.broken = false
	require.ErrorIs(t, i.verify(i.token(jose.ES256, key, "1")), ErrIssuer)
	i.now = i.now.Add(retryInterval)
	require.NoError(t, i.verify(i.token(jose.ES256, key, "1")))
	i.broken = true
	i.now = i.now.Add(keysValidFor - time.Second)
	require.NoError(t, i.verify(i.token(jose.ES256, key, "1")))
	i.now = i.now.Add(time.Minute)
	require.ErrorIs(t, i.verify(i.token(jose.ES256, key, "1")), ErrIssuer)
	i.broken, i.claimedIssuer = false, exampleIssuer
	i.now = i.now.Add(time.Minute)
	require.ErrorContains(t, i.verify(i.token(jose.ES256, key, "1")), `identifies itself as the issuer "https://issuer.example"`)
}

func TestCheckURL(t *testing.T) {
	for _, u := range []string{exampleIssuer, exampleIssuer + "/realms/x/", "http://127.0.0.1:80", "http://[::1]:1", "http://localhost:5"} {
		require.NoError(t, CheckURL(u), u)
	}
	for _, u := range []string{"", "issuer.example", "http://issuer.example", "http://10.0.0.1", "https://", "https://a:b@issuer.example", "ftp://127.0.0.1", "http://127.0.0.1.example"} {
		require.Error(t, CheckURL(u), u)
	}
}
