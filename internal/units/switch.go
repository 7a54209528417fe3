package units

import "strings"

// ParseSwitch parses a value that is on or off, in any letter case. It accepts everything that
// strconv.ParseBool does. The error is an *Error.
func ParseSwitch(text string) (bool, error) {
	switch strings.ToLower(text) {
	case "on", "true", "t", "yes", "1", "enable", "enabled":
		return true, nil
	case "off", "false", "f", "no", "0", "disable", "disabled":
		return false, nil
	}
	return false, &Error{Text: text, Kind: "switch", Reason: "write on or off, true or false, or yes or no"}
}

// Choice returns the canonical spelling of a value that is either a switch or another word, such as
// auto: "on", "off", or the word in lower case.
func Choice(text string) string {
	switch on, err := ParseSwitch(text); {
	case err != nil:
		return strings.ToLower(text)
	case on:
		return "on"
	}
	return "off"
}

// IsOff reports whether text is a word for off. It is for values that are otherwise numbers, so it
// excludes 0, which a user could also mean as "no limit".
func IsOff(text string) bool { return text != "0" && Choice(text) == "off" }

// LogLevel returns the canonical spelling of a log level: in lower case, and "warn" for "warning".
func LogLevel(text string) string {
	if strings.EqualFold(text, "warning") {
		return "warn"
	}
	return strings.ToLower(text)
}
