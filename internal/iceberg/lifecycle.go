package iceberg

import (
	"strings"

	"minikv/internal/meta/lifecycle"
)

// ExpiringRule returns the ID of an enabled lifecycle rule that can expire current objects at one
// of the paths, which would destroy a table. A path is a key, or a directory with a trailing slash.
// Rules that select by tags do not count, because Iceberg's clients tag the files that they want to
// have expired. rules may be nil.
func ExpiringRule(rules *lifecycle.Rules, paths ...string) (id string, found bool) {
	if rules == nil {
		return "", false
	}
	for _, rule := range rules.Rules {
		e := rule.Expiration
		expires := e != nil && (e.Days > 0 || e.Date != "")
		prefix, tagged := selection(rule)
		if rule.Status != "Enabled" || !expires || tagged {
			continue
		}
		for _, path := range paths {
			selectsPart := strings.HasSuffix(path, "/") && strings.HasPrefix(prefix, path)
			if selectsPart || strings.HasPrefix(path, prefix) {
				return rule.ID, true
			}
		}
	}
	return "", false
}

// selection returns the prefix of a rule, and whether the rule also requires tags.
func selection(rule lifecycle.Rule) (prefix string, tagged bool) {
	if rule.Prefix != nil {
		prefix = *rule.Prefix
	}
	for f := rule.Filter; f != nil; f = f.And {
		if f.Prefix != nil {
			prefix = *f.Prefix
		}
		tagged = tagged || len(f.Tags) > 0
	}
	return prefix, tagged
}
