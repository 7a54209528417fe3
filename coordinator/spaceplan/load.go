package spaceplan

import (
	"math"
	"time"

	"minikv/coordinator/meta"
)

// writeLoad describes the recent writes of clients.
type writeLoad struct {
	started   bool
	at        time.Duration
	prepares  uint64
	busyUntil time.Duration
	rate      float64     // in bytes of objects per second
	largest   meta.Writer // the bucket with the most writes
	weight    float64     // the recent writes of largest, less those of others
}

// update adds the writes of one step. Older ones fade within a few seconds.
func (w *writeLoad) update(now time.Duration, rooms *Survey, writes meta.Writes) {
	if !w.started { // a monotonic clock may begin at any value
		*w = writeLoad{started: true, at: now, prepares: rooms.prepares, busyUntil: now}
	}
	if rooms.prepares != w.prepares || len(writes) > 0 || rooms.WritesWait() {
		w.busyUntil = now + busyPeriod
	}
	fade := math.Exp(-(now - w.at).Seconds())
	w.at, w.prepares = now, rooms.prepares
	w.rate = w.rate*fade + float64(total(writes).Volumes)
	if len(writes) > 0 {
		w.weight *= fade
	}
	for by, s := range writes {
		if by == w.largest {
			w.weight += float64(s.Volumes)
			continue
		}
		w.weight -= float64(s.Volumes)
		if w.weight < 0 {
			w.largest, w.weight = by, -w.weight
		}
	}
}

func total(writes meta.Writes) (sum meta.Space) {
	for _, s := range writes {
		sum = sum.Plus(s)
	}
	return sum
}
