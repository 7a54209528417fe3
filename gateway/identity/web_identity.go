package identity

import (
	"errors"
	"maps"
	"strings"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/auth/oidc"
	"minikv/internal/object"
	"minikv/internal/policy"
	"minikv/proto/metapb"
)

// WithWebIdentity is the name of an action that needs no request signature. The caller
// authenticates with a token from an OpenID Connect provider instead.
const WithWebIdentity = "AssumeRoleWithWebIdentity"

type webRequest struct {
	RoleArn, RoleSessionName, Policy, WebIdentityToken string
	DurationSeconds                                    int
	PolicyArns                                         []managedARN
}

type webAnswer struct {
	SubjectFromWebIdentityToken, Audience string
	assumed
	Provider string
}

var webIdentityAction = newAction(WithWebIdentity, func(d *Draft, q *webRequest) (any, error) {
	if !roleARN.MatchString(q.RoleArn) {
		return nil, fail(ValidationError, "RoleArn must name a role that trusts the token's issuer: arn:aws:iam::ACCOUNT:role/NAME.")
	}
	token, err := oidc.Parse(strings.TrimSpace(q.WebIdentityToken), time.Now())
	if err != nil {
		return nil, webError(err)
	}
	provider, err := d.inAccount(roleARN.FindStringSubmatch(q.RoleArn)[1]).providerForIssuer(token.Issuer())
	if err != nil {
		return nil, err
	}
	claims, err := d.dir.issuers.Verify(d.ctx, token, provider.ClientIds)
	if err != nil {
		return nil, webError(err)
	}
	role, digits, err := d.findRole(q.RoleArn)
	if err != nil {
		return nil, err
	}
	said := claimConditionValues(provider, claims)
	trusted := role != nil && d.trusts(role, digits, provider, claims, q.RoleSessionName, emailVerified(claims, true))
	if d.ask.Heard != nil {
		d.ask.Heard(iam.Action(d.action), q.RoleArn, iam.Decision{Allowed: trusted})
	}
	if !trusted {
		return nil, fail(AccessDenied, "Not authorized to perform sts:%s%s", WithWebIdentity, withheldHint(claims))
	}
	a, err := d.assume(role, digits, &assumeRequest{
		RoleArn: q.RoleArn, RoleSessionName: q.RoleSessionName, Policy: q.Policy, DurationSeconds: q.DurationSeconds, PolicyArns: q.PolicyArns,
	}, said)
	if err != nil {
		return nil, err
	}
	return webAnswer{claims.Subject, claims.Client(provider.ClientIds), *a, claims.Issuer}, nil
})

// withheldHint returns text to append to an error message if the provider left claims out of the
// token, and "" otherwise. The text reveals nothing about the role.
func withheldHint(c *oidc.Claims) string {
	names := c.Withheld()
	if len(names) == 0 {
		return ""
	}
	return ". The identity provider has left " + strings.Join(names, ", ") + " out of the token, usually because there are too many values, " +
		"so no role that tests them can trust it. Have the provider send only the groups that are assigned to this application."
}

// providerForIssuer returns the provider that the account has registered for an issuer. It runs
// before the token is verified, so that minikv never contacts an unregistered issuer.
func (d *Draft) providerForIssuer(name string) (*metapb.IdentityRow, error) {
	_, host, _ := strings.Cut(name, "://")
	row, err := d.Named(object.KindProvider, host)
	if err != nil {
		return nil, err
	}
	if row == nil || row.Path+row.Name != name || d.dir.issuers == nil {
		return nil, fail(InvalidIdentityToken, "No OpenIDConnect provider found in the role's account for %s", name)
	}
	return row, nil
}

// trusts reports whether the role's trust policy allows a web identity token. The policy must name
// the provider explicitly; a wildcard principal is not enough. An unverified email address can
// match a Deny, but an Allow must not depend on it.
func (d *Draft) trusts(role *metapb.IdentityRow, digits string, provider *metapb.IdentityRow, c *oidc.Claims, session string, verifiedEmail bool) bool {
	trust, err := policy.ParseTrust([]byte(role.Trust))
	if err != nil {
		return false
	}
	claimValues := claimConditionValues(provider, c)
	for _, key := range trust.Keys() { // unlike other policies, a trust policy can test any claim
		name, ofToken := strings.CutPrefix(key, policy.KeyName(provider.Name+":"))
		if !ofToken || sessionClaims[strings.ToLower(name)] != nil || policy.KnownKey(key) {
			continue
		}
		var ok bool
		if claimValues[key], ok = c.Values(name); !ok {
			return false // the claim is unreadable, and a Deny might have matched it
		}
	}
	d.resource = role
	defer func() { d.resource = nil }()
	r := &policy.Request{
		Who:    &policy.Principal{Provider: providerARN(digits, provider.Name)},
		Action: "sts:" + WithWebIdentity,
		Values: func(key string) []string {
			switch {
			case claimValues[key] != nil:
				return claimValues[key]
			case key == "sts:rolesessionname":
				return oneOrNone(session)
			case key == "aws:resourceaccount":
				return []string{digits}
			}
			return d.conditionValues(key)
		},
	}
	allowed := func() bool {
		v := trust.Decide(r)
		return v.Effect == policy.Allow && v.Named == policy.Itself
	}
	if !allowed() {
		return false
	}
	if !verifiedEmail {
		maps.DeleteFunc(claimValues, func(key string, _ []string) bool { return strings.EqualFold(key, provider.Name+":email") })
	}
	return allowed()
}

// sessionClaims are the claims that a session keeps, so that all policies can use them.
var sessionClaims = map[string]func(*oidc.Claims) []string{
	"sub":  func(c *oidc.Claims) []string { return []string{c.Subject} },
	"aud":  (*oidc.Claims).Clients,
	"oaud": func(c *oidc.Claims) []string { return c.Audience },
	"azp":  func(c *oidc.Claims) []string { return oneOrNone(c.Azp) },
	"amr":  func(c *oidc.Claims) []string { return c.Amr },
}

// checkNewPolicy is like checkPolicy, but also rejects conditions on token claims that sessions do
// not keep, because a Deny with such a condition would never apply. Policies from the settings, for
// which Ask.Facts is nil, are exempt.
func (d *Draft) checkNewPolicy(text string) error {
	if err := checkPolicy(text); err != nil || d.ask.Facts == nil {
		return err
	}
	p, err := policy.ParseIdentity([]byte(text))
	if err != nil {
		return err
	}
	for _, key := range p.Keys() {
		host, _, _ := strings.Cut(key, ":") // an issuer's host has a dot, unlike a service name such as s3
		claim := strings.ToLower(key[strings.LastIndexByte(key, ':')+1:])
		if (strings.Contains(host, ".") || host == "localhost") && sessionClaims[claim] == nil {
			return fail(MalformedPolicyDocument, "The condition key or variable %s has a value only in a trust policy. "+
				"Other policies can use the claims sub, aud, oaud, azp and amr.", key)
		}
	}
	return nil
}

// claimConditionValues returns the token's sessionClaims by condition key, such as
// issuer.example:sub.
func claimConditionValues(provider *metapb.IdentityRow, c *oidc.Claims) map[string][]string {
	said := make(map[string][]string)
	for name, of := range sessionClaims {
		if values := of(c); len(values) > 0 {
			said[policy.KeyName(provider.Name+":"+name)] = values
		}
	}
	return said
}

func webError(err error) error {
	switch {
	case errors.Is(err, oidc.ErrExpired):
		return fail(ExpiredToken, "%s", err)
	case errors.Is(err, oidc.ErrIssuer):
		return fail(IDPCommunicationError, "%s", err)
	case errors.Is(err, oidc.ErrInvalid):
		return fail(InvalidIdentityToken, "%s", err)
	}
	return err
}
