package inproc

import (
	"time"
	"unsafe"
)

// timeFields mirrors the memory layout of a time.Time that has a monotonic reading. TestNow checks
// the layout.
type timeFields struct {
	wall      uint64 // hasMonotonic, the seconds since 1885, and 30 bits of nanoseconds
	monotonic int64
	location  *time.Location
}

const hasMonotonic = 1 << 63

// Now returns what time.Now would return on a machine whose clock was set ahead: the wall clock
// reading is shifted, but the monotonic reading is not. Time.Add would shift both, and under
// testing/synctest, time.Now has no monotonic reading at all.
func Now(ahead time.Duration) time.Time {
	now := time.Now()
	wall, unixNano := now.Add(ahead), now.UnixNano()
	f := (*timeFields)(unsafe.Pointer(&now))
	if f.wall&hasMonotonic == 0 {
		f.monotonic = unixNano
	}
	seconds := wall.Unix() - time.Date(1885, 1, 1, 0, 0, 0, 0, time.UTC).Unix()
	f.wall = hasMonotonic | uint64(seconds)<<30 | uint64(wall.Nanosecond())
	return now
}

// timeIsSimulated reports whether the caller runs under testing/synctest.
func timeIsSimulated() bool {
	now := time.Now()
	return (*timeFields)(unsafe.Pointer(&now)).wall&hasMonotonic == 0
}
