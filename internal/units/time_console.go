package units

import (
	"cmp"
	"fmt"
	"time"

	"minikv/internal/lazyregexp"
)

// consoleTime matches a time as the web console shows it, in upper case. Browsers differ in the
// word between the date and the time, and in the abbreviation of September.
var consoleTime = lazyregexp.New(`^(\d\d? [A-Z]{3})T? (\d{4})(?:,| AT)? (\d\d?:\d\d(?::\d\d)?)` +
	`(?: GMT([+-])(\d\d?)(:\d\d)?| ([A-Z]{1,5}))?$`)

// consoleZones are the zones that the console shows by name. The browser's zone is often not that
// of the machine on which the command runs.
var consoleZones = map[string]string{
	"WET": "+00", "WEST": "+01", "BST": "+01", "CET": "+01", "CEST": "+02", "EET": "+02", "EEST": "+03", "GST": "+04",
}

// fromConsoleTime rewrites the console's form as a calendarTime, and returns other text unchanged.
func fromConsoleTime(text string) string {
	m := consoleTime.FindStringSubmatch(text)
	if m == nil {
		return text
	}
	date, err := time.Parse("2 Jan 2006", m[1]+" "+m[2])
	if err != nil {
		return text
	}
	zone := cmp.Or(consoleZones[m[7]], m[7])
	if sign := m[4]; sign != "" {
		zone = fmt.Sprintf("%s%02s%s", sign, m[5], m[6])
	}
	return date.Format(time.DateOnly) + " " + m[3] + zone
}
