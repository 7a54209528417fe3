package monitor

import (
	"math"
	"slices"
	"time"
)

// The upper bounds of the latency buckets grow by a factor of √2, from 50 µs to about 10 minutes.
// They must not change, because the history file and the calls between nodes depend on them.
const (
	latencyBuckets = 48
	latencyFirst   = 50 * time.Microsecond
)

var latencyBounds = func() (bounds [latencyBuckets]time.Duration) {
	for i := range bounds {
		bounds[i] = time.Duration(float64(latencyFirst) * math.Pow(2, float64(i)/2))
	}
	return bounds
}()

func bucketOf(d time.Duration) int {
	i, _ := slices.BinarySearch(latencyBounds[:latencyBuckets-1], d)
	return i
}

// histogram counts requests by duration. Histograms of several nodes or intervals add up exactly,
// which percentiles do not.
type histogram [latencyBuckets]uint64

func (h *histogram) add(other *histogram) {
	for i, n := range other {
		h[i] += n
	}
}

func (h *histogram) count() (total uint64) {
	for _, n := range h {
		total += n
	}
	return total
}

// quantile estimates a quantile in milliseconds, by interpolation within its bucket. It returns 0
// for an empty histogram.
func (h *histogram) quantile(q float64) float64 {
	rank, lower := q*float64(h.count()), time.Duration(0)
	for i, n := range h {
		if n > 0 && rank <= float64(n) {
			return milliseconds(lower + time.Duration(float64(latencyBounds[i]-lower)*rank/float64(n)))
		}
		rank, lower = rank-float64(n), latencyBounds[i]
	}
	return 0
}

// round keeps three decimals, so that responses stay short.
func round(v float64) float64 { return math.Round(v*1000) / 1000 }
