package identity

import (
	"context"
	"path"
	"strings"

	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/lazyregexp"
	"minikv/internal/object"
	"minikv/internal/policy"
	"minikv/proto/metapb"
)

var (
	ownerARN     = lazyregexp.New(`^arn:aws:iam::([0-9]{12}):(user|role)(/.*/|/)([^/]+)$`)
	ldapUserName = lazyregexp.New(`^ldap~.*-[0-9a-f]{16}-[0-9a-f]{6}$`)
	sessionARN   = lazyregexp.New(`^arn:aws:sts::([0-9]{12}):assumed-role/([^/]+)/([^/]+)$`)
)

// Bind maps the ARNs of the users, roles and sessions that a policy names to their unique IDs, for
// policy.Policy.Bind. Principals that do not exist are left out.
func (x *Directory) Bind(ctx context.Context, p *policy.Policy) (map[string]string, error) {
	ids := make(map[string]string)
	if x == nil || x.meta == nil {
		return ids, nil
	}
	for _, arn := range p.Names() {
		if name := path.Base(arn); IsLDAPName(name) && !ldapUserName.MatchString(name) {
			return nil, s3.Errorf(s3.CodeMalformedPolicy, "Invalid principal in policy: %s. "+
				"Name an LDAP user by the ARN that minikv user show prints, or with a condition on ldap:username.", arn)
		}
		id, err := x.idOf(ctx, arn)
		if err != nil {
			return nil, err
		}
		if id != "" {
			ids[arn] = id
		}
	}
	return ids, nil
}

// idOf returns the unique ID of the user, role or role session with the given ARN, or "" if there
// is none.
func (x *Directory) idOf(ctx context.Context, arn string) (string, error) {
	var digits, path, name, session string
	kind := uint32(object.KindRole)
	if m := ownerARN.FindStringSubmatch(arn); m != nil {
		digits = m[1]
		path, name = m[3], m[4]
		if m[2] == "user" {
			kind = object.KindUser
		}
	} else if m := sessionARN.FindStringSubmatch(arn); m != nil {
		digits, name = m[1], m[2] // the ARN of a session lacks the role's path
		session = ":" + m[3]
	} else {
		return "", nil
	}
	a, err := x.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Identities{Identities: &metapb.IdentitiesQuery{
		Account: x.settings.ByDigits(digits).CanonicalID, Kind: kind, Name: name,
	}}})
	if err != nil {
		return "", errs.Wrap("identity.Bind", err)
	}
	for _, row := range a.GetIdentities().GetRows() {
		if row.Name == name && (path == "" || path == row.Path) {
			return row.Id + session, nil
		}
	}
	return "", nil
}

// setTrust validates a role's trust policy and stores it in row. As on AWS, every user and role
// that the policy names must exist.
func (d *Draft) setTrust(row *metapb.IdentityRow, text string) error {
	if len(text) > policy.BytesMax {
		return fail(LimitExceeded, "A policy has at most %d bytes; this one has %d.", policy.BytesMax, len(text))
	}
	p, err := policy.ParseTrust([]byte(text))
	if err != nil {
		return fail(MalformedPolicyDocument, "%s", err)
	}
	ids, err := d.dir.Bind(d.ctx, p)
	if err != nil {
		return err
	}
	for _, arn := range p.Names() {
		if ids[arn] == "" && !strings.HasPrefix(arn, "arn:aws:sts:") {
			return fail(MalformedPolicyDocument, `Invalid principal in policy: "AWS":%q`, arn)
		}
	}
	if err := d.checkRestrictions(text, row.Trust); err != nil {
		return err
	}
	if err := refuseIgnored(policy.NewReview(text, row.Trust).TrustedStrangers()); err != nil {
		return err
	}
	row.Trust, row.Bound = text, object.Pairs(ids)
	return nil
}

// trustOf parses a role's trust policy, and binds its principals to the IDs that they had when it
// was stored.
func trustOf(role *metapb.IdentityRow) (*policy.Policy, error) {
	p, err := policy.ParseTrust([]byte(role.Trust))
	if err != nil {
		return nil, err
	}
	p.Bind(object.Names(role.Bound))
	return p, nil
}
