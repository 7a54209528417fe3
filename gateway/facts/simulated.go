package facts

import (
	"slices"
	"strings"
	"time"

	"minikv/gateway/iam"
)

// Simulation is a request that nobody has sent. Its condition keys have the values that were given.
// Others have a value only if it follows from the time, the caller or the owner of the resource.
type Simulation struct {
	Who   *iam.Account
	Owner string // account id of the resource's owner; "": unknown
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

// Value is for iam.Request.Facts.
func (s *Simulation) Value(key string) []string {
	if values, given := s.given[strings.ToLower(key)]; given {
		return values
	}
	switch key {
	case "aws:resourceaccount", "s3:resourceaccount":
		return singleValue(s.Owner)
	case "aws:currenttime", "aws:epochtime", "aws:userid", "aws:username", "aws:viaawsservice":
	default:
		if !strings.HasPrefix(key, "aws:principal") {
			return nil
		}
	}
	return (&Request{Who: s.Who, At: time.Now()}).Value(key)
}

// Miss is for iam.Request.Missing.
func (s *Simulation) Miss(key string) {
	if !slices.ContainsFunc(s.Missing, func(k string) bool { return strings.EqualFold(k, key) }) {
		s.Missing = append(s.Missing, key)
	}
}
