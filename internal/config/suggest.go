package config

import "strings"

// FlagHint says what to do instead of a flag that does not exist, "" for nothing better than help.
func FlagHint(name string) string {
	switch name { // what other servers call it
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

// DidYouMean names what was probably meant, else it lists all.
func DidYouMean(name string, all []string) string {
	if best := closestName(name, all); best != "" {
		return "did you mean " + best + "?"
	}
	return "allowed: " + strings.Join(all, ", ")
}

// closestName is a name with few other letters, or one that goes on in the given one, else "".
func closestName(name string, all []string) string {
	best, least := "", min(3, (len(name)+1)/2) // letters: a name of which half differs is another one
	for _, known := range all {
		d := editDistance(name, known)
		if strings.HasPrefix(name, known+"_") {
			d = 2
		}
		if d < least {
			best, least = known, d
		}
	}
	return best
}

// editDistance is Levenshtein's: how many letters have to be put in, left out or replaced.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		corner := row[0]
		row[0] = i + 1
		for j := range len(b) {
			replaced := corner
			if a[i] != b[j] {
				replaced++
			}
			corner = row[j+1]
			row[j+1] = min(replaced, row[j]+1, corner+1)
		}
	}
	return row[len(b)]
}
