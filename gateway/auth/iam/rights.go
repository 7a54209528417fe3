package iam

import (
	"strings"
	"sync/atomic"
	"time"

	"minikv/internal/object"
	"minikv/internal/policy"
)

// Held is a named identity-based policy of a caller. Name is the name of a managed policy, or
// HOLDER/NAME for an inline policy of a user, group or role.
type Held struct {
	Name string
	*policy.Policy
}

// Rights is an immutable snapshot of the identity and policies of a caller that is stored in the
// metadata.
type Rights struct {
	*object.CallerRules

	ARN    string // the ARN of the user or session
	Role   string // the role's ARN for a role session, else ""
	Name   string // for aws:username; "" for a role session
	UserID string // for aws:userid
	Tags   map[string]string
	// TransitiveTags holds the session tags that pass to a role which the caller assumes.
	TransitiveTags map[string]string
	// Said holds further condition keys of the caller, such as the claims of a web identity token or
	// the groups of a directory user.
	Said map[string][]string

	// Session reports that the caller uses a session token rather than a long-term access key.
	Session bool
	Issued  time.Time // when the session token was issued
	// KeyExpires reports that the caller's access key has a limited lifetime.
	KeyExpires bool
	// Root reports that the caller is its account's root, which is restricted only by Limits.
	Root bool
	// Policies holds the identity-based policies of the caller and its groups. An Allow in any of them
	// is enough.
	Policies []Held
	// Limits holds the policies of the caller's access key and session. Each of them must allow a
	// request.
	Limits []*policy.Policy
	// Gone reports that the caller or its credentials were removed or replaced. All its requests are
	// then denied.
	Gone bool
}

// Unlimited reports whether the caller is the root of its account, and no policy limits its key.
func (a *Account) Unlimited() bool {
	return a != Anonymous && a.Rights().unlimited()
}

// unlimited reports whether x is nil, or the rights of an account's root that no policy limits.
func (x *Rights) unlimited() bool {
	return x == nil || (x.Root && len(x.Limits) == 0)
}

// Subject returns the sub claim of a web identity or the DN of a directory user, and otherwise "".
func (x *Rights) Subject() string {
	for key, values := range x.Said {
		if (strings.HasSuffix(key, ":sub") || key == "ldap:user") && len(values) == 1 {
			return values[0]
		}
	}
	return ""
}

// FromLDAP reports whether the caller is a user of the LDAP directory. x may be nil.
func (x *Rights) FromLDAP() bool { return x != nil && x.Said["ldap:user"] != nil }

// Stored holds the Rights by which one request is authorized. They can be replaced while the
// request runs, if they turn out to be stale.
type Stored struct{ current atomic.Pointer[Rights] }

// NewStored returns a Stored that holds r.
func NewStored(r *Rights) *Stored {
	s := new(Stored)
	s.current.Store(r)
	return s
}

// Replace atomically installs a newer snapshot of the caller's rights.
func (s *Stored) Replace(r *Rights) { s.current.Store(r) }

// Rights returns the current snapshot of the caller's rights. It returns nil for callers that are
// not stored in the metadata: configured users, services and Anonymous.
func (a *Account) Rights() *Rights {
	if a == nil || a.Stored == nil {
		return nil
	}
	return a.Stored.current.Load()
}

// Operator reports whether the caller is the store's root and no key or session policy restricts
// it.
func (a *Account) Operator() bool {
	x := a.Rights()
	restricted := x != nil && (x.Gone || len(x.Limits) > 0)
	return a.Root && !restricted
}

// Rules returns the version of the caller's cached rights, which the coordinators check for
// staleness. It returns nil for a caller that is not stored in the metadata.
func (a *Account) Rules() *object.CallerRules {
	if r := a.Rights(); r != nil {
		return r.CallerRules
	}
	return nil
}

// ID returns a unique identifier of the caller, which also distinguishes the users and roles within
// an account.
func (a *Account) ID() string {
	if r := a.Rules(); r != nil && r.ID != "" {
		return r.ID
	}
	return a.CanonicalID
}

// UserID returns the caller's value for the condition key aws:userid.
func (a *Account) UserID() string {
	if r := a.Rights(); r != nil {
		return r.UserID
	}
	return a.AccountID
}

// identityVerdict is the combined verdict of the caller's own policies, including those of its key
// and session.
type identityVerdict struct {
	policy.Verdict
	layer   Layer
	name    string // the name of the deciding policy
	limited bool   // a key or session policy does not allow the request
	denying int    // the 1-based position of the denying statement
}

// evaluate evaluates the caller's own policies for r. A nil x allows everything, as for an
// account's root, unless the caller is Anonymous or LogService. If anyObject is set, evaluate
// checks only whether the action may be allowed on some object.
func (x *Rights) evaluate(r *Request, anyObject bool) (o identityVerdict) {
	if x != nil && x.Gone {
		return identityVerdict{Verdict: policy.Verdict{Effect: policy.Deny}, layer: ByNobody}
	}
	if x.unlimited() {
		if r.Who == Anonymous || r.Who == LogService {
			return identityVerdict{}
		}
		return identityVerdict{Verdict: policy.Verdict{Effect: policy.Allow}, layer: ByOwner}
	}
	q := r.policyRequest()
	verdict := func(p *policy.Policy) policy.Verdict {
		if anyObject {
			return p.Some(q)
		}
		return p.Decide(q)
	}
	o.layer = ByIdentity
	if x.Root {
		o.Effect, o.layer = policy.Allow, ByOwner
	}
	// One Allow is enough, but a later policy may still deny the request.
	for i := range x.Policies {
		p := &x.Policies[i]
		switch v := verdict(p.Policy); v.Effect {
		case policy.Deny:
			return identityVerdict{Verdict: v, layer: ByIdentity, name: p.Name, denying: q.Denying()}
		case policy.Allow:
			o.Verdict, o.name = v, p.Name
		}
	}
	// The policies of the key and the session grant nothing. Each must allow the request as well.
	for _, p := range x.Limits {
		switch v := verdict(p); v.Effect {
		case policy.Deny:
			return identityVerdict{Verdict: v, layer: BySession, denying: q.Denying()}
		case policy.Silent:
			o.limited = true
		}
	}
	return o
}

// Principal returns the caller in the form that a policy's Principal element is matched against.
func (a *Account) Principal() *policy.Principal {
	p := a.principal()
	return &p
}

func (a *Account) principal() policy.Principal {
	if a == Anonymous {
		return policy.Principal{}
	}
	if a == LogService {
		return policy.Principal{Service: "logging.s3.amazonaws.com"}
	}
	p := policy.Principal{Account: a.AccountID, Canonical: a.CanonicalID, ARN: a.ARN()}
	if x := a.Rights(); x != nil {
		p.Role, p.ID = x.Role, x.UserID
	}
	return p
}
