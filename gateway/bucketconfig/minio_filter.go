package bucketconfig

import (
	"strings"
	"unicode/utf8"

	"minikv/gateway/s3"
	"minikv/internal/object"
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
	return matchWildcards(f.Prefix+"*", key) && matchWildcards("*"+f.Suffix, key)
}

// matchWildcards reports whether the whole text matches a pattern with * and ?. After a mismatch it
// lets the last * consume one more character. That is enough, since an earlier * gains nothing by
// consuming more.
func matchWildcards(pattern, text string) bool {
	var afterStar, resume string
	for starred := false; text != ""; {
		_, size := utf8.DecodeRuneInString(text)
		switch {
		case strings.HasPrefix(pattern, "*"):
			starred = true
			pattern = pattern[1:]
			afterStar, resume = pattern, text
			if pattern == "" {
				return true
			}
		case strings.HasPrefix(pattern, "?"):
			pattern, text = pattern[1:], text[size:]
		case strings.HasPrefix(pattern, text[:size]):
			pattern, text = pattern[size:], text[size:]
		case starred:
			_, size = utf8.DecodeRuneInString(resume)
			resume = resume[size:]
			pattern, text = afterStar, resume
		default:
			return false
		}
	}
	return strings.Trim(pattern, "*") == ""
}
