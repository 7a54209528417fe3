package placement

import "slices"

// Suggest returns the erasure code that suits the volumes, or 0 and 0 if replicas suit them better.
// The code survives the loss of two volumes, or of one zone if there are several. With five or more
// volumes it leaves one spare, so that a lost volume can be rebuilt. Each piece of a blob needs a
// different volume, so small volumes limit a wide code, and Suggest chooses a narrower one if more
// data fits with it.
func Suggest(volumes []Volume) (data, parity int) {
	const m, kMin, kMax = 2, 2, 6
	zones, count := map[string]int{}, 0
	var weights []float64
	for _, v := range volumes {
		if v.Weight > 0 {
			weights = append(weights, v.Weight)
			zones[withDefaultDomains(v).Zone]++
			count++
		}
	}
	width := count
	if len(zones) > 1 {
		width = 0
		for _, n := range zones {
			width += min(n, m)
		}
	}
	if width < kMin+m {
		return 0, 0
	}
	slices.Sort(weights)
	data, rest := kMin, weights[:count-1] // the largest volume counts as the spare, since it can replace any other
	for k := kMin + 1; k <= min(count-m-1, kMax, width-m); k++ {
		if capacity(rest, k, m) >= capacity(rest, data, m) {
			data = k
		}
	}
	if capacity(weights, data, m) < capacity(weights, 1, m) {
		return 0, 0
	}
	return data, m
}

// capacity returns how much data fits with the code k+m on volumes of the given sizes, which must
// be in ascending order. A volume holds at most one piece of each blob, so the largest may stay
// partly empty.
func capacity(sizes []float64, k, m int) float64 {
	total := 0.0
	for _, size := range sizes {
		total += size
	}
	pieces := k + m
	for _, size := range slices.Backward(sizes) {
		if pieces == 1 || size <= total/float64(pieces) {
			break
		}
		total, pieces = total-size, pieces-1
	}
	return total / float64(pieces) * float64(k)
}
