package throttle

import "time"

// UntilDue returns how long to sleep before asking again whether periodic work is due, or 0 if it
// is due. last is when the work last started, possibly before a restart, and zero if it never has.
//
// It compares wall-clock times and returns at most an hour, because timers stand still while a
// machine is suspended. A last start that is over an interval in the future comes from a wrong
// clock, and does not delay the work.
func UntilDue(now, last time.Time, interval time.Duration) time.Duration {
	passed := now.Round(0).Sub(last)
	if passed.Abs() >= interval {
		return 0
	}
	return min(interval-passed, time.Hour)
}
