package errs

import (
	"strings"
	"unicode"
)

// ShellWord quotes s, if necessary, for use in a suggested command that users paste into a shell.
func ShellWord(s string) string {
	if !strings.ContainsFunc(s, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("/._-+:,@", r)
	}) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
