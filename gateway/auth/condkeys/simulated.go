package condkeys

import (
	"slices"
	"strings"
	"time"

	"minikv/gateway/auth/iam"
)

// Simulation supplies the condition keys of a simulated request. A key has the values that were
// passed to Give. Any other key has a value only if it follows from the time, the caller or the
// owner of the resource.
type Simulation struct {
	Who   *iam.Account
	Owner string // the account ID of the resource's owner, or "" if unknown
	// Missing lists the keys that were passed to Miss, each once.
	Missing []string

	given map[string][]string // by key in lower case
}

// Give adds values for a condition key.
func (s *Simulation) Give(key string, values ...string) {
	if s.given == nil {
		s.given = map[string][]string{}
	}
	key = strings.ToLower(key)
	s.given[key] = append(s.given[key], values...)
}

// Value returns the values of a condition key. Use it as iam.Request.Facts.
func (s *Simulation) Value(key string) []string {
	if values, given := s.given[strings.ToLower(key)]; given {
		return values
	}
	switch key {
	case "aws:resourceaccount", "s3:resourceaccount":
		return singleValue(s.Owner)
	case "aws:currenttime", "aws:epochtime", "aws:viaawsservice":
	default:
		if !DescribesCaller(key) {
			return nil
		}
	}
	return (&Request{Who: s.Who, At: time.Now()}).Value(key)
}

// Miss records that a policy used a condition key without a value. Use it as iam.Request.Missing.
func (s *Simulation) Miss(key string) {
	if !slices.ContainsFunc(s.Missing, func(k string) bool { return strings.EqualFold(k, key) }) {
		s.Missing = append(s.Missing, key)
	}
}
