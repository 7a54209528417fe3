package linkprobe

import (
	"slices"
	"time"
)

// A floor is the minimum of floorSlots slots, each of which takes the samples of slotLength.
const (
	floorSlots = 4
	slotLength = 4 * time.Second
)

// floor is the minimum of the recent samples of a delay. Without samples it keeps its value.
type floor struct {
	slots []time.Duration // oldest first
	began time.Time       // of the newest slot
}

// add records a sample. One that was taken under load is only an upper bound, so it never raises
// the floor.
func (f *floor) add(d time.Duration, loaded bool, now time.Time) {
	d = max(d, time.Microsecond) // 0 stands for an unknown time
	last := len(f.slots) - 1
	switch {
	case last >= 0 && loaded && d > f.value():
	case last >= 0 && now.Sub(f.began) < slotLength:
		f.slots[last] = min(f.slots[last], d)
	default:
		f.slots = append(f.slots[max(0, len(f.slots)+1-floorSlots):], d)
		f.began = now
	}
}

// value returns the floor, or 0 if there was no sample.
func (f *floor) value() time.Duration {
	if len(f.slots) == 0 {
		return 0
	}
	return slices.Min(f.slots)
}

// settled reports whether there were so many samples that a short delay cannot explain the floor.
func (f *floor) settled() bool { return len(f.slots) == floorSlots }
