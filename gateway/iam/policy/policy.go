package policy

import (
	"fmt"
	"strings"
)

// BytesMax is the size of the largest policy of a bucket.
const BytesMax = 20480

// Error says what is wrong with a policy.
type Error struct {
	Message string
	Span    Span // of the mistake; empty: the policy as a whole
}

func (e *Error) Error() string { return e.Message }

func malformed(format string, a ...any) error { return &Error{Message: fmt.Sprintf(format, a...)} }

// Policy is one that was read. Not changed by anybody.
type Policy struct {
	text       []byte
	statements []statement
	heads      []head // of the statements
}

type statement struct {
	// Nearly every decision looks at these and no others: they share a line of the processor's cache.
	deny        bool
	notResource bool
	principals  *principals
	actions     actionSet
	resources   []pattern // behind arn:aws:s3:::

	conditions   []condition
	sid          string
	wildcardARNs []pattern    // of arns, those that may mean buckets, too: arn:*:s3:::b/*
	arns         []pattern    // whole ones, that may mean other services
	others       otherActions // of other services
	minio        otherActions // of MinIO's admin API, which have no resources
	span         Span
}

// kind of a policy: to whom or what it belongs.
type kind uint8

const (
	bucketPolicy   kind = iota
	identityPolicy      // of a user, group, role, key or session: it names no principals
	trustPolicy         // of a role: who may become it. It names no resources
)

const resourcePrefix = "arn:aws:s3:::"

// Parse reads the policy of a bucket. An *Error tells what is wrong with it.
func Parse(text []byte) (*Policy, error) { return parse(text, bucketPolicy) }

// ParseIdentity reads a policy that belongs to who it is about. What it says of other services
// matches nothing here.
func ParseIdentity(text []byte) (*Policy, error) { return parse(text, identityPolicy) }

// ParseTrust reads the policy of a role that says who may become it.
func ParseTrust(text []byte) (*Policy, error) { return parse(text, trustPolicy) }

func parse(text []byte, k kind) (*Policy, error) {
	root, err := parseJSON(text)
	if err != nil {
		return nil, err
	}
	p := &Policy{text: text}
	variables := false
	var statements *node
	for i := range root.members {
		switch m := &root.members[i]; m.name {
		case "Version":
			if m.value.kind != '"' || m.value.text != "2012-10-17" && m.value.text != "2008-10-17" {
				return nil, m.value.span.attachTo(malformed("The policy must contain a valid version string"))
			}
			variables = m.value.text == "2012-10-17"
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
	if statements.kind == '{' {
		list = []node{*statements}
	}
	if len(list) == 0 {
		return nil, statements.span.attachTo(malformed("Could not parse the policy: Statement is empty!"))
	}
	sids := map[string]bool{}
	p.statements, p.heads = make([]statement, 0, len(list)), make([]head, 0, len(list))
	for _, n := range list {
		s, err := parseStatement(n, k, variables)
		if err != nil {
			return nil, n.span.attachTo(err)
		}
		if s.sid != "" && sids[s.sid] {
			return nil, n.field("Sid").span.attachTo(malformed("Statement IDs (SID) in a single policy must be unique: %s", s.sid))
		}
		sids[s.sid] = true
		p.statements, p.heads = append(p.statements, s), append(p.heads, headOf(&s))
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
			s.actions, err = parseActions(values, k != bucketPolicy)
			if m.name == "NotAction" {
				for i := range s.actions {
					s.actions[i] = allActions[i] &^ s.actions[i]
				}
			}
			if err == nil {
				s.others, err = parseOtherActions(values, m.name == "NotAction")
			}
			if err == nil && k == identityPolicy && m.name == "Action" {
				s.minio, err = parseOtherActions(filterMinIOActions(values), false)
			}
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
	switch k {
	case identityPolicy:
		if has["Principal"] || has["NotPrincipal"] {
			return s, malformed("Policy document should not specify a principal.")
		}
		has["Principal"], s.principals = true, everyone
		if n := len(s.minio.patterns); n > 0 && n == actions && !has["NotResource"] {
			has["Resource"] = true
		}
	case trustPolicy:
		if has["Resource"] || has["NotResource"] {
			return s, malformed("Has prohibited field Resource")
		}
		has["Resource"], s.notResource = true, true // of none: all
	}
	for _, pair := range [][2]string{{"Effect", "Effect"}, {"Principal", "NotPrincipal"}, {"Action", "NotAction"}, {"Resource", "NotResource"}} {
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

// Check refuses what makes no sense in the policy of the bucket: resources of others, and actions
// that none of a statement's resources knows.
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

// variablesAsWildcards is the pattern with variables that may stand for anything.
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

// Keys are the condition keys that the policy asks for, as variables too, in lower case
// but for names of tags.
func (p *Policy) Keys() []string {
	var all []string
	for i := range p.statements {
		all = p.statements[i].keys(all)
	}
	return all
}

// Together is one policy with the statements of all.
func Together(all ...*Policy) *Policy {
	if len(all) == 1 {
		return all[0]
	}
	p := new(Policy)
	for _, x := range all {
		p.text, p.statements, p.heads = append(p.text, x.text...), append(p.statements, x.statements...), append(p.heads, x.heads...)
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

// Text is the policy as its author wrote it.
func (p *Policy) Text() []byte { return p.text }
