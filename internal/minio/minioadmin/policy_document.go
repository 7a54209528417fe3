package minioadmin

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// object is a decoded JSON object, such as a policy or one of its statements.
type object = map[string]any

// decodedBytesMax limits the memory for decoding. A larger policy is too large to be stored.
const decodedBytesMax = 256 << 10

// decodePolicy returns nil if the text is not one JSON object.
func decodePolicy(text []byte) (policy object) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if len(text) > decodedBytesMax || d.Decode(&policy) != nil {
		return nil
	}
	if _, err := d.Token(); err != io.EOF {
		return nil
	}
	return policy
}

// rewrite returns the policy as edit leaves it. It returns text itself if edit changes nothing, or
// if text is no JSON object, so that the parser's errors refer to what the author wrote.
func rewrite(text []byte, edit func(policy object)) []byte {
	policy := decodePolicy(text)
	if policy == nil {
		return text
	}
	before, _ := json.Marshal(policy) // This cannot fail, because all values come from JSON.
	edit(policy)
	after, _ := json.Marshal(policy)
	if bytes.Equal(before, after) {
		return text
	}
	return after
}

// statementsOf returns the statements of a policy, which share memory with it.
func statementsOf(policy object) (statements []object) {
	for _, s := range listOf(policy["Statement"]) {
		if statement, ok := s.(object); ok {
			statements = append(statements, statement)
		}
	}
	return statements
}

// listOf returns a JSON value as a list, because policies may write a list of one element without
// brackets.
func listOf(v any) []any {
	if list, ok := v.([]any); ok || v == nil {
		return slices.Clone(list)
	}
	return []any{v}
}

// stringsOf is like listOf, with an empty string for each value of another type.
func stringsOf(v any) (all []string) {
	for _, e := range listOf(v) {
		s, _ := e.(string)
		all = append(all, s)
	}
	return all
}

// member returns the JSON object parent[name], which it creates if necessary.
func member(parent object, name string) object {
	child, ok := parent[name].(object)
	if !ok {
		child = object{}
		parent[name] = child
	}
	return child
}

// conditionsOf returns the condition keys and their values for each operator of a statement.
func conditionsOf(statement object) (all []object) {
	operators, _ := statement["Condition"].(object)
	for _, keys := range operators {
		if keys, ok := keys.(object); ok {
			all = append(all, keys)
		}
	}
	return all
}

// replaceTexts applies replace to each resource and condition value of a statement, which are the
// places for policy variables.
func replaceTexts(statement object, replace func(string) string) {
	apply := func(parent object, name string) {
		switch v := parent[name].(type) {
		case string:
			parent[name] = replace(v)
		case []any:
			for i, e := range v {
				if s, ok := e.(string); ok {
					v[i] = replace(s)
				}
			}
		}
	}
	apply(statement, "Resource")
	apply(statement, "NotResource")
	for _, keys := range conditionsOf(statement) {
		for key := range keys {
			apply(keys, key)
		}
	}
}

// renameKeys replaces each condition key of a statement by the result of rename, unless the
// operator has that key too.
func renameKeys(statement object, rename func(string) string) {
	for _, keys := range conditionsOf(statement) {
		for _, key := range slices.Sorted(maps.Keys(keys)) {
			if to := rename(key); keys[to] == nil && to != key {
				keys[to] = keys[key]
				delete(keys, key)
			}
		}
	}
}

// withholds reports whether the named element of a statement lists what callers do not get.
func withholds(statement object, element string) bool {
	return (statement["Effect"] == "Deny") != strings.HasPrefix(element, "Not")
}

// HasDeny reports whether a policy has a statement with the effect Deny.
func HasDeny(text []byte) bool {
	return slices.ContainsFunc(statementsOf(decodePolicy(text)), func(s object) bool { return s["Effect"] == "Deny" })
}

// CanonicalPolicy returns a form of a policy that is independent of order and of equivalent
// spellings, because MinIO returns the elements of lists in any order. It returns "" for a policy
// without statements.
func CanonicalPolicy(text []byte) string {
	policy := decodePolicy(text)
	if policy == nil {
		return string(text)
	}
	statements := statementsOf(policy)
	if len(statements) == 0 {
		return ""
	}
	for _, s := range statements {
		if s["Principal"] == "*" {
			s["Principal"] = object{"AWS": "*"}
		}
	}
	return canonicalJSON(policy)
}

func canonicalJSON(v any) string {
	var parts []string
	switch v := v.(type) {
	case object:
		for name, value := range v {
			isID := name == "Sid" || name == "Id" || name == "ID"
			if value != "" || !isID { // An empty ID is the same as none.
				parts = append(parts, fmt.Sprintf("%q:%s", name, canonicalJSON(value)))
			}
		}
	case []any:
		for _, value := range v {
			parts = append(parts, canonicalJSON(value))
		}
	default:
		return fmt.Sprintf("%q", fmt.Sprint(v))
	}
	slices.Sort(parts)
	parts = slices.Compact(parts)
	if _, list := v.([]any); list && len(parts) == 1 {
		return parts[0]
	}
	return "(" + strings.Join(parts, ",") + ")"
}
