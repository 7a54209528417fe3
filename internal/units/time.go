package units

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"minikv/internal/lazyregexp"
)

// Time is a point in time that a user wrote, and what its meaning depends on.
type Time struct {
	At time.Time
	// Local is set if the text has no zone, so that At depends on the zone of the reader.
	Local bool
	// Relative is set if the text is an age, so that At depends on the clock of the reader.
	Relative bool
}

// calendarTime matches a day, a time of day and a zone in upper case, each of which may be missing.
var calendarTime = lazyregexp.New(`^(\d{4}-\d\d-\d\d|YESTERDAY|TODAY|TOMORROW)?` +
	`(?:(?:^|[T ])(\d\d?:\d\d)(:\d\d(?:[.,]\d+)?)? ?([A-Z]{1,5}|[+-]\d\d(?::?\d\d)?)?)?$`)

// dayWords maps the names of days to their distance from today.
var dayWords = map[string]int{"YESTERDAY": -1, "TODAY": 0, "TOMORROW": 1}

// ParseTime parses a point in time, in any letter case. The location of now is the local zone.
//
//	2026-12-26                       the beginning of that day in UTC
//	2026-12-26T08:18:00Z             RFC 3339; a space may replace T, and seconds are optional
//	2026-12-26 08:18 +0100           also +01:00, +01, UTC, GMT, or the name of the local zone
//	2026-12-26 08:18:00              local time, as aws s3 ls prints it
//	08:18, yesterday 08:18, today    local time; a day alone means its beginning
//	20261226T081800Z                 the basic format of ISO 8601
//	Sat, 26 Dec 2026 08:18:00 GMT    an HTTP date
//	26 Dec 2026, 08:18:00 CET        as the console shows it; also GMT-5 or GMT+5:30
//	90m, 5 minutes ago, now          an age, as ParseDuration reads it
//
// A local time that a change of the clocks skips or repeats is refused. The error is an *Error.
func ParseTime(text string, now time.Time) (Time, error) {
	t, err := parseTime(text, now)
	if err != nil {
		return Time{}, &Error{Text: text, Kind: "time", Reason: err.Error()}
	}
	return t, nil
}

func parseTime(text string, now time.Time) (Time, error) {
	words := strings.Fields(text)
	upper := strings.ToUpper(strings.Join(words, " "))
	if upper == "NOW" {
		return Time{At: now, Relative: true}, nil
	}
	for _, layout := range []string{time.RFC3339, time.DateOnly, "20060102T150405Z0700", "Mon, 02 Jan 2006 15:04:05 GMT"} {
		if at, err := time.Parse(layout, upper); err == nil {
			return Time{At: at}, nil
		}
	}
	if m := calendarTime.FindStringSubmatch(fromConsoleTime(upper)); m != nil && upper != "" {
		return parseCalendarTime(cmp.Or(m[1], "TODAY"), cmp.Or(m[2], "00:00")+cmp.Or(m[3], ":00"), m[4], now)
	}
	ago := strings.HasSuffix(upper, " AGO")
	if ago {
		words = words[:len(words)-1]
	}
	age, err := ParseDuration(strings.Join(words, " "))
	if err == nil {
		return Time{At: now.Add(-age), Relative: true}, nil
	}
	if bad, ok := errors.AsType[*Error](err); ok && ago {
		return Time{}, errors.New(bad.Reason)
	}
	return Time{}, errors.New(`write 2026-12-26 (UTC), "2026-12-26 08:18" (local), 2026-12-26T08:18:00Z, or an age such as 7d or "5 minutes ago"`)
}

func parseCalendarTime(date, clock, zone string, now time.Time) (Time, error) {
	fixed := fixedZone(zone)
	location := cmp.Or(fixed, now.Location())
	if days, ok := dayWords[date]; ok {
		y, m, d := now.In(location).Date()
		date = time.Date(y, m, d+days, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
	}
	wall, err := time.Parse(time.DateTime, date+" "+clock)
	if err != nil {
		return Time{}, errors.New("there is no such date or time of day; write YEAR-MONTH-DAY and 00:00 to 23:59")
	}
	if fixed != nil {
		zone = ""
	}
	switch found := instantsOf(wall, location, zone); {
	case len(found) == 1:
		return Time{At: found[0], Local: fixed == nil}, nil
	case len(found) > 1:
		return Time{}, fmt.Errorf("the clocks show it twice on that day; add %s or %s", found[0].Format("-07:00"), found[1].Format("-07:00"))
	case zone != "":
		return Time{}, fmt.Errorf("%s is not the local zone at that time; write UTC or an offset such as +01:00", zone)
	}
	return Time{}, errors.New("the clocks skip it on that day; write a time with UTC or an offset such as +01:00")
}

// fixedZone returns the location of UTC or of an offset, and nil for any other text.
func fixedZone(zone string) *time.Location {
	for _, layout := range []string{"Z07:00", "Z0700", "Z07", "UTC", "GMT"} {
		if t, err := time.Parse(layout, zone); err == nil {
			_, offset := t.Zone()
			return time.FixedZone("", offset)
		}
	}
	return nil
}

// instantsOf returns the instants at which the clocks of a location show wall, which is given in
// UTC. If zone is not empty, the location must have that abbreviation at the instant.
func instantsOf(wall time.Time, location *time.Location, zone string) (found []time.Time) {
	for _, near := range []time.Duration{-day, day} {
		_, offset := wall.Add(near).In(location).Zone()
		at := wall.Add(-time.Duration(offset) * time.Second).In(location)
		name, actual := at.Zone()
		zoneMatches := zone == "" || strings.EqualFold(zone, name)
		duplicate := found != nil && found[0].Equal(at)
		if actual == offset && zoneMatches && !duplicate {
			found = append(found, at)
		}
	}
	return found
}
