package linkprobe

import (
	"time"

	"minikv/internal/throttle"
)

// A floor is the minimum of floorSlots slots, each of which takes the samples of slotLength.
const (
	floorSlots = 4
	slotLength = 4 * time.Second
)

// floor is the minimum of the recent samples of a delay. Without samples it keeps its value.
type floor struct{ throttle.Minimum }

// add records a sample. One that was taken under load is only an upper bound, so it never raises
// the floor.
func (f *floor) add(d time.Duration, loaded bool, now time.Time) {
	d = max(d, time.Microsecond) // 0 stands for an unknown time
	if loaded && f.Periods() > 0 && d > f.Value() {
		return
	}
	f.Add(d, now, slotLength, floorSlots)
}

// settled reports whether there were so many samples that a short delay cannot explain the floor.
func (f *floor) settled() bool { return f.Periods() == floorSlots }
