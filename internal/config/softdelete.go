package config

import (
	"time"

	"minikv/internal/object"
	"minikv/internal/units"
)

// ParseSoftDelete parses a soft delete period and truncates it to whole seconds. It returns 0 for
// "off".
func ParseSoftDelete(s string) (time.Duration, error) {
	if units.IsOff(s) {
		return 0, nil
	}
	d, err := durationIn(time.Second, object.KeepMax)(s)
	return d.Truncate(time.Second), err
}
