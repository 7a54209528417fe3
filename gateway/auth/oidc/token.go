// Package oidc verifies OpenID Connect (OIDC) tokens, the JWTs that identity providers issue to
// users, CI jobs and pods.
//
// [Parse] decodes a token, and [Verifier.Verify] checks it against the issuer's keys and returns
// its [Claims]. Begin there. [Client] implements browser sign-in for the web console. These rules
// apply:
//
//  1. Callers verify a token only if its issuer is registered, so a token cannot make the store
//     contact an arbitrary server.
//  2. A signature must have one of the listed algorithms, and be by a key that the issuer publishes.
//  3. Whatever tokens arrive, an issuer's keys are fetched at most once a minute, or every 10
//     seconds after a failure.
package oidc

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// TokenMax is the maximum length of a token in bytes, as on AWS.
const TokenMax = 20000

// leeway is the clock skew that is tolerated between the issuer and the store.
const leeway = time.Minute

var algorithms = []jose.SignatureAlgorithm{jose.RS256, jose.RS384, jose.RS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA}

const algorithmNames = "RS256, RS384, RS512, ES256, ES384, ES512 or EdDSA"

// Parse and Verify return errors that wrap one of these.
var (
	ErrInvalid = errors.New("the token is not valid")
	ErrExpired = errors.New("the token has expired")
	ErrIssuer  = errors.New("cannot fetch the issuer's keys")
)

func refuse(kind error, format string, a ...any) error {
	return fmt.Errorf("%w: %s", kind, fmt.Sprintf(format, a...))
}

// Claims holds the claims of a token, which describe the identity that it was issued to.
type Claims struct {
	jwt.Claims
	Azp string       `json:"azp"` // authorized party: the client that the token was issued to
	Amr jwt.Audience `json:"amr"` // authentication methods that the user signed in with

	all map[string]any // every claim by name; set only after verification
}

// Clients returns the client IDs that the token was issued for. As on AWS, azp takes the place of
// aud if the token has both.
//
// Source: https://docs.aws.amazon.com/IAM/latest/UserGuide/id_roles_providers_create_oidc.html
func (c *Claims) Clients() []string {
	if c.Azp != "" {
		return []string{c.Azp}
	}
	return c.Audience
}

// Client returns the first of the token's Clients that is in listed, or "" if there is none.
func (c *Claims) Client(listed []string) string {
	for _, id := range c.Clients() {
		if slices.Contains(listed, id) {
			return id
		}
	}
	return ""
}

// Values returns the values of any claim of a verified token as text, ignoring the case of name. An
// absent claim has no values. ok is false if the values cannot be determined: the claim holds an
// object, appears under several spellings, or is Withheld.
func (c *Claims) Values(name string) (values []string, ok bool) {
	if slices.ContainsFunc(c.Withheld(), func(claim string) bool { return strings.EqualFold(claim, name) }) {
		return nil, false
	}
	found := false
	for claim, value := range c.all {
		if !strings.EqualFold(claim, name) {
			continue
		}
		if found {
			return nil, false
		}
		found = true
		list, isList := value.([]any)
		if !isList {
			list = []any{value}
		}
		for _, v := range list {
			switch v := v.(type) {
			case nil:
			case string:
				values = append(values, v)
			case bool:
				values = append(values, strconv.FormatBool(v))
			case float64:
				values = append(values, strconv.FormatFloat(v, 'f', -1, 64))
			default:
				return nil, false
			}
		}
	}
	return values, true
}

// Withheld returns the claims that the user has, but that the issuer has left out of a verified
// token. Entra ID does that with the groups of a user who has too many.
// Source: https://openid.net/specs/openid-connect-core-1_0.html#AggregatedDistributedClaims
func (c *Claims) Withheld() []string {
	elsewhere, _ := c.all["_claim_names"].(map[string]any)
	names := slices.Sorted(maps.Keys(elsewhere))
	if has := c.all["hasgroups"]; (has == true || has == "true") && c.all["groups"] == nil && !slices.Contains(names, "groups") {
		names = append(names, "groups")
	}
	return names
}

// Token is a parsed token whose signature has not been verified.
type Token struct {
	signed *jwt.JSONWebToken
	claims Claims
}

// Parse decodes a token without verifying its signature. It rejects tokens that are malformed,
// incomplete or not valid at the time now, so that they cause no lookups or network requests.
func Parse(text string, now time.Time) (*Token, error) {
	if len(text) > TokenMax {
		return nil, refuse(ErrInvalid, "it has %d characters; at most %d are allowed", len(text), TokenMax)
	}
	signed, err := jwt.ParseSigned(text, algorithms)
	if err != nil {
		return nil, refuse(ErrInvalid, "it is not a JWT signed with %s", algorithmNames)
	}
	t := &Token{signed: signed}
	if err := signed.UnsafeClaimsWithoutVerification(&t.claims); err != nil {
		return nil, refuse(ErrInvalid, "its claims cannot be parsed")
	}
	switch {
	case t.claims.Issuer == "" || t.claims.Subject == "" || t.claims.Expiry == nil:
		return nil, refuse(ErrInvalid, "it lacks one of iss, sub and exp")
	case len(t.claims.Audience) == 0:
		return nil, refuse(ErrInvalid, "it lacks aud")
	}
	return t, t.claims.checkTimes(now)
}

// Issuer returns the token's unverified iss claim.
func (t *Token) Issuer() string { return t.claims.Issuer }

// Subject returns the token's unverified sub claim.
func (t *Token) Subject() string { return t.claims.Subject }

func (c *Claims) checkTimes(now time.Time) error {
	switch err := c.ValidateWithLeeway(jwt.Expected{Time: now}, leeway); {
	case errors.Is(err, jwt.ErrExpired):
		return refuse(ErrExpired, "at %s", c.Expiry.Time().UTC().Format(time.RFC3339))
	case err != nil:
		return refuse(ErrInvalid, "its nbf or iat claim is later than the server's clock")
	}
	return nil
}
