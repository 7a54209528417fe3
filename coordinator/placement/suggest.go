package placement

// Suggest returns the erasure code that suits the volumes, or 0 and 0 if replicas do. It survives
// two volumes, or one of several zones. From five volumes on it leaves a spare, so that a lost
// volume can be rebuilt.
func Suggest(volumes []Volume) (data, parity int) {
	const m, kMin, kMax = 2, 2, 6
	zones, count := map[string]int{}, 0
	for _, v := range volumes {
		if v.Weight > 0 {
			zones[named(v).Zone]++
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
	return min(max(count-m-1, kMin), kMax, width-m), m
}
