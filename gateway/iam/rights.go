package iam

import (
	"strings"
	"sync/atomic"
	"time"

	"minikv/gateway/iam/policy"
	"minikv/internal/object"
)

// Held is a policy that a caller has: the name of a managed one, HOLDER/NAME of one that a user,
// group or role has alone.
type Held struct {
	Name string
	*policy.Policy
}

// Rights is what the metadata says of a caller: one copy, which nobody changes.
type Rights struct {
	*object.CallerRules

	ARN    string // of the user, or of the session
	Role   string // ARN of the role whose session it is; "": none
	Name   string // for aws:username; "": a session
	UserID string // for aws:userid
	Tags   map[string]string
	// Said is what the issuer of a web identity said of the caller, by condition key.
	Said map[string][]string

	// Session: the caller has a session token, and no key of its own.
	Session bool
	Issued  time.Time // of the token
	// Root: the caller is its account's root, and may do all that no limit forbids.
	Root bool
	// Policies are those of the caller and its groups. What one of them allows is allowed.
	Policies []Held
	// Limits are those of its key and session. What one of them does not allow is not.
	Limits []*policy.Policy
	// Gone: the caller is no more, or not any more who he was.
	Gone bool
}

// Unlimited reports whether the caller is the root of its account, and no policy limits its key.
func (a *Account) Unlimited() bool {
	rights := a.Rights()
	return a != Anonymous && (rights == nil || rights.Root && len(rights.Limits) == 0)
}

// Subject returns the sub claim of a web identity, or "" for other callers.
func (x *Rights) Subject() string {
	for key, values := range x.Said {
		if strings.HasSuffix(key, ":sub") && len(values) == 1 {
			return values[0]
		}
	}
	return ""
}

// Stored is the copy of a caller's rights by which one request is decided.
type Stored struct{ current atomic.Pointer[Rights] }

// NewStored begins with a copy.
func NewStored(r *Rights) *Stored {
	s := new(Stored)
	s.current.Store(r)
	return s
}

// Replace puts a newer copy in the place of the last.
func (s *Stored) Replace(r *Rights) { s.current.Store(r) }

// Rights is what the metadata says of the caller; nil: it is one of the settings, which is the root
// of its account, or nobody.
func (a *Account) Rights() *Rights {
	if a == nil || a.Stored == nil {
		return nil
	}
	return a.Stored.current.Load()
}

// Operator says whether the caller is the store's root, by a key that nothing limits.
func (a *Account) Operator() bool {
	x := a.Rights()
	return a.Root && (x == nil || !x.Gone && len(x.Limits) == 0)
}

// Rules names the copy of the caller's rights; nil: it has none.
func (a *Account) Rules() *object.CallerRules {
	if r := a.Rights(); r != nil {
		return r.CallerRules
	}
	return nil
}

// ID tells callers apart: the users and roles of an account, too.
func (a *Account) ID() string {
	if r := a.Rules(); r != nil && r.ID != "" {
		return r.ID
	}
	return a.CanonicalID
}

// UserID is who the caller is, for aws:userid.
func (a *Account) UserID() string {
	if r := a.Rights(); r != nil {
		return r.UserID
	}
	return a.AccountID
}

// identityVerdict is what the caller's own side says to a request.
type identityVerdict struct {
	policy.Verdict
	layer   Layer
	name    string // of the policy
	limited bool   // by its key or session
	denying int    // position of the statement that denies
}

// evaluate asks the caller's own policies. Who has no rows is the root of its account.
func (x *Rights) evaluate(r *Request, anyObject bool) (o identityVerdict) {
	if x != nil && x.Gone {
		return identityVerdict{Verdict: policy.Verdict{Effect: policy.Deny}, layer: ByNobody}
	}
	if x == nil || x.Root && len(x.Limits) == 0 {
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
	for i := range x.Policies {
		p := &x.Policies[i]
		switch v := verdict(p.Policy); v.Effect {
		case policy.Deny:
			return identityVerdict{Verdict: v, layer: ByIdentity, name: p.Name, denying: q.Denying()}
		case policy.Allow:
			o.Verdict, o.name = v, p.Name
		}
	}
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

// Principal is the caller as policies name it.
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
