package rest

import (
	"time"

	"minikv/internal/units"
)

// ttlMax is the longest time to live of an object, in days (100 years).
const ttlMax = 36500

// parseTTL parses an object's time to live, such as 90m or 30d.
func parseTTL(s string) (time.Duration, error) {
	d, err := units.ParseDuration(s)
	if err != nil {
		return 0, badRequest("ttl: %v.", err)
	}
	if d < time.Second || d > ttlMax*24*time.Hour {
		return 0, badRequest("ttl is %q; allowed are durations from 1s to %dd, such as 90m, 24h or 30d.", s, ttlMax)
	}
	return d, nil
}
