package policy

// This file finds restrictions that have no effect, so that a policy allows more than its author
// has written down.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Ignored is a restriction without an effect.
type Ignored struct {
	Message string
	Span    Span
}

// Review looks at the statements that a policy adds to its earlier texts. Only those can be
// refused, so that an old mistake never keeps anybody from revoking access.
type Review struct {
	all   []node
	added []int // indexes in all
}

// NewReview compares a policy with its earlier texts. A text that is not JSON has no statements.
func NewReview(text string, earlier ...string) *Review {
	known := map[string]bool{}
	for _, old := range earlier {
		for _, n := range statementNodes(old) {
			known[n.canonical()] = true
		}
	}
	r := &Review{all: statementNodes(text)}
	for i, n := range r.all {
		if !known[n.canonical()] {
			r.added = append(r.added, i)
		}
	}
	return r
}

func statementNodes(text string) []node {
	root, _ := parseJSON([]byte(text))
	statements := root.field("Statement")
	if statements.kind == '{' {
		return []node{statements}
	}
	return statements.list
}

// canonical returns a text that does not depend on the order or the Sid, nor on the brackets around
// a single value.
func (n node) canonical() string {
	var parts []string
	for _, m := range n.members {
		if m.name != "Sid" {
			parts = append(parts, fmt.Sprintf("%q:%s", m.name, m.value.canonical()))
		}
	}
	for _, element := range n.list {
		parts = append(parts, element.canonical())
	}
	switch {
	case len(parts) == 0:
		return fmt.Sprintf("%q", n.text)
	case len(n.list) == 1:
		return parts[0]
	}
	slices.Sort(parts)
	return "(" + strings.Join(parts, ",") + ")"
}

// Denials returns the Deny statements of a policy, in a form that does not depend on their layout.
func Denials(text string) (statements []string) {
	for _, n := range statementNodes(text) {
		if n.denies() {
			statements = append(statements, n.canonical())
		}
	}
	return statements
}

func (n node) denies() bool { return n.field("Effect").text == "Deny" }

func (n node) values(name string) []string {
	values, _ := n.field(name).texts()
	return values
}

// statementName names the statement at an index for messages.
func statementName(n node, i int) string {
	if sid := n.field("Sid").text; sid != "" {
		return fmt.Sprintf("statement %q", sid)
	}
	return fmt.Sprintf("statement %d", i+1)
}

// first returns the first message that check has for an added statement, or nil.
func (r *Review) first(check func(node) string) *Ignored {
	for _, i := range r.added {
		if message := check(r.all[i]); message != "" {
			return &Ignored{statementName(r.all[i], i) + ": " + message, r.all[i].span}
		}
	}
	return nil
}

// Ignored returns an added restriction that has no effect, or nil. The argument is that of Lint.
func (r *Review) Ignored(others []string) *Ignored {
	if len(r.added) == 0 {
		return nil
	}
	actions, denied := knownActions(others), r.deniedActions()
	return r.first(func(n node) string {
		return cmp.Or(misspelledRestriction(n, actions), deniesNoResource(n, denied), conditionWithoutValue(n))
	})
}

// deniedActions returns the S3 actions that some statement denies for a resource that fits them.
func (r *Review) deniedActions() (denied actionSet) {
	for _, n := range r.all {
		if !n.denies() {
			continue
		}
		named, _ := parseActions(n.values("Action"), true)
		applies := resourceActions(n.field("Resource"))
		for i := range denied {
			denied[i] |= named[i] & applies[i]
		}
	}
	return denied
}

// misspelledRestriction checks the actions that a statement withholds.
func misspelledRestriction(n node, known []string) string {
	withheld := n.values("NotAction")
	if n.denies() {
		withheld = n.values("Action")
	}
	for _, action := range withheld {
		if similar := misspelledAction(action, known); similar != "" {
			return fmt.Sprintf("there is no action '%s', so it is not withheld; did you mean %s?", action, similar)
		}
	}
	return ""
}

// misspelledAction returns the action that was probably meant, or "" if the action is valid, or may
// be one that minikv lacks.
func misspelledAction(action string, known []string) string {
	if matchesAction(action, known) {
		return ""
	}
	service := strings.ToLower(action[:strings.IndexByte(action, ':')+1])
	isOurs := slices.ContainsFunc(known, func(k string) bool { return strings.HasPrefix(k, service) })
	if !isOurs && len(service) > len("s3x:") {
		return ""
	}
	similar, distance := nearest(action, known)
	isTypoInService := distance == 1 && strings.HasPrefix(similar, "s3:")
	if service == "s3:" || (isOurs && distance <= typoMax) || isTypoInService {
		return similar
	}
	return ""
}

func deniesNoResource(n node, denied actionSet) string {
	if !n.denies() {
		return ""
	}
	for _, action := range n.values("Action") {
		switch set, _ := parseActions([]string{action}, true); {
		case action == "*" || set.intersects(&denied):
		case set.intersects(&objectActions):
			return action + " applies to objects, but no resource names any, so it is not denied: add arn:aws:s3:::BUCKET/*"
		case set.intersects(&bucketActions):
			return action + " applies to buckets, but no resource names one, so it is not denied: add arn:aws:s3:::BUCKET"
		}
	}
	return ""
}

// conditionWithoutValue finds a condition whose key has no value, if that lifts the restriction.
func conditionWithoutValue(n node) string {
	actions, _ := parseActions(n.values("Action"), true)
	if actions == (actionSet{}) && n.values("NotAction") == nil && !strings.Contains(n.field("Action").canonical(), `"sts:`) {
		return "" // The statement may be for another service, which has keys of its own.
	}
	for _, operator := range n.field("Condition").members {
		for _, m := range operator.value.members {
			if holdsWithoutValue(operator.name, m.value) == n.denies() {
				continue
			}
			if similar := misspelledKey(m.name); similar != "" {
				return fmt.Sprintf("there is no condition key '%s', so it restricts nothing; did you mean %s?", m.name, similar)
			}
			scope := scopeOf(KeyName(m.name))
			isOutOfScope := scope != nil && actions != actionSet{} && !scope.intersects(&actions)
			if isOutOfScope {
				return fmt.Sprintf("the condition key %s never has a value for these actions, so it restricts nothing", m.name)
			}
		}
	}
	return ""
}

// holdsWithoutValue reports whether a condition is true for a request that lacks its key.
func holdsWithoutValue(operator string, value node) bool {
	switch {
	case operator == "Null":
		return strings.Contains(strings.ToLower(value.canonical()), "true")
	case strings.HasSuffix(operator, "IfExists"), strings.HasPrefix(operator, "ForAllValues:"):
		return true
	}
	return strings.Contains(operator, "Not") && !strings.HasPrefix(operator, "ForAnyValue:")
}

// DeniedStranger returns an added Deny for a principal that does not exist, or nil. exists is
// called with ARNs and account IDs.
func (r *Review) DeniedStranger(exists func(principal string) bool) *Ignored {
	return r.first(func(n node) string {
		if !n.denies() {
			return ""
		}
		for _, name := range n.field("Principal").values("AWS") {
			if name != "*" && !exists(name) {
				return fmt.Sprintf("the principal %s does not exist, so nobody is denied; correct it, or create it first", name)
			}
		}
		for _, id := range n.field("Principal").values("CanonicalUser") {
			if name, ok := strings.CutPrefix(id, NoPrincipalPrefix); ok {
				return fmt.Sprintf("%s is no principal, so nobody is denied; write the ARN that minikv user show prints", name)
			}
		}
		return ""
	})
}

// NoPrincipalPrefix begins the canonical ID that stands for an invalid principal in a policy of
// MinIO. It matches nobody.
const NoPrincipalPrefix = "minio:"
