package minioadmin

// This file finds the parts of a policy that MinIO drops, although their author expects an effect.

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"minikv/internal/policy"
)

// UnknownElement returns an element of a policy that normalizing would drop, such as a misspelled
// Condition, or "". Without it, the policy could allow more than it says.
func UnknownElement(text []byte) string {
	p := decodePolicy(text)
	if !hasElement(p, "Statement") { // The parser names what the text has instead.
		return ""
	}
	if name := unknownElement(p, policyElements); name != "" {
		return name
	}
	keepElements(p, policyElements)
	for _, s := range statementsOf(p) {
		if name := unknownElement(s, statementElements); name != "" {
			return name
		}
		keepElements(s, statementElements)
		principal, _ := s["Principal"].(object)
		if name := unknownElement(principal, principalKinds); name != "" {
			return name
		}
		if s["Principal"] != nil && s["NotPrincipal"] != nil {
			return "NotPrincipal"
		}
	}
	return ""
}

// UnknownElementMessage explains a result of UnknownElement.
func UnknownElementMessage(name string) string {
	return fmt.Sprintf("The element %s would have no effect in this place. Correct its spelling, or remove it.", name)
}

func unknownElement(o object, known []string) string {
	for _, name := range slices.Sorted(maps.Keys(o)) {
		isKnown := slices.ContainsFunc(known, func(k string) bool { return strings.EqualFold(k, name) })
		if !isKnown && o[name] != nil {
			return name
		}
	}
	return ""
}

// HasUnknownNames reports whether a bucket policy has an action or a principal that MinIO and
// ConvertBucketPolicy ignore.
func HasUnknownNames(text []byte) bool {
	p := decodePolicy(text)
	keepElements(p, policyElements)
	return slices.ContainsFunc(statementsOf(p), func(s object) bool {
		keepElements(s, statementElements)
		isDropped := func(action string) bool {
			return !matchesAny(action, minioOnlyActions) && convertAction(s, "Action", action, false) == ""
		}
		return hasInvalidPrincipal(s) || slices.ContainsFunc(stringsOf(s["Action"]), isDropped)
	})
}

func hasInvalidPrincipal(statement object) bool {
	principal, _ := statement["Principal"].(object)
	keepElements(principal, principalKinds)
	return slices.ContainsFunc(stringsOf(principal["AWS"]), func(name string) bool {
		return !policy.IsPrincipal("AWS", name) && strings.Trim(name, "*") != ""
	})
}
