// Package wildcard matches the patterns of the built-in mc, of bucket policies and of MinIO's
// notification filters.
package wildcard

import "unicode/utf8"

// Match matches a name against a pattern in which * stands for any text and ? for one byte, as
// in MinIO's mc. Both also match a slash. No other character is special.
func Match(pattern, name string) bool {
	return match(pattern, name, func(string) int { return 1 })
}

// MatchRunes is like Match, but ? stands for one character.
func MatchRunes(pattern, name string) bool {
	return match(pattern, name, func(s string) int {
		_, size := utf8.DecodeRuneInString(s)
		return size
	})
}

// match calls unit for the length of what a ? takes from the start of a text.
func match(p, n string, unit func(string) int) bool {
	i, j := 0, 0 // positions in p and n
	// After a mismatch, the last star takes one more unit of n, and matching resumes behind it.
	star, resume := -1, 0
	for j < len(n) {
		switch {
		case i < len(p) && p[i] == '*':
			if i == len(p)-1 {
				return true
			}
			star, resume = i, j
			i++
		case i < len(p) && p[i] == '?':
			i, j = i+1, j+unit(n[j:])
		case i < len(p) && p[i] == n[j]:
			i, j = i+1, j+1
		case star >= 0:
			resume += unit(n[resume:])
			i, j = star+1, resume
		default:
			return false
		}
	}
	for i < len(p) && p[i] == '*' {
		i++
	}
	return i == len(p)
}
