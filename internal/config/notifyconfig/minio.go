package notifyconfig

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// MinIOPrefix is the prefix of MinIO's environment variables for targets, whose names have the form
// MINIO_NOTIFY_TYPE_KEY[_ID].
const MinIOPrefix = "MINIO_NOTIFY_"

// DefaultID is the name of the target whose variables have no ID.
const DefaultID = "_"

// Values of minioKeys that are not the name of a field.
const (
	special  = "+" // the key is handled by minioTarget.build
	noEffect = "-" // prefix of the reason why a key is ignored
)

const (
	noQueue     = noEffect + "unsent events wait in the metadata, so there is no queue directory to configure"
	noBatches   = noEffect + "Kafka batches are sized automatically"
	noStreaming = noEffect + "NATS Streaming is not supported"
)

// commonKeys are the keys that MinIO's variables have for all target types.
var commonKeys = map[string]string{"ENABLE": special, "COMMENT": special, "QUEUE_DIR": noQueue, "QUEUE_LIMIT": noQueue}

// minioKeys maps, for each target type, the keys of MinIO's variables to the names of the fields in
// notify.targets.
var minioKeys = map[string]map[string]string{
	Webhook: {"ENDPOINT": "url", "AUTH_TOKEN": "token", "CLIENT_CERT": "cert_file", "CLIENT_KEY": "key_file"},
	NATS: {
		"ADDRESS": "servers", "SUBJECT": "subject", "USERNAME": "username", "PASSWORD": "password", "TOKEN": "token",
		"USER_CREDENTIALS": "credentials_file", "NKEY_SEED": "nkey_seed_file", "JETSTREAM": "jetstream", "PING_INTERVAL": "ping_interval",
		"TLS": "tls", "TLS_SKIP_VERIFY": "tls_skip_verify", "TLS_HANDSHAKE_FIRST": "tls_handshake_first",
		"CERT_AUTHORITY": "ca_file", "CLIENT_CERT": "cert_file", "CLIENT_KEY": "key_file",
		"STREAMING": special, "STREAMING_ASYNC": noStreaming, "STREAMING_CLUSTER_ID": noStreaming, "STREAMING_MAX_PUB_ACKS_IN_FLIGHT": noStreaming,
	},
	Kafka: {
		"BROKERS": "servers", "TOPIC": "topic", "VERSION": "version",
		"SASL": special, "SASL_MECHANISM": special, "SASL_USERNAME": "username", "SASL_PASSWORD": "password",
		"TLS": "tls", "TLS_SKIP_VERIFY": "tls_skip_verify", "CLIENT_TLS_CERT": "cert_file", "CLIENT_TLS_KEY": "key_file",
		"TLS_CLIENT_AUTH":            noEffect + "the client certificate is sent whenever the broker asks for it",
		"PRODUCER_COMPRESSION_CODEC": "compression", "PRODUCER_COMPRESSION_LEVEL": "compression_level",
		"BATCH_SIZE": noBatches, "BATCH_COMMIT_TIMEOUT": noBatches,
	},
	AMQP: {
		"URL": "url", "EXCHANGE": "exchange", "EXCHANGE_TYPE": "exchange_type", "ROUTING_KEY": "routing_key",
		"DURABLE": "durable", "AUTO_DELETED": "auto_delete", "INTERNAL": "internal", "MANDATORY": special, "DELIVERY_MODE": special,
		"NO_WAIT":             noEffect + "the broker's answer to the declaration of the exchange is always awaited",
		"PUBLISHING_CONFIRMS": special, "PUBLISHER_CONFIRMS": special,
	},
}

// minioTarget holds the MINIO_NOTIFY_* variables of one target.
type minioTarget struct {
	kind, id string
	values   map[string]string // keyed by the KEY part of the variable's name
}

// MinIOVariable returns the name of the environment variable that sets a key of a target.
func MinIOVariable(targetType, key, id string) string {
	name := MinIOPrefix + strings.ToUpper(targetType+"_"+key)
	if id == DefaultID {
		return name
	}
	return name + "_" + id
}

// IsMinIOType reports whether MinIO's variables can define targets of a type.
func IsMinIOType(targetType string) bool { return minioKeys[targetType] != nil }

func (m *minioTarget) variable(key string) string { return MinIOVariable(m.kind, key, m.id) }

// FromMinIO returns the targets that the MINIO_NOTIFY_* variables in environ define. Each element
// of environ has the form NAME=value. As in MinIO, a target with an invalid variable is left out,
// and does not prevent the start. The warnings name every variable that has no effect.
func FromMinIO(environ []string) (targets []Target, warnings []string) {
	vars := map[string]string{}
	for _, line := range environ {
		if name, value, _ := strings.Cut(line, "="); strings.HasPrefix(name, "MINIO_") && value != "" {
			vars[name] = value
		}
	}
	ignored := map[string][]string{} // variable names, keyed by the reason why they are ignored
	found := map[string]*minioTarget{}
	for _, name := range slices.Sorted(maps.Keys(vars)) {
		if !strings.HasPrefix(name, MinIOPrefix) {
			continue
		}
		kind, key, id, why := splitVariable(name, vars)
		if why != "" {
			ignored[why] = append(ignored[why], name)
			continue
		}
		if found[id+":"+kind] == nil {
			found[id+":"+kind] = &minioTarget{kind: kind, id: id, values: map[string]string{}}
		}
		found[id+":"+kind].values[key] = vars[name]
	}
	for _, id := range slices.Sorted(maps.Keys(found)) {
		m := found[id]
		ignore := func(key, why string) { ignored[why] = append(ignored[why], m.variable(key)) }
		if on, valid := parseBool(m.values["ENABLE"]); !on {
			for _, key := range slices.Sorted(maps.Keys(m.values)) {
				if key != "ENABLE" || !valid {
					ignore(key, m.variable("ENABLE")+" is not on")
				}
			}
			continue
		}
		t, err := m.build(Target{Name: m.id, Type: m.kind, Format: FormatMinIO, FromMinIO: true}, ignore)
		if err != nil {
			reasons := strings.ReplaceAll(err.Error(), "\n", "; ")
			warnings = append(warnings, fmt.Sprintf("the notification target %s is not available: %s", id, reasons))
			continue
		}
		dir := filepath.Join(vars["MINIO_CERTS_DIR"], "CAs")
		if t.CAFile == "" && vars["MINIO_CERTS_DIR"] != "" {
			if _, err := os.Stat(dir); err == nil {
				t.CAFile = dir
			}
		}
		targets = append(targets, t)
	}
	for _, why := range slices.Sorted(maps.Keys(ignored)) {
		warnings = append(warnings, fmt.Sprintf("ignoring %s: %s", strings.Join(ignored[why], ", "), why))
	}
	return targets, warnings
}

// splitVariable splits a variable's name into target type, key and ID, or returns the reason why
// the variable has no effect. Both keys and IDs can contain underscores, so it prefers the longest
// key for which the remaining ID has an ENABLE variable.
func splitVariable(name string, vars map[string]string) (kind, key, id, why string) {
	upper, rest, _ := strings.Cut(strings.TrimPrefix(name, MinIOPrefix), "_")
	if kind = strings.ToLower(upper); !IsMinIOType(kind) || upper != strings.ToUpper(kind) {
		return "", "", "", "minikv has no such type of notification target; these variables can define webhook, NATS, Kafka and AMQP targets"
	}
	best := 0
	for _, k := range slices.Concat(slices.Collect(maps.Keys(commonKeys)), slices.Collect(maps.Keys(minioKeys[kind]))) {
		candidate, ok := strings.CutPrefix(rest, k+"_")
		if rest == k {
			candidate, ok = DefaultID, true
		}
		rank := len(k)
		if vars[MinIOVariable(kind, "ENABLE", candidate)] != "" {
			rank += len(name)
		}
		if ok && rank > best {
			best = rank
			key, id = k, candidate
		}
	}
	switch {
	case key == "":
		why = "unknown variable of a notification target"
	case !ValidName(id):
		why = "the ID of a notification target must have " + allowedName
	}
	return kind, key, id, why
}

// build returns t with the values of the variables. It calls ignore for keys that have no effect.
func (m *minioTarget) build(t Target, ignore func(key, why string)) (Target, error) {
	var all []error
	fail := func(key string, err error) { all = append(all, fmt.Errorf("%s: %w", m.variable(key), err)) }
	on := func(key string) bool {
		value, ok := parseBool(cmp.Or(m.values[key], "off"))
		if !ok {
			fail(key, fmt.Errorf("%q is not allowed; allowed: on or off", m.values[key]))
		}
		return value
	}
	// Most keys correspond to one field of a target.
	for _, key := range slices.Sorted(maps.Keys(m.values)) {
		field := cmp.Or(commonKeys[key], minioKeys[m.kind][key])
		if why, ok := strings.CutPrefix(field, noEffect); ok {
			ignore(key, why)
		} else if field != special {
			if err := t.set(field, m.values[key]); err != nil {
				fail(key, err)
			}
		}
	}
	// The special keys depend on each other, or have other values than the fields that they set.
	switch m.kind {
	case NATS:
		if on("STREAMING") {
			fail("STREAMING", fmt.Errorf("NATS Streaming is not supported; use %s=on", m.variable("JETSTREAM")))
		}
	case Kafka:
		mechanism := strings.ToLower(cmp.Or(m.values["SASL_MECHANISM"], "plain"))
		mechanism = cmp.Or(map[string]string{"sha256": "scram-sha-256", "sha512": "scram-sha-512"}[mechanism], mechanism)
		if !on("SASL") {
			t.Username, t.Password = "", ""
			for _, key := range []string{"SASL_MECHANISM", "SASL_USERNAME", "SASL_PASSWORD"} {
				if m.values[key] != "" {
					ignore(key, m.variable("SASL")+" is not on")
				}
			}
		} else if t.set("sasl", mechanism) != nil {
			fail("SASL_MECHANISM", fmt.Errorf("%q is not allowed; allowed: plain, sha256 or sha512", mechanism))
		}
	case AMQP:
		t.DropUnroutable = m.values["MANDATORY"] != "" && !on("MANDATORY")
		mode := cmp.Or(m.values["DELIVERY_MODE"], "2")
		t.Transient = mode != "2"
		if !slices.Contains([]string{"0", "1", "2"}, mode) {
			fail("DELIVERY_MODE", fmt.Errorf("%q is not allowed; allowed: 1 (transient) or 2 (persistent)", mode))
		}
		for _, key := range []string{"PUBLISHER_CONFIRMS", "PUBLISHING_CONFIRMS"} {
			if m.values[key] != "" && !on(key) {
				ignore(key, "publisher confirms are always on")
			}
		}
	}
	if len(all) > 0 {
		return t, errors.Join(all...)
	}
	// An error names the variable that the user has set, and not its field.
	return t, t.check(func(field string) string {
		for key, f := range minioKeys[m.kind] {
			if f == field {
				return m.variable(key)
			}
		}
		return m.variable(field)
	})
}
