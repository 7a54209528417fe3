package iam

import (
	"regexp"
	"strings"

	"minikv/internal/policy"
)

// Statement finds the statement that produced decision d for the request, in one of the caller's
// policies or in the bucket policy. It returns a nil policy if no such statement decided.
func (r *Request) Statement(d Decision) (p *policy.Policy, index int, at policy.Span) {
	var candidates []*policy.Policy
	switch d.By {
	case ByPolicy:
		candidates = append(candidates, r.Bucket.Rules.Policy)
	case ByIdentity:
		for _, held := range r.Who.Rights().Policies {
			if held.Name == d.Policy {
				candidates = append(candidates, held.Policy)
			}
		}
	}
	for _, p := range candidates {
		if index, at = p.Deciding(r.policyRequest()); index >= 0 {
			return p, index, at
		}
	}
	return nil, -1, policy.Span{}
}

// Places returns the key prefixes in the request's bucket that the caller's own policies mention,
// and those that the bucket policy mentions for the caller.
func (r *Request) Places() (own, granted []policy.Place) {
	q := r.policyRequest()
	if x := r.Who.Rights(); x != nil {
		for _, p := range x.Policies {
			own = append(own, p.Places(q, r.Bucket.Name)...)
		}
		for _, p := range x.Limits {
			own = append(own, p.Places(q, r.Bucket.Name)...)
		}
	}
	if rules := r.Bucket.Rules; rules != nil && rules.Policy != nil {
		granted = rules.Policy.Places(q, r.Bucket.Name)
	}
	return own, granted
}

var principalARN = regexp.MustCompile(`^arn:aws:(?:iam|sts)::([0-9]{12}):(root|user|role|assumed-role)(?:/(?:.*/)?([^/]+))?$`)

// Simulated returns a fictitious caller for testing a policy that belongs to owner. The name must
// be "anonymous", "owner", a 12-digit account ID, or the ARN of an account, user, role or session;
// otherwise the result is nil. A user or role in owner's account has no policies, and one in
// another account has a policy that allows everything.
func Simulated(name string, owner *Account) *Account {
	switch {
	case name == "anonymous":
		return Anonymous
	case name == "owner":
		return owner
	case !strings.HasPrefix(name, "arn:"):
		name = "arn:aws:iam::" + name + ":root"
	}
	m := principalARN.FindStringSubmatch(name)
	if m == nil || (m[2] == "root") != (m[3] == "") {
		return nil
	}
	who := *owner
	if m[1] != owner.AccountID {
		who = Account{CanonicalID: m[1], AccountID: m[1]}
	}
	rights := &Rights{ARN: name}
	switch m[2] {
	case "root":
		return &who
	case "user":
		rights.Name = m[3]
	case "role":
		rights.Role = name
	case "assumed-role":
		role, _, _ := strings.Cut(name[strings.Index(name, "/")+1:], "/")
		rights.Role = "arn:aws:iam::" + m[1] + ":role/" + role
	}
	if who.CanonicalID != owner.CanonicalID {
		all, err := policy.ParseIdentity([]byte(allowAll("*")))
		if err != nil {
			panic(err)
		}
		rights.Policies = []Held{{Policy: all}}
	}
	who.Stored = NewStored(rights)
	return &who
}
