package notifyconfig

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// TargetsMax limits the length of notify.targets, because each target in use has its own
// connections.
const TargetsMax = 1000

// FromList parses the value of the setting notify.targets, which is a list of mappings whose
// scalars are all strings.
func FromList(value any) ([]Target, error) {
	entries, ok := value.([]any)
	switch {
	case !ok:
		return nil, errors.New("notify.targets: not a list; allowed: a list such as [{name: orders, type: webhook, url: URL}]")
	case len(entries) > TargetsMax:
		return nil, fmt.Errorf("notify.targets: %d targets; allowed: at most %d", len(entries), TargetsMax)
	}
	var (
		targets []Target
		all     []error
	)
	for i, entry := range entries {
		at := fmt.Sprintf("notify.targets[%d]", i)
		t, err := fromMapping(at, entry)
		if err == nil && slices.ContainsFunc(targets, func(o Target) bool { return o.Name == t.Name }) {
			err = fmt.Errorf("%s.name: %q is used twice; allowed: each name once", at, t.Name)
		}
		targets, all = append(targets, t), append(all, err)
	}
	if err := errors.Join(all...); err != nil {
		return nil, err
	}
	return targets, nil
}

func fromMapping(at string, entry any) (Target, error) {
	m, ok := entry.(map[string]any)
	if !ok {
		return Target{}, fmt.Errorf("%s: not a mapping; allowed: name, type and the keys of that type", at)
	}
	t := Target{Format: FormatAWS, Durable: true}
	if t.Type, _ = m["type"].(string); !slices.Contains(Types, t.Type) {
		return t, fmt.Errorf("%s.type: %q is not allowed; allowed: %s", at, t.Type, strings.Join(Types, ", "))
	}
	// JetStream is on by default, because plain NATS does not acknowledge messages.
	t.JetStream = t.Type == NATS
	var all []error
	for _, key := range slices.Sorted(maps.Keys(m)) {
		value, ok := scalar(m[key])
		switch {
		case key == "type":
		// The key may contain a secret, as in {token:SECRET}, where the space after the colon is missing.
		case !ValidName(key):
			all = append(all, fmt.Errorf("%s: a key (not shown) is not a word; check for a missing space after a colon", at))
		case !ok:
			all = append(all, fmt.Errorf("%s.%s: the value is empty or nested; allowed: a text or a list of texts", at, key))
		default:
			if err := t.set(key, value); err != nil {
				all = append(all, fmt.Errorf("%s.%s: %w", at, key, err))
			}
		}
	}
	if m["name"] == nil {
		all = append(all, fmt.Errorf("%s.name is missing; allowed: %s", at, allowedName))
	}
	if len(all) > 0 {
		return t, errors.Join(all...)
	}
	// For NATS and Kafka, any TLS option turns TLS on by default. The other types select TLS with the
	// URL's scheme.
	if t.Type == NATS || t.Type == Kafka {
		hasTLSOption := t.SkipVerify || t.CAFile != "" || t.CertFile != ""
		if hasTLSOption && m["tls"] == nil {
			t.TLS = true
		}
	}
	return t, t.check(func(field string) string { return at + "." + field })
}

// scalar returns v if it is a string, or its elements joined by commas if it is a list of strings.
// It returns false for any other value.
func scalar(v any) (string, bool) {
	list, isList := v.([]any)
	if !isList {
		list = []any{v}
	}
	parts := make([]string, len(list))
	for i, e := range list {
		s, ok := e.(string)
		if !ok {
			return "", false
		}
		parts[i] = s
	}
	return strings.Join(parts, ","), true
}
