package minioadmin

// This file rewrites what MinIO's grammar of policies allows and AWS's does not, without changing
// the effect. It leaves a valid policy of AWS as it is.

import (
	"maps"
	"slices"
	"strings"

	"minikv/internal/policy"
)

// NormalizeUserPolicy normalizes the policy of a user, group, key or session. It also removes
// principals, which MinIO ignores there.
func NormalizeUserPolicy(text []byte) []byte {
	return rewrite(text, func(p object) {
		normalize(p)
		for _, s := range statementsOf(p) {
			delete(s, "Principal")
			delete(s, "NotPrincipal")
			allowsWebIdentity := s["Effect"] == "Allow" && slices.Equal(stringsOf(s["Action"]), []string{"sts:AssumeRoleWithWebIdentity"})
			if allowsWebIdentity && s["Resource"] == nil && s["NotResource"] == nil {
				s["Resource"] = "*"
			}
		}
	})
}

var (
	policyElements    = strings.Fields("Version Id Statement")
	statementElements = strings.Fields("Sid Effect Principal NotPrincipal Action NotAction Resource NotResource Condition")
	principalKinds    = strings.Fields("AWS CanonicalUser Service Federated")
)

// normalize rewrites a policy of any kind: names in another letter case, unknown and empty
// elements, a repeated Sid, an empty Version, and unknown variables, which MinIO takes literally.
func normalize(p object) {
	if !hasElement(p, "Statement") { // The parser names what the text has instead.
		return
	}
	keepElements(p, policyElements)
	if p["Version"] == "" {
		p["Version"] = versionWithVariables
	}
	sids := map[string]bool{}
	for _, s := range statementsOf(p) {
		keepElements(s, statementElements)
		for _, element := range []string{"Action", "Resource"} {
			if s["Not"+element] != nil && len(listOf(s[element])) == 0 { // MinIO stores both.
				delete(s, element)
			}
		}
		if principal, ok := s["Principal"].(object); ok {
			keepElements(principal, principalKinds)
		}
		if sid, ok := s["Sid"].(string); ok && sid != "" {
			if sids[sid] {
				delete(s, "Sid")
			}
			sids[sid] = true
		}
		if operators, ok := s["Condition"].(object); ok {
			maps.DeleteFunc(operators, func(_ string, keys any) bool { return isEmptyObject(keys) })
		}
		if p["Version"] == versionWithVariables {
			replaceTexts(s, escapeUnknownVariables)
		}
	}
}

const versionWithVariables = "2012-10-17"

func isEmptyObject(v any) bool {
	o, ok := v.(object)
	return ok && len(o) == 0
}

func hasElement(o object, name string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(o)), func(given string) bool { return strings.EqualFold(given, name) })
}

// keepElements gives the known elements of an object their usual spelling, and removes the others
// and empty IDs. An element with two spellings keeps both, so that the parser refuses it.
func keepElements(o object, known []string) {
	for _, name := range slices.Sorted(maps.Keys(o)) {
		i := slices.IndexFunc(known, func(k string) bool { return strings.EqualFold(k, name) })
		if i < 0 {
			delete(o, name)
			continue
		}
		usual := known[i]
		_, taken := o[usual]
		switch {
		case o[name] == nil && (usual == "Sid" || usual == "Id"):
			delete(o, name)
		case !taken:
			o[usual] = o[name]
			delete(o, name)
		}
	}
}

const (
	variableStart        = "${"
	escapedVariableStart = "${$}{"
)

// escapeUnknownVariables turns each ${...} that is no policy variable here into literal text.
func escapeUnknownVariables(s string) string {
	return replaceUnknownVariables(s, variableStart, escapedVariableStart)
}

// replaceUnknownVariables replaces each from by to, unless the name of a variable follows it.
func replaceUnknownVariables(s, from, to string) string {
	pieces := strings.Split(s, from)
	var b strings.Builder
	b.WriteString(pieces[0])
	for _, rest := range pieces[1:] {
		inside, _, closed := strings.Cut(rest, "}")
		name, _, _ := strings.Cut(inside, ",")
		known := inside == "*" || inside == "?" || inside == "$" || policy.KnownKey(policy.KeyName(strings.TrimSpace(name)))
		if closed && known {
			b.WriteString(from)
		} else {
			b.WriteString(to)
		}
		b.WriteString(rest)
	}
	return b.String()
}

// RestoreVariables reverts the escaping of unknown variables in a normalized policy, for MinIO's
// clients.
func RestoreVariables(text string) string {
	if !strings.Contains(text, escapedVariableStart) {
		return text
	}
	return string(rewrite([]byte(text), func(p object) {
		for _, s := range statementsOf(p) {
			replaceTexts(s, func(s string) string { return replaceUnknownVariables(s, escapedVariableStart, variableStart) })
		}
	}))
}
