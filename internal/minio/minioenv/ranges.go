package minioenv

import (
	"regexp"
	"strconv"
	"strings"
)

// rangePattern matches MinIO's notation for a range of names: {1...4}, {01...12} and {a...f}. It
// also matches the shell's form with two periods.
var rangePattern = regexp.MustCompile(`\{([0-9]+|[a-z])\.{2,3}([0-9]+|[a-z])\}`)

const rangeMax = 1000

// Expand returns all names that the ranges in s stand for. An invalid range is left as it is.
func Expand(s string) []string {
	at := rangePattern.FindStringSubmatchIndex(s)
	if at == nil {
		return []string{s}
	}
	from, to := s[at[2]:at[3]], s[at[4]:at[5]]
	name := func(i int) string { return string(rune(i)) }
	first, last := int(from[0]), int(to[0])
	if n, err := strconv.Atoi(from); err == nil {
		width := 0
		if from[0] == '0' {
			width = len(from)
		}
		first = n
		last, _ = strconv.Atoi(to) // A letter gives 0, which makes the range empty.
		name = func(i int) string {
			digits := strconv.Itoa(i)
			return strings.Repeat("0", max(0, width-len(digits))) + digits
		}
	}
	var all []string
	for i := first; i <= last && i-first < rangeMax; i++ {
		all = append(all, Expand(s[:at[0]]+name(i)+s[at[1]:])...)
	}
	if all == nil {
		return []string{s}
	}
	return all
}
