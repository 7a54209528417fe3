package policy

import (
	"fmt"
	"slices"
	"strings"

	"minikv/internal/lazyregexp"

	"github.com/agnivade/levenshtein"
)

// Problem is a part of a policy that is valid enough to be stored, but cannot do what its author
// intends.
type Problem struct {
	Message string
	// Unsupported is true if MinIO refuses a policy with this problem.
	Unsupported bool
	Span        Span // the position of the action or condition key
}

// Lint finds misspelled actions and condition keys, and statements that can never apply to one of
// their actions. It is meant for new policies; a stored policy loads regardless of its problems.
// The argument others lists the store's actions besides those of S3 and of MinIO's admin API. Lint
// returns nil for invalid JSON, which the parser rejects anyway.
func Lint(text []byte, others []string) []Problem {
	l := linter{actions: knownActions(others)}
	for i, n := range statementNodes(string(text)) {
		l.where = statementName(n, i)
		l.current = n
		l.statement(n)
	}
	return l.found
}

func knownActions(others []string) []string {
	return slices.Concat(prefixed("s3:", actionNames), foreignActions, undoActions, others)
}

// field returns the named member of a JSON object, or the zero node.
func (n node) field(name string) node {
	for _, m := range n.members {
		if m.name == name {
			return m.value
		}
	}
	return node{}
}

type linter struct {
	actions []string // all valid action names
	where   string
	current node // the statement being checked
	found   []Problem
}

// problemsMax limits the number of reported problems, and thereby the searches for similar names
// that one policy can cause.
const problemsMax = 20

// report records a problem. The subject is the offending action or condition key, and is the first
// operand of format.
func (l *linter) report(unsupported bool, format, subject string, a ...any) {
	message := l.where + ": " + fmt.Sprintf(format, append([]any{subject}, a...)...)
	l.found = append(l.found, Problem{message, unsupported, member{value: l.current}.spanQuotedIn(subject)})
}

func (l *linter) statement(n node) {
	actions, _ := n.field("Action").texts()
	excluded, _ := n.field("NotAction").texts()
	var keys []string
	for _, operator := range n.field("Condition").members {
		for _, m := range operator.value.members {
			keys = append(keys, m.name)
		}
	}
	for _, action := range slices.Concat(actions, excluded) {
		if len(l.found) < problemsMax {
			l.action(action)
		}
	}
	for _, key := range keys {
		if len(l.found) < problemsMax {
			l.key(key)
		}
	}
	l.combinations(actions, keys, resourceActions(n.field("Resource")))
}

// combinations reports the S3 actions of a statement that fit none of its resources, and the
// condition keys that never have a value for an action. applies has the actions that fit.
func (l *linter) combinations(actions, keys []string, applies actionSet) {
	for _, action := range actions {
		set, _ := parseActions([]string{action}, true)
		if set == (actionSet{}) || action == "*" || len(l.found) >= problemsMax {
			continue
		}
		switch {
		case set.intersects(&applies):
		case set.intersects(&objectActions):
			l.report(false, "%s applies to objects, but no resource names any: add arn:aws:s3:::BUCKET/*", action)
		case set.intersects(&bucketActions):
			l.report(false, "%s applies to buckets, but no resource names one: add arn:aws:s3:::BUCKET", action)
		}
		for _, key := range keys {
			if scope := scopeOf(KeyName(key)); scope != nil && !scope.intersects(&set) {
				l.report(*scope == *scopes["s3:prefix"], "the condition key %s never has a value for %s", key, action)
			}
		}
	}
}

// typoMax is the largest edit distance at which a name counts as a misspelling of another.
const typoMax = 2

// action checks the spelling of an action. All actions of S3 and of MinIO's admin API are known.
// Other services may have actions that minikv lacks, so for them only a near miss is reported.
func (l *linter) action(action string) {
	lower := strings.ToLower(action)
	if matchesAction(action, l.actions) {
		return
	}
	similar, distance := nearest(action, l.actions)
	if distance <= typoMax || strings.HasPrefix(lower, "s3:") || strings.HasPrefix(lower, minioPrefix) {
		l.report(distance <= typoMax || !strings.HasPrefix(lower, minioPrefix), "unsupported action '%s'; did you mean %s?", action, similar)
	}
}

// matchesAction reports whether a pattern matches a known action. It leaves an invalid pattern to
// the parser.
func matchesAction(action string, known []string) bool {
	if slices.Contains(known, action) {
		return true
	}
	p, err := parsePattern(strings.ToLower(action), true, false)
	return err != nil || slices.ContainsFunc(known, func(name string) bool {
		steps := stepsMax
		return p.match(strings.ToLower(name), &steps)
	})
}

// key checks the spelling of a condition key. Outside the aws: and s3: namespaces, it reports only
// near misses and keys that are specific to MinIO.
func (l *linter) key(key string) {
	name := KeyName(key)
	if !KnownKey(name) && isMinIOKey(name) {
		l.report(false, "the condition key %s is specific to MinIO and never has a value here", key)
	} else if similar := misspelledKey(key); similar != "" {
		l.report(!slices.Contains(tagKeys, name+"/"), "invalid condition key '%s'; did you mean %s?", key, similar)
	}
}

func isMinIOKey(name string) bool {
	service, _, _ := strings.Cut(name, ":")
	return name == "aws:groups" || service == "jwt" || service == "ldap" || service == "svc"
}

// misspelledKey returns the condition key that was probably meant, or "".
func misspelledKey(key string) string {
	name := KeyName(key)
	service, _, _ := strings.Cut(name, ":")
	if KnownKey(name) || isMinIOKey(name) {
		return ""
	}
	known := slices.Concat(keyNames, foreignKeys)
	_, tag, _ := strings.Cut(key, "/")
	for _, prefix := range slices.Concat(tagKeyNames, []string{"iam:ResourceTag/"}) {
		if tag == "" {
			known = append(known, prefix+"NAME")
		} else {
			known = append(known, prefix+tag)
		}
	}
	if similar, distance := nearest(key, known); distance > 0 && (distance <= typoMax || service == "aws" || service == "s3") {
		return similar
	}
	return ""
}

// beginsWithBucket matches the resources whose first part can be the name of a bucket.
var beginsWithBucket = lazyregexp.New(`^[^/: ]*[*$]|^[^/: ]+(/|$)`)

// resourceActions returns the S3 actions that can apply to at least one of a statement's resources.
func resourceActions(resource node) (set actionSet) {
	values, ok := resource.texts()
	if !ok { // the statement has NotResource, or belongs to a trust policy
		return allActions
	}
	for _, v := range values {
		name, ok := strings.CutPrefix(v, resourcePrefix)
		if wildcard := strings.IndexAny(v, "*?"); !ok && wildcard >= 0 && strings.HasPrefix(resourcePrefix, v[:wildcard]) {
			return allActions
		}
		if !ok || !beginsWithBucket.MatchString(name) {
			continue
		}
		for i := range set {
			if !strings.Contains(name, "/") {
				set[i] |= bucketActions[i]
			}
			if strings.ContainsAny(name, "/*$") {
				set[i] |= objectActions[i]
			}
		}
	}
	return set
}

// nameMax is longer than any action or condition key. nearest ignores the rest of a name.
const nameMax = 200

// nearest returns the candidate with the smallest Levenshtein distance to a name, ignoring case.
func nearest(name string, candidates []string) (best string, distance int) {
	a := strings.ToLower(name[:min(len(name), nameMax)])
	for _, candidate := range candidates {
		b := strings.ToLower(candidate[:min(len(candidate), nameMax)])
		if d := levenshtein.ComputeDistance(a, b); best == "" || d < distance {
			best, distance = candidate, d
		}
	}
	return best, distance
}

func prefixed(prefix string, names []string) []string {
	all := make([]string, len(names))
	for i, name := range names {
		all[i] = prefix + name
	}
	return all
}
