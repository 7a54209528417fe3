package policy

import (
	"encoding/hex"
	"regexp"
	"strings"

	"minikv/internal/lazyregexp"
	"minikv/internal/lettercase"
)

// ldapTest compiles a comparison with a login or DN that ignores what directories ignore. A Deny
// would otherwise have no effect if it spelled a DN differently than the directory does.
func ldapTest(op operator, want string, variables bool) valueTest {
	test, ok := op.compile(foldDN(want), variables)
	return func(r *Request, have string) bool { return ok && test(r, foldDN(have)) }
}

// equalFoldLDAP replaces strings.EqualFold for logins and DNs, because that also equates letters
// that only look alike. Sigma is the one letter with two regular forms in lower case.
func equalFoldLDAP(a, b string) bool {
	fold := func(name string) string { return strings.ReplaceAll(lettercase.Fold(name), "ς", "σ") }
	return fold(a) == fold(b)
}

var (
	dnSeparator = lazyregexp.New(` *([,=+]) *`)
	dnEscape    = regexp.MustCompile(`\\([0-9A-Fa-f]{2}|.)`)
)

// foldDN gives a DN, which may contain wildcards, one letter case and one form of escapes, and
// removes the spaces around its separators.
func foldDN(dn string) string {
	if strings.Contains(dn, `\`) {
		dn = dnEscape.ReplaceAllStringFunc(dn, func(escape string) string {
			char, err := hex.DecodeString(escape[1:])
			if err != nil {
				char = []byte(escape[1:])
			}
			if strings.ContainsAny(string(char), `,=+\*?$ `) {
				return `\` + hex.EncodeToString(char)
			}
			return string(char)
		})
	}
	if strings.Contains(dn, " ") {
		dn = dnSeparator.ReplaceAllString(dn, "$1")
	}
	return lettercase.Fold(strings.ReplaceAll(dn, `\20`, " ")) // an escaped space is part of its value
}
