package identity

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/auth/oidc"
	"minikv/internal/lazyregexp"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// WebSignIn is a request for a role session for a user whose ID token has already been verified.
type WebSignIn struct {
	Claims  *oidc.Claims
	Account string // 12-digit ID of the account in which role names are looked up
	// Roles lists role names or ARNs in order of preference. If it is empty, all roles of Account are
	// tried.
	Roles []string
	// Duration is the requested length of the session. It is capped at the role's maximum.
	Duration time.Duration
}

// AssumeFirstRole is like AssumeRoleWithWebIdentity for the first of q.Roles that trusts the token.
// It uses only the Facts and Heard fields of ask. Unlike that action, it treats the email address
// of a token without an email_verified claim as unverified.
func (x *Directory) AssumeFirstRole(ctx context.Context, ask Ask, q WebSignIn) (*Credentials, error) {
	ask.Who = iam.Anonymous
	assume := Verb{Name: WithWebIdentity, do: func(d *Draft, _ func(any) error) (any, error) { return d.assumeFirstRole(&q) }}
	credentials, err := x.run(ctx, assume, STS+":"+WithWebIdentity, ask)
	if err != nil {
		return nil, err
	}
	return credentials.(*Credentials), nil
}

func (d *Draft) assumeFirstRole(q *WebSignIn) (*Credentials, error) {
	roles, err := d.candidateRoles(q)
	if err != nil {
		return nil, err
	}
	name := sessionNameOf(q.Claims)
	d.singleSignOn = true
	providers := map[string]*metapb.IdentityRow{} // keyed by account ID
	for _, role := range roles {
		account := d.dir.settings.ByID(role.Account)
		if account == nil { // the account was just removed from the settings
			continue
		}
		digits := account.AccountID
		if providers[digits] == nil {
			if providers[digits], err = d.inAccount(digits).providerForClaims(q.Claims, digits); err != nil {
				return nil, err
			}
		}
		if !d.trusts(role, digits, providers[digits], q.Claims, name, emailVerified(q.Claims, false)) {
			continue
		}
		if d.ask.Heard != nil {
			d.ask.Heard(iam.Action(d.action), iam.ARN(digits, "role", role.Path, role.Name), iam.Decision{Allowed: true})
		}
		seconds := min(max(int(q.Duration.Seconds()), sessionMin), int(role.SessionMaxS))
		request := &assumeRequest{RoleSessionName: name, DurationSeconds: seconds}
		a, err := d.assume(role, digits, request, claimConditionValues(providers[digits], q.Claims))
		if err != nil {
			return nil, err
		}
		return a.Credentials, nil
	}
	if hint := withheldHint(q.Claims); hint != "" {
		return nil, fail(AccessDenied, "No role trusts %s%s", name, hint)
	}
	groups, _ := q.Claims.Values("groups")
	return nil, fail(AccessDenied, "No role trusts %s (groups: %s). Ask an administrator to allow your group in a role's trust policy.",
		name, cmp.Or(strings.Join(groups, ", "), "none in the ID token"))
}

// candidateRoles reads the roles to try. It skips roles that do not exist, so that deleting one
// role does not lock out the users of the others.
func (d *Draft) candidateRoles(q *WebSignIn) (roles []*metapb.IdentityRow, err error) {
	own := d.inAccount(q.Account)
	for _, name := range q.Roles {
		var role *metapb.IdentityRow
		if roleARN.MatchString(name) {
			role, _, err = d.findRole(name)
		} else {
			role, err = own.Named(object.KindRole, name)
		}
		if err != nil {
			return nil, err
		}
		if role != nil {
			roles = append(roles, role)
		}
	}
	for after, more := "", len(q.Roles) == 0; more; {
		var page []*metapb.IdentityRow
		if page, more, err = own.Page(object.KindRole, after, pageMax); err != nil {
			return nil, err
		}
		for _, role := range page {
			roles, after = append(roles, role), role.Name
		}
	}
	d.index = max(d.index, own.index)
	if len(roles) == 0 && len(q.Roles) > 0 {
		return nil, fail(AccessDenied, "None of the roles for single sign-on exists: %s.", strings.Join(q.Roles, ", "))
	}
	return roles, nil
}

// providerForClaims returns the account's OpenID Connect provider for a token's issuer and client
// ID, or an error if none is registered.
func (d *Draft) providerForClaims(c *oidc.Claims, digits string) (*metapb.IdentityRow, error) {
	_, host, _ := strings.Cut(c.Issuer, "://")
	row, err := d.Named(object.KindProvider, host)
	if err == nil && (row == nil || row.Path+row.Name != c.Issuer || c.Client(row.ClientIds) == "") {
		err = fail(InvalidIdentityToken, "The account %s has no OpenID Connect provider with the URL %s and the client ID %s. An administrator must register it.",
			digits, c.Issuer, strings.Join(c.Clients(), " or "))
	}
	return row, err
}

var notInSessionName = lazyregexp.New(`[^\w+=,.@-]`)

// sessionNameMax is the length of the longest session name.
const sessionNameMax = 64

// sessionNameOf returns the role session name for a user. Policies and logs rely on this name, so
// it must identify one person. A verified email address or the subject is used as is, if it is a
// valid session name. A user name, which people can choose, and any name that had to be altered end
// with a digest of the issuer and the subject.
func sessionNameOf(c *oidc.Claims) string {
	name, unique := c.Subject, true
	if names, _ := c.Values("preferred_username"); len(names) == 1 && names[0] != "" && names[0] != c.Subject {
		name, unique = names[0], false
	}
	if emails, _ := c.Values("email"); len(emails) == 1 && emails[0] != "" && emailVerified(c, false) {
		name, unique = emails[0], true
	}
	clean := notInSessionName.ReplaceAllString(name, "-")
	if unique && clean == name && len(name) >= 2 && len(name) <= sessionNameMax {
		return name
	}
	sum := sha256.Sum256([]byte(c.Issuer + " " + c.Subject))
	digest := "=" + hex.EncodeToString(sum[:6])
	return clean[:min(len(clean), sessionNameMax-len(digest))] + digest
}

// emailVerified reports whether the issuer has verified the token's email address. It returns
// byDefault if the token has no email_verified claim.
func emailVerified(c *oidc.Claims, byDefault bool) bool {
	values, ok := c.Values("email_verified")
	if ok && len(values) == 0 {
		return byDefault
	}
	return len(values) == 1 && strings.EqualFold(values[0], "true")
}
