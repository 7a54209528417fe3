package identity

import (
	"strings"
	"time"

	"minikv/internal/lazyregexp"
)

// These are the maximum lengths of names and paths, in characters.
const (
	nameMax     = 64
	longNameMax = 128 // for groups, policies and KMS keys
	pathMax     = 512
)

// Map is a list of key-value pairs. AppendXML names its elements "entry" instead of "member".
type Map []entry

var (
	nameForm = lazyregexp.New(`^[\w+=,.@-]+$`)
	pathForm = lazyregexp.New(`^/([\x21-\x7f]+/)?$`)
)

func checkName(field, s string, most int) error {
	switch {
	case s == "":
		return fail(ValidationError, "1 validation error detected: %s is missing.", field)
	case len(s) > most || !nameForm.MatchString(s):
		return fail(ValidationError, "The specified value for %s is invalid. It must contain only alphanumeric characters and/or the "+
			"following: +=,.@_- and have 1 to %d characters.", field, most)
	}
	return nil
}

// minioNameForm matches the names that MinIO's admin API can create in addition. It lacks the slash
// and the wildcards, with which the ARN of a name could stand for other identities, and the
// equals sign of a DN.
var minioNameForm = lazyregexp.New(`^[\w+,.@!#$%&'():;[\]^|~ -]+$`)

func isMinIOName(s string, most int) bool {
	for _, reserved := range []string{":", "arn:", LDAPPrefix, ldapNamePrefix} {
		if strings.HasPrefix(strings.ToLower(s), reserved) {
			return false
		}
	}
	return len(s) <= most && minioNameForm.MatchString(s) && s == strings.TrimSpace(s)
}

// checkNewName is like checkName, but accepts more names from MinIO's clients and exports.
func (d *Draft) checkNewName(field, s string, most int) error {
	if d.viaMinIO && isMinIOName(s, most) {
		return nil
	}
	return checkName(field, s, most)
}

// checkStoredName returns an error if no identity of the kind can have the name.
func checkStoredName(k kind, name string) error {
	if k != roles && isMinIOName(name, k.nameMax) {
		return nil
	}
	return checkName(k.noun+"Name", strings.TrimPrefix(name, ldapNamePrefix), k.nameMax)
}

func checkPath(s string) (string, error) {
	if s == "" {
		return "/", nil
	}
	if len(s) > pathMax || !pathForm.MatchString(s) {
		return "", fail(ValidationError, "The specified value for path is invalid. It must begin and end with / and contain only alphanumeric characters and/or / characters.")
	}
	return s, nil
}

// Time is a timestamp in milliseconds since the Unix epoch. It is encoded in RFC 3339 format, in
// whole seconds.
type Time int64

// String returns the time in RFC 3339 format, in UTC.
func (t Time) String() string { return time.UnixMilli(int64(t)).UTC().Format(time.RFC3339) }

// MarshalText implements encoding.TextMarshaler.
func (t Time) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (t *Time) UnmarshalText(text []byte) error {
	at, err := time.Parse(time.RFC3339, string(text))
	if err == nil {
		*t = Time(at.UnixMilli())
	}
	return err
}

func now() int64 { return time.Now().UnixMilli() }
