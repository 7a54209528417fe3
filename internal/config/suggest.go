package config

import (
	"strings"

	"github.com/agnivade/levenshtein"
)

// FlagHint suggests a flag or a variable in place of an unknown flag. It returns "" if it has no
// suggestion.
func FlagHint(name string) string {
	switch name { // other servers' names for the listen address
	case "address", "listen", "port":
		name = "s3"
	}
	best := closestName(name, allowedKeys())
	s := findSetting(best)
	switch {
	case s == nil:
		return ""
	case s.secret:
		return best + " has no flag, since other users of the machine can read flags: set " + s.Env() +
			", or the key " + best + " in the file that --config names"
	}
	return "did you mean --" + best + "?"
}

// DidYouMean returns a hint for an unknown name: the most similar name in all or, if none is
// similar, the whole list.
func DidYouMean(name string, all []string) string {
	if best := closestName(name, all); best != "" {
		return "did you mean " + best + "?"
	}
	return "allowed: " + strings.Join(all, ", ")
}

// closestName returns the name in all that name most likely misspells, or "". A known name
// qualifies if its edit distance is small, or if name extends it after an underscore.
func closestName(name string, all []string) string {
	// The edit distance must be below 3, and below half of the name's length.
	best, least := "", min(3, (len(name)+1)/2)
	for _, known := range all {
		d := levenshtein.ComputeDistance(name, known)
		if strings.HasPrefix(name, known+"_") {
			d = 2
		}
		if d < least {
			best, least = known, d
		}
	}
	return best
}
