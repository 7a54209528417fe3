package setup

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"minikv/gateway/s3"
)

// file holds the state of parsing one setup file. It collects all errors, each with its line
// number.
type file struct {
	name    string
	errs    []error
	aliases int // the number of YAML aliases followed so far, including nested ones
}

// aliasesMax limits the YAML aliases that are followed, so that a small file cannot expand into a
// huge one.
const aliasesMax = 10000

func (f *file) fail(n *yaml.Node, format string, args ...any) {
	f.errs = append(f.errs, fmt.Errorf("%s:%d: %s", f.name, n.Line, fmt.Sprintf(format, args...)))
}

// resolve returns the node that a YAML alias refers to, or n if it is not an alias.
func (f *file) resolve(n *yaml.Node) *yaml.Node {
	for n.Kind == yaml.AliasNode {
		if f.aliases++; f.aliases > aliasesMax {
			if f.aliases == aliasesMax+1 {
				f.fail(n, "too many aliases")
			}
			return &yaml.Node{Line: n.Line}
		}
		n = n.Alias
	}
	return n
}

// fields maps the allowed keys of a YAML mapping to the functions that read their values.
type fields map[string]func(at *yaml.Node)

// null is the YAML tag of a missing value, such as a template produces from an unset variable.
const null = "!!null"

// protections are the keys that must not be left without a value, because the bucket would silently
// lack a protection or a limit. Other keys without a value count as absent.
var protections = []string{"versioned", "locked", "retention", "policy", "quota", "quota_objects"}

// labels are the keys in policies and rules that have no effect, and so may lack a value.
var labels = []string{"ID", "Id", "Sid"}

func (f *file) mapping(n *yaml.Node, what string, known fields) {
	n = f.resolve(n)
	allowed := strings.Join(slices.Sorted(maps.Keys(known)), ", ")
	if n.Kind != yaml.MappingNode {
		f.fail(n, "%s: not a mapping; allowed: %s", what, allowed)
		return
	}
	seen := map[string]bool{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i], n.Content[i+1]
		read := known[key.Value]
		switch {
		case read == nil:
			f.fail(key, "%s: unknown key %q; allowed: %s", what, key.Value, allowed)
		case seen[key.Value]:
			f.fail(key, "%s: %s appears twice", what, key.Value)
		case f.resolve(value).Tag != null:
			read(value)
		case slices.Contains(protections, key.Value):
			f.fail(key, "%s: %s has no value; give it one, or remove the key", what, key.Value)
		}
		seen[key.Value] = true
	}
}

func (f *file) list(n *yaml.Node, what string, each func(*yaml.Node)) {
	n = f.resolve(n)
	if n.Kind != yaml.SequenceNode {
		f.fail(n, "%s: not a list", what)
		return
	}
	for _, e := range n.Content {
		each(e)
	}
}

// text returns a function that reads a scalar exactly as it is written, so 0123 keeps its leading
// zero.
func (f *file) text(into *string, what string) func(*yaml.Node) {
	return func(at *yaml.Node) {
		n := f.resolve(at)
		if n.Kind != yaml.ScalarNode {
			f.fail(n, "%s: not a string", what)
			return
		}
		*into = n.Value
	}
}

func (f *file) texts(into *[]string, what string) func(*yaml.Node) {
	return func(at *yaml.Node) {
		f.list(at, what, func(e *yaml.Node) {
			if f.resolve(e).Tag == null {
				f.fail(e, "%s: an entry has no value", what)
				return
			}
			s := ""
			f.text(&s, what)(e)
			*into = append(*into, s)
		})
	}
}

func (f *file) boolean(into *bool, what string) func(*yaml.Node) {
	return func(at *yaml.Node) {
		if err := f.resolve(at).Decode(into); err != nil {
			f.fail(at, "%s: not true or false", what)
		}
	}
}

// value converts a node to maps, slices and strings. All scalars stay strings, because YAML would
// turn a policy's version into a date. Missing values and repeated keys are errors, since either
// can widen a rule.
func (f *file) value(at *yaml.Node) any {
	n := f.resolve(at)
	switch n.Kind {
	case yaml.MappingNode:
		m := make(map[string]any, len(n.Content)/2)
		for i := 0; i+1 < len(n.Content); i += 2 {
			key, value := n.Content[i], n.Content[i+1]
			if _, twice := m[key.Value]; twice {
				f.fail(key, "%s appears twice", key.Value)
			}
			if f.resolve(value).Tag == null && !slices.Contains(labels, key.Value) {
				f.fail(key, `%s has no value; give it one, or write "" if you mean an empty string`, key.Value)
			}
			m[key.Value] = f.inBytes(key, f.value(value))
		}
		return m
	case yaml.SequenceNode:
		l := make([]any, len(n.Content))
		for i, e := range n.Content {
			if f.resolve(e).Tag == null {
				f.fail(e, `an entry of the list has no value; give it one, or write "" if you mean an empty string`)
			}
			l[i] = f.value(e)
		}
		return l
	}
	return n.Value
}

// json returns the JSON text of a document, such as a policy, that is written either as YAML or as
// a string containing JSON.
func (f *file) json(at *yaml.Node) string {
	v := f.value(at)
	if s, ok := v.(string); ok {
		return s
	}
	text, err := json.Marshal(v)
	if err != nil {
		f.fail(at, "%s", err)
	}
	return string(text)
}

// appendXML converts a value in the AWS CLI's form to S3's XML. The elements of a list get its name
// in the singular, so a list Rules becomes Rule elements.
func appendXML(dst []byte, name string, v any) []byte {
	switch v := v.(type) {
	case map[string]any:
		dst = s3.AppendOpen(dst, name)
		for _, key := range slices.Sorted(maps.Keys(v)) {
			dst = appendXML(dst, key, v[key])
		}
		return s3.AppendClose(dst, name)
	case []any:
		for _, e := range v {
			dst = appendXML(dst, strings.TrimSuffix(name, "s"), e)
		}
		return dst
	}
	return s3.AppendElement(dst, name, fmt.Sprint(v))
}

// validXMLNames reports whether all keys in v consist only of ASCII letters. appendXML uses the
// keys as element names.
func validXMLNames(v any) bool {
	switch v := v.(type) {
	case map[string]any:
		for key, e := range v {
			if strings.Trim(key, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz") != "" || key == "" || !validXMLNames(e) {
				return false
			}
		}
	case []any:
		return !slices.ContainsFunc(v, func(e any) bool { return !validXMLNames(e) })
	}
	return true
}
