package policy

import "strings"

// Request holds all inputs of a policy evaluation.
type Request struct {
	Who      *Principal
	Action   string // such as s3:GetObject
	Resource string // BUCKET or BUCKET/KEY, or an ARN for other services
	// Prefix makes the request one for every resource that begins with Resource. An Allow must cover
	// all of them, and a Deny applies if it can cover one.
	Prefix bool
	// Implied reports that Action is the MinIO admin: equivalent of the request's real action. Only
	// statements that name Action with the admin: prefix apply then, even a Deny.
	Implied bool
	// Values returns the request's values for a condition key, spelled as KeyName returns it. If
	// Values is nil, no key has a value.
	Values func(key string) []string
	// Missing, if not nil, is called with each condition key or variable that has no value, in the
	// statements that otherwise match the request.
	Missing func(key string)

	stepsLeft int // remaining pattern matching budget; see stepsMax

	denying int
}

// Denying returns the 1-based position of the statement that denied the request, or 0 if no
// statement did.
func (r *Request) Denying() int { return r.denying }

// Settled is a sentinel that Request.Values returns for a key that is checked in another step. For
// example, the headers of a multipart upload are checked when it is created, and its parts do not
// repeat them. A condition on such a key is true in an Allow and false in a Deny.
var Settled = []string{"settled"}

// AnyValue is a sentinel that Request.Values returns for a key whose value is not known yet. A
// condition on such a key is true in a Deny and false in an Allow.
var AnyValue = []string{"any"}

// isSentinel reports whether values is the very slice special, which is Settled or AnyValue.
func isSentinel(values, special []string) bool { return len(values) == 1 && &values[0] == &special[0] }

func (r *Request) values(key string) []string {
	if r.Values == nil {
		return nil
	}
	return r.Values(key)
}

// Verdict is the result of evaluating one policy for a request.
type Verdict struct {
	Effect Effect
	Sid    string // Sid of the deciding statement
	Named  Named  // how specifically an Allow names the caller
}

// Effect is the outcome of an evaluation: Allow, Deny, or Silent if no statement applies (AWS's
// implicit deny).
type Effect uint8

// These are the values of Effect.
const (
	Silent Effect = iota
	Allow
	Deny
)

// Decide evaluates the policy for a request. A matching Deny overrides every Allow. The result is
// also Deny if pattern matching exceeds its step limit.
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
	// Once an Allow names the caller this specifically, further Allows cannot change the verdict.
	strongest := Itself
	if r.Who.Role != "" && len(p.statements) > 0 && p.statements[0].principals != everyone {
		strongest = Session
	}
	for i, h := range p.heads {
		if !h.mayMatch(first, arn) && !r.Prefix {
			continue
		}
		s := &p.statements[i]
		allowedAlready := v.Effect == Allow && !s.deny
		if (allowedAlready && v.Named >= strongest) || !s.matchesAction(r, action, known) {
			continue
		}
		named := s.principals.match(r.Who)
		addsNothing := allowedAlready && named <= v.Named
		if named == NotNamed || addsNothing || !s.coversResource(r) || !s.conditionsHold(r) {
			continue
		}
		if s.deny {
			r.denying = i + 1
			return Verdict{Effect: Deny, Sid: s.sid}
		}
		v = Verdict{Allow, s.sid, named}
	}
	return v
}

// Some returns an Allow if the policy may allow the action on some object, ignoring resources and
// conditions. It never returns a Deny. The caller must authorize each object separately later.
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

// matchesAction reports whether the statement applies to the request's action. If known is set,
// action is the index of an S3 action.
func (s *statement) matchesAction(r *Request, action int, known bool) bool {
	switch {
	case known:
		return s.actions.has(action)
	case strings.HasPrefix(r.Action, "s3:"):
		return s.deny // fail closed: any Deny covers an S3 action that policies cannot name
	case strings.HasPrefix(r.Action, minioPrefix) && (!s.deny || r.Implied), strings.HasPrefix(r.Action, UndoPrefix) && !s.deny:
		return s.minio.match(r)
	}
	return s.others.match(r)
}

// coversResource reports whether the statement applies to the request's resource. If the outcome
// depends on a variable without a value, a Deny applies and an Allow does not.
func (s *statement) coversResource(r *Request) bool {
	resource, onBucket := strings.CutPrefix(r.Resource, resourcePrefix)
	admin := strings.HasPrefix(r.Action, minioPrefix)
	if admin && (!onBucket || len(s.resources)+len(s.arns) == 0) && s.minio.match(r) {
		// As in MinIO, only the admin: actions on a bucket have a resource, and the statement may omit
		// it.
		return true
	}
	var named, unknown bool
	outsideS3 := strings.HasPrefix(resource, "arn:") || (admin && !onBucket) // a bucket name cannot contain a colon
	if outsideS3 {
		named, unknown = s.matchesAnyPattern(r, s.arns, resource)
	} else if named, unknown = s.matchesS3Resource(r, resource); admin && !named && !strings.Contains(resource, "/") {
		var too bool
		named, too = s.matchesS3Resource(r, resource+"/") // MinIO lets BUCKET/* match the bucket itself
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

// matchesS3Resource is like matchesAnyPattern for a bucket or an object. It tries the statement's
// S3 resources, and then its ARNs with wildcards before the bucket name.
func (s *statement) matchesS3Resource(r *Request, resource string) (named, unknown bool) {
	if named, unknown = s.matchesAnyPattern(r, s.resources, resource); named || len(s.wildcardARNs) == 0 {
		return named, unknown
	}
	named, too := s.matchesAnyPattern(r, s.wildcardARNs, resourcePrefix+resource)
	return named, unknown || too
}

// matchesAnyPattern reports whether one of the patterns matches the resource. The result unknown
// reports that a pattern might match, but has a variable without a value.
func (s *statement) matchesAnyPattern(r *Request, patterns []pattern, resource string) (named, unknown bool) {
	for _, p := range patterns {
		startsWithLiteral := len(p) > 0 && p[0].kind == literal
		if !s.notResource && !r.Prefix && startsWithLiteral && !strings.HasPrefix(resource, p[0].text) {
			continue // no values of the variables can make the pattern match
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

// matchesPattern compares one of the statement's patterns with a resource or, if r.Prefix is set,
// with all resources that begin with it.
func (s *statement) matchesPattern(r *Request, p pattern, resource string) bool {
	switch {
	case !r.Prefix:
		return p.match(resource, &r.stepsLeft)
	case s.deny != s.notResource: // a single matching key is enough to withhold the permission
		return p.canStartWithLimited(resource, &r.stepsLeft)
	}
	return len(p) > 0 && p[len(p)-1].kind == anyText && p.match(resource, &r.stepsLeft)
}

// conditionsHold reports whether all conditions of the statement are true for the request.
func (s *statement) conditionsHold(r *Request) bool {
	all := true
	// One false condition decides, but r.Missing must also learn the missing keys of the others.
	for i := 0; i < len(s.conditions) && (all || r.Missing != nil); i++ {
		c := &s.conditions[i]
		have := r.values(c.key)
		if len(have) == 0 && r.Missing != nil {
			r.Missing(c.name)
		}
		switch {
		case isSentinel(have, Settled): // another step checks the key, so it must not refuse the request
			all = all && !s.deny
		case isSentinel(have, AnyValue): // the value is not known yet, so assume the worst
			all = all && s.deny
		case len(have) > 1 && !c.forAll && !c.forAny && namesTag(c.key):
			all = c.holdsForTag(r, have, s.deny) && all
		default:
			all = c.holds(r, have) && all
		}
	}
	return all
}
