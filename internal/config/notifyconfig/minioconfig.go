package notifyconfig

import (
	"cmp"
	"maps"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"minikv/internal/lazyregexp"
)

var (
	configTarget = lazyregexp.New(`^\s*notify_([a-z]{1,32})(?::([\w.-]{1,80}))?(?:\s|$)`)
	configKey    = regexp.MustCompile(`\s([a-z_]+)=`)
)

// MinIOCommand is the argument of `mc admin config set` for a target, such as
// "notify_webhook:ID endpoint=URL".
type MinIOCommand struct {
	Type, ID string
	// Variables holds the command's settings as environment variables, in the form NAME=value. It is
	// empty unless IsMinIOType(Type) is true.
	Variables []string

	values map[string]string // the command's settings, by upper-case key
}

// Keeps reports whether applying the command would leave t unchanged. As in MinIO, keys that the
// command omits keep their values.
func (c MinIOCommand) Keeps(t Target) bool {
	// These keys have no field of their own, and build would reset them to their defaults if they were
	// absent, so they are derived from t.
	values := map[string]string{}
	switch {
	case t.SASL != "":
		values["SASL"], values["SASL_MECHANISM"] = "on", t.SASL
	case t.Type == AMQP:
		values["MANDATORY"] = strconv.FormatBool(!t.DropUnroutable)
		if t.Transient {
			values["DELIVERY_MODE"] = "1"
		}
	}
	maps.Copy(values, c.values)
	changed, err := (&minioTarget{kind: c.Type, id: c.ID, values: values}).build(t, func(string, string) {})
	enabled, _ := parseBool(c.values["ENABLE"])
	return t.FromMinIO && enabled && err == nil && reflect.DeepEqual(changed, t)
}

// ParseMinIOCommand parses the argument of `mc admin config set`. It returns false if line does not
// configure a notification target.
func ParseMinIOCommand(line string) (MinIOCommand, bool) {
	m := configTarget.FindStringSubmatch(line)
	if m == nil {
		return MinIOCommand{}, false
	}
	c := MinIOCommand{Type: m[1], ID: cmp.Or(m[2], DefaultID)}
	if !IsMinIOType(c.Type) {
		return c, true
	}
	// A value may contain spaces, so it ends only where a known key begins.
	keys, values := []string{"ENABLE"}, map[string]string{"ENABLE": "on"}
	key, from := "", 0
	finish := func(end int) {
		if value := strings.Trim(strings.TrimSpace(line[from:end]), `"'`); key != "" && value != "" {
			if values[key] == "" {
				keys = append(keys, key)
			}
			values[key] = value
		}
	}
	for _, at := range configKey.FindAllStringSubmatchIndex(line, -1) {
		next := strings.ToUpper(line[at[2]:at[3]])
		if strings.HasPrefix(next, "COMPRESSION_") {
			next = "PRODUCER_" + next
		}
		if cmp.Or(commonKeys[next], minioKeys[c.Type][next]) != "" {
			finish(at[0])
			key, from = next, at[1]
		}
	}
	finish(len(line))
	c.values = values
	for _, key := range keys {
		if !strings.HasPrefix(cmp.Or(commonKeys[key], minioKeys[c.Type][key]), noEffect) && key != "COMMENT" {
			c.Variables = append(c.Variables, MinIOVariable(c.Type, key, c.ID)+"="+values[key])
		}
	}
	return c, true
}
