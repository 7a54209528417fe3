package config

import (
	"time"

	"minikv/internal/object"
)

// ParseSoftDelete reads a soft delete period, in whole seconds. It is 0 for "off".
func ParseSoftDelete(s string) (time.Duration, error) {
	if s == "off" {
		return 0, nil
	}
	d, err := durationIn(time.Second, object.KeepMax)(s)
	return d.Truncate(time.Second), err
}
