package policy

import (
	"fmt"
	"slices"
	"strings"
)

// BytesMax is the maximum size of a bucket policy in bytes.
const BytesMax = 20480

// Error describes why a policy is invalid.
type Error struct {
	Message string
	Span    Span // the position of the mistake, or zero for the whole policy
}

func (e *Error) Error() string { return e.Message }

func malformed(format string, a ...any) error { return &Error{Message: fmt.Sprintf(format, a...)} }

// Policy is a parsed policy. It is immutable, except for Bind.
type Policy struct {
	text       []byte
	statements []statement
	heads      []head // one for each statement
}

// statement is one compiled statement of a policy.
type statement struct {
	// The fields from deny to resources are grouped to share a CPU cache line, because most decisions
	// read no others.
	deny        bool
	notResource bool
	principals  *principals
	actions     actionSet
	resources   []pattern // S3 resources, without the prefix arn:aws:s3:::

	conditions   []condition
	sid          string
	wildcardARNs []pattern    // the arns that can also match S3 resources, such as arn:*:s3:::b/*
	arns         []pattern    // full ARN patterns, which may match other services
	others       otherActions // actions of services other than S3
	minio        otherActions // admin:, kms: and undo: actions, which need no Resource
	span         Span
}

// kind is the type of a policy, which determines the elements that its statements must have.
type kind uint8

const (
	bucketPolicy   kind = iota
	identityPolicy      // a policy of a user, group, role, key or session; it has no Principal
	trustPolicy         // a role's trust policy; it has no Resource
)

const resourcePrefix = "arn:aws:s3:::"

// Parse parses a bucket policy. It returns an *Error if the policy is invalid.
func Parse(text []byte) (*Policy, error) { return parse(text, bucketPolicy) }

// ParseIdentity parses an identity-based policy, such as that of a user, group or role. It accepts
// actions and resources of services that minikv lacks; they never match a request.
func ParseIdentity(text []byte) (*Policy, error) { return parse(text, identityPolicy) }

// ParseTrust parses a role's trust policy, which determines who may assume the role.
func ParseTrust(text []byte) (*Policy, error) { return parse(text, trustPolicy) }

func parse(text []byte, k kind) (*Policy, error) {
	root, err := parseJSON(text)
	if err != nil {
		return nil, err
	}
	variables := false
	var statements *node
	for i := range root.members {
		switch m := &root.members[i]; m.name {
		case "Version":
			knownVersion := m.value.text == "2012-10-17" || m.value.text == "2008-10-17"
			if m.value.kind != '"' || !knownVersion {
				return nil, m.value.span.attachTo(malformed("The policy must contain a valid version string"))
			}
			variables = m.value.text == "2012-10-17" // the older version has no policy variables
		case "Id":
			if m.value.kind != '"' {
				return nil, m.value.span.attachTo(malformed("Id must be a string"))
			}
		case "Statement":
			statements = &m.value
		default:
			return nil, m.span.attachTo(malformed("Unknown field %s", m.name))
		}
	}
	if statements == nil {
		return nil, malformed("Missing required field Statement")
	}
	list := statements.list
	if statements.kind == '{' { // a single statement needs no list
		list = []node{*statements}
	}
	if len(list) == 0 {
		return nil, statements.span.attachTo(malformed("Could not parse the policy: Statement is empty!"))
	}
	sids := map[string]bool{}
	p := &Policy{text: text, statements: make([]statement, 0, len(list)), heads: make([]head, 0, len(list))}
	for _, n := range list {
		s, err := parseStatement(n, k, variables)
		if err != nil {
			return nil, n.span.attachTo(err)
		}
		if s.sid != "" && sids[s.sid] {
			return nil, n.field("Sid").span.attachTo(malformed("Statement IDs (SID) in a single policy must be unique: %s", s.sid))
		}
		sids[s.sid] = true
		p.statements = append(p.statements, s)
		p.heads = append(p.heads, headOf(&s))
	}
	return p, nil
}

func parseStatement(n node, k kind, variables bool) (s statement, err error) {
	if n.kind != '{' {
		return s, malformed("Statement must be an object or a list of objects")
	}
	s.span = n.span
	has := map[string]bool{}
	actions := 0
	for _, m := range n.members {
		has[m.name] = true
		switch m.name {
		case "Sid":
			if m.value.kind != '"' {
				return s, m.value.span.attachTo(malformed("Sid must be a string"))
			}
			s.sid = m.value.text
		case "Effect":
			if m.value.text != "Allow" && m.value.text != "Deny" {
				return s, m.value.span.attachTo(malformed("Invalid effect: %s", m.value.text))
			}
			s.deny = m.value.text == "Deny"
		case "Principal", "NotPrincipal":
			s.principals, err = parsePrincipals(m.value)
			s.principals.not = m.name == "NotPrincipal"
		case "Action", "NotAction":
			values, ok := m.value.texts()
			if !ok || len(values) == 0 {
				return s, m.value.span.attachTo(malformed("Policy has invalid action"))
			}
			actions = len(values)
			err = s.setActions(values, k, m.name == "NotAction")
		case "Resource", "NotResource":
			s.notResource = m.name == "NotResource"
			s.resources, s.arns, err = parseResources(m.value, k, variables)
			for _, p := range s.arns {
				if len(p) > 0 && p[0].kind == literal && !strings.HasPrefix(p[0].text, resourcePrefix) && p.canStartWith(resourcePrefix) {
					s.wildcardARNs = append(s.wildcardARNs, p)
				}
			}
		case "Condition":
			s.conditions, err = parseConditions(m.value, k, variables)
		default:
			err = malformed("Unknown field %s", m.name)
		}
		if err != nil {
			return s, m.spanQuotedIn(err.Error()).attachTo(err)
		}
	}
	// An element that the kind of policy implies counts as present in the check below.
	switch k {
	case identityPolicy:
		if has["Principal"] || has["NotPrincipal"] {
			return s, malformed("Policy document should not specify a principal.")
		}
		has["Principal"] = true
		s.principals = everyone
		onlyMinIOActions := actions > 0 && len(s.minio.patterns) == actions
		if onlyMinIOActions && !has["NotResource"] {
			has["Resource"] = true
		}
	case trustPolicy:
		if has["Resource"] || has["NotResource"] {
			return s, malformed("Has prohibited field Resource")
		}
		has["Resource"] = true
		s.notResource = true // an empty NotResource matches every resource
	}
	required := [][2]string{{"Effect", "Effect"}, {"Principal", "NotPrincipal"}, {"Action", "NotAction"}, {"Resource", "NotResource"}}
	for _, pair := range required {
		switch {
		case !has[pair[0]] && !has[pair[1]]:
			return s, malformed("Missing required field %s", pair[0])
		case has[pair[0]] && has[pair[1]] && pair[0] != pair[1]:
			return s, malformed("A statement has %s or %s, not both", pair[0], pair[1])
		}
	}
	if s.principals != nil && s.principals.not && !s.deny {
		return s, malformed("Allow with NotPrincipal is not supported")
	}
	return s, nil
}

// setActions parses the values of Action, or those of NotAction if negated is set.
func (s *statement) setActions(values []string, k kind, negated bool) (err error) {
	if s.actions, err = parseActions(values, k != bucketPolicy); err != nil {
		return err
	}
	if negated {
		for i := range s.actions {
			s.actions[i] = allActions[i] &^ s.actions[i]
		}
	}
	if s.others, err = parseOtherActions(values, negated); err != nil {
		return err
	}
	if k == identityPolicy && !negated {
		s.minio, err = parseOtherActions(filterMinIOActions(values), false)
	}
	return err
}

func parseResources(n node, k kind, variables bool) (s3, arns []pattern, err error) {
	values, ok := n.texts()
	if !ok || len(values) == 0 {
		return nil, nil, malformed("Policy has invalid resource")
	}
	for _, v := range values {
		rest, ok := strings.CutPrefix(v, resourcePrefix)
		whole := k == identityPolicy && (v == "*" || strings.HasPrefix(v, "arn:"))
		if (!ok || rest == "") && !whole {
			return nil, nil, malformed("Policy has invalid resource: %s", v)
		}
		if v == "*" {
			rest, ok = v, true
		}
		if ok {
			p, err := parsePattern(rest, true, variables)
			if err != nil {
				return nil, nil, err
			}
			s3 = append(s3, p)
		}
		if whole && !strings.HasPrefix(v, resourcePrefix) {
			p, err := parsePattern(v, true, variables)
			if err != nil {
				return nil, nil, err
			}
			arns = append(arns, p)
		}
	}
	return s3, arns, nil
}

// Check returns an *Error if the policy is not valid for the given bucket: if a resource matches
// neither the bucket nor its objects, or if none of a statement's actions applies to its resources.
func (p *Policy) Check(bucket string) error {
	for i := range p.statements {
		s := &p.statements[i]
		var apply actionSet
		for _, r := range s.resources {
			steps := stepsMax
			itself, objects := r.variablesAsWildcards().match(bucket, &steps), r.canStartWith(bucket+"/")
			if !itself && !objects {
				return s.span.attachTo(malformed("Policy has invalid resource"))
			}
			for i := range apply {
				if itself {
					apply[i] |= bucketActions[i]
				}
				if objects {
					apply[i] |= objectActions[i]
				}
			}
		}
		if !s.notResource && !s.actions.intersects(&apply) {
			return s.span.attachTo(malformed("Action does not apply to any resource(s) in statement"))
		}
	}
	return nil
}

// variablesAsWildcards returns a copy of the pattern in which each variable is replaced by *.
func (p pattern) variablesAsWildcards() pattern {
	q := make(pattern, len(p))
	for i, x := range p {
		if x.kind == variable {
			x = piece{kind: anyText}
		}
		q[i] = x
	}
	return q
}

// Keys returns the KeyName of each condition key that the policy uses in a condition or as a
// variable.
func (p *Policy) Keys() []string {
	var all []string
	for i := range p.statements {
		all = p.statements[i].keys(all)
	}
	return all
}

// Together returns a policy with the statements of all given policies.
func Together(all ...*Policy) *Policy {
	if len(all) == 1 {
		return all[0]
	}
	p := new(Policy)
	for _, x := range all {
		p.text = append(p.text, x.text...)
		p.statements = append(p.statements, x.statements...)
		p.heads = append(p.heads, x.heads...)
	}
	return p
}

func (s *statement) keys(to []string) []string {
	for _, r := range s.resources {
		to = r.variables(to)
	}
	for i := range s.conditions {
		to = append(append(to, s.conditions[i].key), s.conditions[i].variables...)
	}
	return to
}

// Text returns the policy's JSON as its author wrote it.
func (p *Policy) Text() []byte { return p.text }

// HasDeny reports whether a statement has the effect Deny.
func (p *Policy) HasDeny() bool {
	return slices.ContainsFunc(p.statements, func(s statement) bool { return s.deny })
}
