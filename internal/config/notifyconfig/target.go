// Package notifyconfig defines the targets of bucket notifications. [FromList] reads each [Target]
// from the setting notify.targets, and [FromMinIO] from MinIO's environment variables. No error or
// warning contains a secret.
//
// Begin reading at the table fields in target.go, which lists the keys of a target.
package notifyconfig

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"minikv/internal/lazyregexp"
	"minikv/internal/units"
)

// The types of targets.
const (
	Webhook = "webhook"
	SQS     = "sqs"
	NATS    = "nats"
	Kafka   = "kafka"
	AMQP    = "amqp"
)

// Types lists all target types.
var Types = []string{Webhook, SQS, NATS, Kafka, AMQP}

// The formats of messages.
const (
	FormatAWS   = "aws"
	FormatMinIO = "minio"
)

// AnyAccount in Target.Accounts lets all accounts use a target.
const AnyAccount = "*"

// Target is a server that receives events. Name and Type together identify it.
type Target struct {
	Name, Type string
	Format     string
	Accounts   []string // IDs of the accounts that may use the target, in addition to root's
	// FromMinIO is true if MinIO's variables define the target. Such a target may have a private
	// network address.
	FromMinIO bool

	URL     string   // for a webhook, an SQS queue or an AMQP broker
	Servers []string // for NATS and Kafka

	Token              string
	Username, Password string

	AccessKey, SecretKey, SessionToken, Region string // SQS

	Subject                       string // NATS
	JetStream                     bool
	CredentialsFile, NKeySeedFile string
	PingInterval                  time.Duration

	Topic, SASL, Compression, Version string // Kafka
	CompressionLevel                  int

	Exchange, RoutingKey string // AMQP
	// ExchangeType, if set, makes the sender declare the exchange, with the properties Durable,
	// AutoDelete and Internal.
	ExchangeType                  string
	Durable, AutoDelete, Internal bool
	Transient                     bool // if true, messages are not persistent
	DropUnroutable                bool // if true, a message that reaches no queue counts as delivered

	TLS, TLSHandshakeFirst, SkipVerify bool
	CAFile, CertFile, KeyFile          string
}

// ID returns NAME:TYPE, which is also the end of the target's MinIO ARN.
func (t *Target) ID() string { return t.Name + ":" + t.Type }

// Address returns the target's address without the parts that may be secret: the user information,
// the query, and the path of a webhook.
func (t *Target) Address() string {
	if t.URL != "" {
		return publicURL(t.URL, t.Type != Webhook)
	}
	all := slices.Clone(t.Servers)
	for i, s := range all {
		if t.Type == NATS {
			all[i] = publicURL(withScheme(s, NATS), false)
		}
	}
	return strings.Join(all, ",")
}

func publicURL(s string, withPath bool) string {
	u, err := url.Parse(s)
	if err != nil {
		return ""
	}
	if withPath {
		return u.Scheme + "://" + u.Host + u.EscapedPath()
	}
	return u.Scheme + "://" + u.Host
}

// Secrets returns the strings that must not appear in a message about the target, longest first.
func (t *Target) Secrets() []string {
	_, credential, _ := strings.Cut(t.Token, " ")
	all := []string{t.Token, credential, t.Password, t.SecretKey, t.SessionToken}
	for _, s := range append([]string{t.URL}, t.Servers...) {
		u, err := url.Parse(withScheme(s, t.Type))
		if err != nil {
			continue
		}
		if password, ok := u.User.Password(); ok {
			all = append(all, u.User.String(), password)
		} else {
			all = append(all, u.User.Username()) // a user name without a password is a token
		}
		if t.Type == Webhook {
			all = append(all, u.RawQuery, u.EscapedPath())
		}
	}
	all = slices.DeleteFunc(all, func(s string) bool { return s == "" })
	slices.SortFunc(all, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	return all
}

func withScheme(address, scheme string) string {
	if strings.Contains(address, "://") {
		return address
	}
	return scheme + "://" + address
}

// ValidName reports whether name is a valid name for a target.
func ValidName(name string) bool { return namePattern.MatchString(name) }

var (
	namePattern    = lazyregexp.New(`^[A-Za-z0-9_.-]{1,80}$`)
	topicPattern   = lazyregexp.New(`^[A-Za-z0-9_.-]{1,249}$`)
	subjectPattern = lazyregexp.New(`^[^\s.*>]+(\.[^\s.*>]+)*$`)
	versionPattern = lazyregexp.New(`^[0-9]{1,2}(\.[0-9]{1,2}){1,3}$`)
	regionPattern  = lazyregexp.New(`^[a-z0-9-]{1,63}$`)
	accountPattern = lazyregexp.New(`^([0-9]{12}|\*)$`)
)

// field describes a key of a target in notify.targets.
type field struct {
	name        string
	targetTypes string // target types with this key, separated by spaces; empty for all
	// allowed describes the valid values, for error messages.
	allowed string
	// secret is true if error messages must not show the value.
	secret bool
	set    func(t *Target, value string) bool
}

const (
	allowedBool  = "true or false"
	allowedToken = "printable ASCII characters"
	allowedName  = "1 to 80 letters, digits, periods, hyphens and underscores"
	allowedShort = "at most 255 bytes"
	allowedPath  = "the path of a file, not its contents"
)

var fields = []field{
	{"name", "", allowedName, false, textField(func(t *Target) *string { return &t.Name }, ValidName)},
	{"format", "", "aws or minio", false, enumField(func(t *Target) *string { return &t.Format }, FormatAWS, FormatMinIO)},
	{"accounts", "", `account IDs of 12 digits, or "*"`, false,
		listField(func(t *Target) *[]string { return &t.Accounts }, accountPattern.MatchString)},

	{"url", "webhook", "an http or https URL", true, textField(func(t *Target) *string { return &t.URL }, isURL("http", "https"))},
	{"url", "sqs", "the http or https URL of the queue, without user information or a query", true,
		textField(func(t *Target) *string { return &t.URL }, isQueueURL)},
	{"url", "amqp", "amqp://USER:PASSWORD@HOST:PORT/VHOST, or the same with amqps", true,
		textField(func(t *Target) *string { return &t.URL }, isURL("amqp", "amqps"))},
	{"servers", "nats", "HOST:PORT, or URLs that start with nats://, tls://, ws:// or wss://", true,
		listField(func(t *Target) *[]string { return &t.Servers }, isNATSServer)},
	{"servers", "kafka", "HOST:PORT", true, listField(func(t *Target) *[]string { return &t.Servers }, isHostPort)},

	{"token", "webhook nats", allowedToken, true, textField(func(t *Target) *string { return &t.Token }, isToken)},
	{"username", "nats kafka", "", false, textField(func(t *Target) *string { return &t.Username }, nil)},
	{"password", "nats kafka", "", true, textField(func(t *Target) *string { return &t.Password }, nil)},

	{"access_key", "sqs", allowedToken, true, textField(func(t *Target) *string { return &t.AccessKey }, isToken)},
	{"secret_key", "sqs", "", true, textField(func(t *Target) *string { return &t.SecretKey }, nil)},
	{"session_token", "sqs", allowedToken, true, textField(func(t *Target) *string { return &t.SessionToken }, isToken)},
	{"region", "sqs", "lower-case letters, digits and hyphens", false,
		textField(func(t *Target) *string { return &t.Region }, regionPattern.MatchString)},

	{"subject", "nats", "a NATS subject without spaces and wildcards", false,
		textField(func(t *Target) *string { return &t.Subject }, subjectPattern.MatchString)},
	{"jetstream", "nats", allowedBool, false, boolField(func(t *Target) *bool { return &t.JetStream })},
	{"credentials_file", "nats", allowedPath, true, textField(func(t *Target) *string { return &t.CredentialsFile }, isPath)},
	{"nkey_seed_file", "nats", "", true, textField(func(t *Target) *string { return &t.NKeySeedFile }, nil)},
	{"ping_interval", "nats", "a duration such as 30s, or a number of seconds", false, setPingInterval},
	{"tls_handshake_first", "nats", allowedBool, false, boolField(func(t *Target) *bool { return &t.TLSHandshakeFirst })},

	{"topic", "kafka", "1 to 249 letters, digits, periods, hyphens and underscores", false,
		textField(func(t *Target) *string { return &t.Topic }, topicPattern.MatchString)},
	{"sasl", "kafka", "plain, scram-sha-256 or scram-sha-512", false,
		enumField(func(t *Target) *string { return &t.SASL }, "plain", "scram-sha-256", "scram-sha-512")},
	{"compression", "kafka", "none, gzip, snappy, lz4 or zstd", false,
		enumField(func(t *Target) *string { return &t.Compression }, "none", "gzip", "snappy", "lz4", "zstd")},
	{"compression_level", "kafka", "a number", false, setCompressionLevel},
	{"version", "kafka", "a Kafka version such as 2.8.0", false,
		textField(func(t *Target) *string { return &t.Version }, versionPattern.MatchString)},

	{"exchange", "amqp", allowedShort, false, textField(func(t *Target) *string { return &t.Exchange }, isShort)},
	{"routing_key", "amqp", allowedShort, false, textField(func(t *Target) *string { return &t.RoutingKey }, isShort)},
	{"exchange_type", "amqp", allowedShort, false, textField(func(t *Target) *string { return &t.ExchangeType }, isShort)},
	{"durable", "amqp", allowedBool, false, boolField(func(t *Target) *bool { return &t.Durable })},
	{"auto_delete", "amqp", allowedBool, false, boolField(func(t *Target) *bool { return &t.AutoDelete })},
	{"internal", "amqp", allowedBool, false, boolField(func(t *Target) *bool { return &t.Internal })},
	{"transient", "amqp", allowedBool, false, boolField(func(t *Target) *bool { return &t.Transient })},
	{"drop_unroutable", "amqp", allowedBool, false, boolField(func(t *Target) *bool { return &t.DropUnroutable })},

	{"tls", "nats kafka", allowedBool, false, boolField(func(t *Target) *bool { return &t.TLS })},
	{"tls_skip_verify", "", allowedBool, false, boolField(func(t *Target) *bool { return &t.SkipVerify })},
	{"ca_file", "", allowedPath, true, textField(func(t *Target) *string { return &t.CAFile }, isPath)},
	{"cert_file", "", allowedPath, true, textField(func(t *Target) *string { return &t.CertFile }, isPath)},
	{"key_file", "", allowedPath, true, textField(func(t *Target) *string { return &t.KeyFile }, isPath)},
}

func (f *field) belongsTo(targetType string) bool {
	return f.targetTypes == "" || slices.Contains(strings.Fields(f.targetTypes), targetType)
}

// set parses value and assigns it to the named field. The error does not name the field, because
// MinIO's variables use other names.
func (t *Target) set(name, value string) error {
	var known []string
	for _, f := range fields {
		switch {
		case !f.belongsTo(t.Type):
		case f.name != name:
			known = append(known, f.name)
		case f.set(t, value):
			return nil
		case f.secret:
			return fmt.Errorf("the value (not shown) is not allowed; allowed: %s", f.allowed)
		default:
			return fmt.Errorf("%q is not allowed; allowed: %s", value, f.allowed)
		}
	}
	return fmt.Errorf("unknown key for the type %s; allowed: type, %s", t.Type, strings.Join(known, ", "))
}

// check returns an error for each required field that is missing, including fields that other
// fields require. displayName returns the name under which the user knows a field.
func (t *Target) check(displayName func(field string) string) error {
	var all []error
	need := func(name string, has bool, why string) {
		if !has {
			all = append(all, fmt.Errorf("%s is missing%s", displayName(name), why))
		}
	}
	with := func(name string) string { return "; it is required with " + displayName(name) }
	switch t.Type {
	case NATS:
		need("servers", len(t.Servers) > 0, "")
		need("subject", t.Subject != "", "")
		need("username", t.Username != "" || t.Password == "", with("password"))
	case Kafka:
		need("servers", len(t.Servers) > 0, "")
		need("topic", t.Topic != "", "")
		need("sasl", t.SASL != "" || t.Username+t.Password == "", with("username"))
		need("username", t.Username != "" || t.SASL == "", with("sasl"))
		need("password", t.Password != "" || t.SASL == "", with("sasl"))
	case AMQP:
		need("url", t.URL != "", "")
		need("routing_key", t.RoutingKey+t.Exchange != "", "; it is required without "+displayName("exchange"))
		need("exchange", t.Exchange != "" || t.ExchangeType == "", with("exchange_type"))
	default:
		need("url", t.URL != "", "")
		need("secret_key", t.SecretKey != "" || t.AccessKey == "", with("access_key"))
		need("access_key", t.AccessKey != "" || t.SecretKey+t.SessionToken == "", with("secret_key"))
	}
	need("key_file", t.KeyFile != "" || t.CertFile == "", with("cert_file"))
	need("cert_file", t.CertFile != "" || t.KeyFile == "", with("key_file"))
	return errors.Join(all...)
}

func textField(at func(*Target) *string, valid func(string) bool) func(*Target, string) bool {
	return func(t *Target, s string) bool {
		*at(t) = s
		return valid == nil || valid(s)
	}
}

func enumField(at func(*Target) *string, allowed ...string) func(*Target, string) bool {
	return func(t *Target, s string) bool {
		*at(t) = strings.ToLower(s)
		return slices.Contains(allowed, *at(t))
	}
}

func listField(at func(*Target) *[]string, valid func(string) bool) func(*Target, string) bool {
	return func(t *Target, s string) bool {
		*at(t) = strings.Fields(strings.ReplaceAll(s, ",", " "))
		return !slices.ContainsFunc(*at(t), func(s string) bool { return !valid(s) })
	}
}

func boolField(at func(*Target) *bool) func(*Target, string) bool {
	return func(t *Target, s string) (ok bool) {
		*at(t), ok = parseBool(s)
		return ok
	}
}

func parseBool(s string) (value, ok bool) {
	value, err := units.ParseSwitch(s)
	return value, err == nil
}

func setPingInterval(t *Target, s string) bool {
	if _, err := strconv.Atoi(s); err == nil {
		s += "s"
	}
	d, err := time.ParseDuration(s)
	t.PingInterval = d
	return err == nil && d >= 0
}

func setCompressionLevel(t *Target, s string) bool {
	n, err := strconv.Atoi(s)
	t.CompressionLevel = n
	return err == nil
}

func isURL(schemes ...string) func(string) bool {
	return func(s string) bool {
		u, err := url.Parse(s)
		if err != nil || !slices.Contains(schemes, u.Scheme) || u.Hostname() == "" || u.Fragment != "" {
			return false
		}
		// A password with an unescaped / or ? would be parsed as part of the host, which is shown to
		// users. The @ that ends the password is then in the path or the query, so such URLs are refused
		// unless they use HTTP.
		return !strings.Contains(u.EscapedPath()+u.RawQuery, "@") || strings.HasPrefix(u.Scheme, "http")
	}
}

func isQueueURL(s string) bool { return isURL("http", "https")(s) && !strings.ContainsAny(s, "@?") }

func isNATSServer(s string) bool { return isURL("nats", "tls", "ws", "wss")(withScheme(s, "nats")) }

func isHostPort(s string) bool {
	host, port, err := net.SplitHostPort(s)
	_, badPort := strconv.ParseUint(port, 10, 16)
	return err == nil && badPort == nil && host != "" && !strings.ContainsAny(host, "/@")
}

func isToken(s string) bool {
	return len(s) <= 8<<10 && !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r > '~' })
}

// isPath reports whether s can be a path. It rejects the contents of a key file, which the error
// about the missing file would otherwise reveal.
func isPath(s string) bool { return !strings.Contains(s, "\n") && !strings.Contains(s, "-----BEGIN") }

func isShort(s string) bool { return len(s) <= 255 }
