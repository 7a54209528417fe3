package config

import (
	"fmt"
	"strings"
)

// Hidden replaces a secret in Effective.Value.
const Hidden = "(hidden)"

// Effective is a setting with the value that is in effect, and the source of that value.
type Effective struct {
	Setting
	Value  string // without secrets
	Source string // default, file, environment or flag
}

// Effective returns all settings in the order of Settings, followed by users.
func (c *Config) Effective() []Effective {
	var all []Effective
	for _, s := range Settings() {
		e := Effective{Setting: s, Value: withoutSecrets(s, c.texts[s.Key]), Source: "default"}
		for _, source := range []string{"file", "environment", "flag"} {
			if _, name, _ := strings.Cut(c.sources[s.Key], " "); strings.HasPrefix(name, source) {
				e.Source = source
			}
		}
		all = append(all, e)
	}
	users := Effective{Source: "default", Setting: Setting{
		Key: usersKey, Group: groupAccess, Secret: true, Usage: "further accounts; only in the configuration file",
	}}
	if len(c.Users) > 0 {
		users.Value, users.Source = fmt.Sprintf("%d %s", len(c.Users), Hidden), "file"
	}
	return append(all, users)
}

func withoutSecrets(s Setting, value string) string {
	switch {
	case value == "":
	case s.Secret, s.Key == "setup" && strings.ContainsAny(value, ":{\n"): // the YAML itself can hold secret keys
		return Hidden
	case strings.Contains(value, "://"):
		return withoutURLSecrets(value)
	}
	return value
}

// withoutURLSecrets hides the user information and the query. It does not parse the URL, so that it
// also works for lists and errs on the side of hiding.
func withoutURLSecrets(value string) string {
	scheme, rest, _ := strings.Cut(value, "://")
	at, query := strings.LastIndexByte(rest, '@'), strings.IndexAny(rest, "?#")
	if query >= 0 && query < at {
		return scheme + "://" + Hidden
	}
	if query >= 0 {
		rest = rest[:query] + "?" + Hidden
	}
	if at >= 0 {
		rest = Hidden + rest[at:]
	}
	return scheme + "://" + rest
}

// IsSet reports whether a flag, the environment or the file gives a setting its value.
func (c *Config) IsSet(key string) bool { return c.sources[key] != defaultsName }
