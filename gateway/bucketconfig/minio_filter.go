package bucketconfig

import (
	"strings"

	"minikv/gateway/s3"
	"minikv/internal/object"
	"minikv/internal/wildcard"
)

// MinIOFilter selects keys for a notification rule with a MinIO ARN, or for a notification
// listener. In Prefix and Suffix, * matches any text and ? matches one character.
type MinIOFilter struct{ Prefix, Suffix string }

// Check returns an error if the prefix or suffix is too long or has more than one *, as MinIO does.
func (f MinIOFilter) Check() error {
	for _, value := range []string{f.Prefix, f.Suffix} {
		switch {
		case len(value) > object.KeyBytesMax:
			return s3.Errorf(s3.CodeInvalidArgument, "A prefix or suffix has %d bytes; at most %d are allowed.", len(value), object.KeyBytesMax)
		case strings.Count(value, "*") > 1:
			return s3.InvalidArgument("FilterRule.Value", value, "A prefix or suffix can not have more than one wildcard.")
		}
	}
	return nil
}

// Start returns the literal prefix that all matching keys have.
func (f MinIOFilter) Start() string {
	if i := strings.IndexAny(f.Prefix, "*?"); i >= 0 {
		return f.Prefix[:i]
	}
	return f.Prefix
}

// Matches reports whether a key has the prefix and the suffix, which may overlap in it.
func (f MinIOFilter) Matches(key string) bool {
	return wildcard.MatchRunes(f.Prefix+"*", key) && wildcard.MatchRunes("*"+f.Suffix, key)
}
