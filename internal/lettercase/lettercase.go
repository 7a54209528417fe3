// Package lettercase folds the letter case of logins and DNs. It is separate from package ldap so
// that policies, which must not depend on the network, compare names in the same way.
package lettercase

import (
	"strings"
	"unicode"
)

// Fold removes only differences of letter case. Unlike strings.ToLower, it keeps characters such as
// the Kelvin sign, whose lower case belongs to another letter. Stored names are derived from the
// result, so it must never change.
func Fold(name string) string {
	return strings.Map(func(r rune) rune {
		if lower := unicode.ToLower(r); unicode.ToUpper(lower) == r {
			return lower
		}
		return r
	}, name)
}
