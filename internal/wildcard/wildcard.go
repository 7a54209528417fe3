// Package wildcard matches the patterns of the built-in mc and of bucket policies.
package wildcard

// Match matches a name against a pattern in which * stands for any text and ? for one byte, as
// in MinIO's mc. Both also match a slash. No other character is special.
func Match(p, n string) bool {
	i, j := 0, 0 // positions in p and n
	// After a mismatch, the last star takes one more byte of n, and matching resumes behind it.
	star, resume := -1, 0
	for j < len(n) {
		switch {
		case i < len(p) && p[i] == '*':
			star, resume = i, j
			i++
		case i < len(p) && (p[i] == '?' || p[i] == n[j]):
			i, j = i+1, j+1
		case star >= 0:
			resume++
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
