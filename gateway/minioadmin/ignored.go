package minioadmin

import (
	"maps"
	"slices"
	"strings"

	"minikv/gateway/iam/policy"
)

// LikelyMistakes names the parts of a bucket policy that MinIO and ConvertBucketPolicy ignore,
// although their author probably expects an effect.
func LikelyMistakes(text []byte) (parts []string) {
	p := decodePolicy(text)
	if p == nil {
		return nil
	}
	keepElements(p, policyElements)
	for _, s := range statementsOf(p) {
		parts = append(parts, unknownElements(s)...)
		keepElements(s, statementElements)
		if s["Principal"] != nil && s["NotPrincipal"] != nil {
			parts = append(parts, "the element NotPrincipal")
		}
		parts = append(parts, invalidPrincipals(s)...)
		for _, action := range stringsOf(s["Action"]) {
			if !matchesAny(action, minioOnlyActions) && convertAction(s, "Action", action, false) == "" {
				parts = append(parts, "the action "+action)
			}
		}
	}
	return parts
}

func unknownElements(statement object) (parts []string) {
	for _, name := range slices.Sorted(maps.Keys(statement)) {
		if !slices.ContainsFunc(statementElements, func(known string) bool { return strings.EqualFold(known, name) }) {
			parts = append(parts, "the element "+name)
		}
	}
	return parts
}

func invalidPrincipals(statement object) (parts []string) {
	principal, ok := statement["Principal"].(object)
	if !ok {
		return nil
	}
	keepElements(principal, principalKinds)
	for _, name := range stringsOf(principal["AWS"]) {
		if !policy.IsPrincipal("AWS", name) && strings.Trim(name, "*") != "" {
			parts = append(parts, "the principal "+name)
		}
	}
	return parts
}
