package policy

import "strings"

// Request is all that a decision looks at.
type Request struct {
	Who      *Principal
	Action   string // s3:GetObject
	Resource string // BUCKET or BUCKET/KEY; of other services an ARN
	// Prefix makes the request one for every resource that begins with Resource. An Allow must cover
	// all of them, and a Deny applies if it can cover one.
	Prefix bool
	// Implied says that Action is the admin: equivalent of the request's own action. Only a statement
	// that names it with admin: applies then.
	Implied bool
	// Values gives what the request has for a condition key, whose name is in lower case but for the
	// name of a tag. nil: nothing for any.
	Values func(key string) []string
	// Missing is called with each condition key and variable that has no value, in the statements
	// that match the request otherwise. It may be nil.
	Missing func(key string)

	stepsLeft int // that are left

	denying int
}

// Denying returns the position, from 1, of the statement that has denied the request, or 0.
func (r *Request) Denying() int { return r.denying }

// Settled is what Values gives for a key that was judged before, when an upload in parts began: its
// parts do not say it again. Then the statement that asks for it denies nothing any more, and
// allows.
var Settled = []string{"settled"}

// AnyValue is what Values gives for a key whose value is not known yet. A Deny that asks for it
// applies, and an Allow does not.
var AnyValue = []string{"any"}

// isSentinel reports whether values is Settled or AnyValue itself.
func isSentinel(values, special []string) bool { return len(values) == 1 && &values[0] == &special[0] }

func (r *Request) values(key string) []string {
	if r.Values == nil {
		return nil
	}
	return r.Values(key)
}

// Verdict is what a policy says of a request.
type Verdict struct {
	Effect Effect
	Sid    string // of the statement that decided
	Named  Named  // how an Allow names the caller
}

// Effect is allowed, denied, or neither.
type Effect uint8

// The effects.
const (
	Silent Effect = iota
	Allow
	Deny
)

// Decide says what the policy has about a request. A Deny counts more than any Allow, and so does a
// policy that takes too long.
func (p *Policy) Decide(r *Request) Verdict {
	r.stepsLeft = stepsMax
	v := p.decide(r)
	if r.stepsLeft >= 0 {
		return v
	}
	return Verdict{Effect: Deny}
}

func (p *Policy) decide(r *Request) (v Verdict) {
	action, known := actionNumbers[r.Action]
	first, arn := firstBytes(r.Resource), strings.HasPrefix(r.Resource, "arn:")
	strongest := Itself // closer no Allow names the caller, and further ones change nothing
	if r.Who.Role != "" && len(p.statements) > 0 && p.statements[0].principals != everyone {
		strongest = Session
	}
	for i, h := range p.heads {
		if !h.mayMatch(first, arn) && !r.Prefix {
			continue
		}
		s := &p.statements[i]
		if v.Effect == Allow && v.Named >= strongest && !s.deny || !s.matchesAction(r, action, known) {
			continue
		}
		switch named := s.principals.match(r.Who); {
		case named == NotNamed || !s.deny && v.Effect == Allow && named <= v.Named || !s.coversResource(r) || !s.conditionsHold(r):
		case s.deny:
			r.denying = i + 1
			return Verdict{Effect: Deny, Sid: s.sid}
		default:
			v = Verdict{Allow, s.sid, named}
		}
	}
	return v
}

// Some says whether the policy may allow the action on one object or another: each is asked about
// later. It never denies.
func (p *Policy) Some(r *Request) (v Verdict) {
	action, known := actionNumbers[r.Action]
	for i := range p.statements {
		if s := &p.statements[i]; !s.deny && known && s.actions.has(action) {
			if named := s.principals.match(r.Who); named > v.Named {
				v = Verdict{Allow, s.sid, named}
			}
		}
	}
	return v
}

// matchesAction says whether the statement names the action.
func (s *statement) matchesAction(r *Request, action int, known bool) bool {
	switch {
	case known:
		return s.actions.has(action)
	case strings.HasPrefix(r.Action, "s3:"):
		return s.deny // what no policy can name may be meant by a Deny
	case strings.HasPrefix(r.Action, minioPrefix) && (!s.deny || r.Implied), strings.HasPrefix(r.Action, UndoPrefix) && !s.deny:
		return s.minio.match(r)
	}
	return s.others.match(r)
}

// coversResource says whether the statement is about the request's resource. One that names a
// variable without value covers nothing that it allows, and all that it may deny.
func (s *statement) coversResource(r *Request) bool {
	resource, onBucket := strings.CutPrefix(r.Resource, resourcePrefix)
	admin := strings.HasPrefix(r.Action, minioPrefix)
	if admin && (!onBucket || len(s.resources)+len(s.arns) == 0) && s.minio.match(r) {
		return true // as in MinIO, only the admin: actions on a bucket have a resource, and it is optional
	}
	var named, unknown bool
	if strings.HasPrefix(resource, "arn:") || admin && !onBucket { // no bucket's name has a colon
		named, unknown = s.matchesAnyPattern(r, s.arns, resource)
	} else if named, unknown = s.matchesS3Resource(r, resource); admin && !named && !strings.Contains(resource, "/") {
		var too bool
		named, too = s.matchesS3Resource(r, resource+"/") // MinIO takes BUCKET/* for the bucket
		unknown = unknown || too
	}
	switch {
	case named:
		return !s.notResource
	case unknown:
		return s.deny
	}
	return s.notResource
}

// matchesS3Resource is names for a bucket or an object.
func (s *statement) matchesS3Resource(r *Request, resource string) (named, unknown bool) {
	if named, unknown = s.matchesAnyPattern(r, s.resources, resource); named || len(s.wildcardARNs) == 0 {
		return named, unknown
	}
	named, too := s.matchesAnyPattern(r, s.wildcardARNs, resourcePrefix+resource)
	return named, unknown || too
}

// matchesAnyPattern says whether one of the patterns is that of a resource. unknown: it may be, by
// a variable without value.
func (s *statement) matchesAnyPattern(r *Request, patterns []pattern, resource string) (named, unknown bool) {
	for _, p := range patterns {
		if !s.notResource && !r.Prefix && len(p) > 0 && p[0].kind == literal && !strings.HasPrefix(resource, p[0].text) {
			continue // whatever its variables hold
		}
		switch full, ok := p.expand(r); {
		case !ok:
			unknown = unknown || s.notResource || s.matchesPattern(r, p.variablesAsWildcards(), resource)
		case s.matchesPattern(r, full, resource):
			return true, false
		}
	}
	return false, unknown
}

// matchesPattern compares one of the statement's patterns with a resource, or with all that begin
// with it.
func (s *statement) matchesPattern(r *Request, p pattern, resource string) bool {
	switch {
	case !r.Prefix:
		return p.match(resource, &r.stepsLeft)
	case s.deny != s.notResource: // one match takes a right away
		return p.canStartWithLimited(resource, &r.stepsLeft)
	}
	return len(p) > 0 && p[len(p)-1].kind == anyText && p.match(resource, &r.stepsLeft)
}

func (s *statement) conditionsHold(r *Request) bool {
	all := true
	for i := 0; i < len(s.conditions) && (all || r.Missing != nil); i++ {
		c := &s.conditions[i]
		have := r.values(c.key)
		if len(have) == 0 && r.Missing != nil {
			r.Missing(c.name)
		}
		switch {
		case isSentinel(have, Settled):
			all = all && !s.deny
		case isSentinel(have, AnyValue):
			all = all && s.deny
		case len(have) > 1 && !c.forAll && !c.forAny && namesTag(c.key):
			all = c.holdsForTag(r, have, s.deny) && all
		default:
			all = c.holds(r, have) && all
		}
	}
	return all
}
