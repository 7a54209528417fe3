package bench

import "math"

// Difference compares one metric of the second server with that of the first.
type Difference struct {
	Operation Op `json:"operation"`
	// Of names the metric: "requests_per_second", "p50", "p99" or "server_cpu" (per request).
	Of string `json:"of"`
	// Change is the relative change from the first server to the second, so 0.1 means 10 % more. Low
	// and High are the bounds of its 99 % confidence interval.
	Change float64 `json:"change"`
	Low    float64 `json:"low"`
	High   float64 `json:"high"`
	Seen   bool    `json:"seen"` // the change is statistically significant
}

func differences(op Op, a, b *samples, openLoop bool) []Difference {
	var all []Difference
	for _, f := range []struct {
		of   string
		from func(sliceStats) float64
	}{
		{"requests_per_second", func(f sliceStats) float64 { return f.rate }},
		{"p50", func(f sliceStats) float64 { return f.p50 }},
		{"p99", func(f sliceStats) float64 { return f.p99 }},
		{"server_cpu", func(f sliceStats) float64 { return f.cpu }},
	} {
		if openLoop && f.of == "requests_per_second" { // the schedule fixes the rate in an open loop
			continue
		}
		var as, bs []float64
		for _, s := range a.slices {
			as = append(as, f.from(s))
		}
		for _, s := range b.slices {
			bs = append(bs, f.from(s))
		}
		if d, ok := Compare(as, bs); ok {
			d.Operation, d.Of = op, f.of
			all = append(all, d)
		}
	}
	return all
}

// Compare estimates the relative difference between the series a and b, which were measured in the
// order ABBA. Each block of four turns yields one ratio, in which a steady drift cancels out. The
// confidence interval comes from Student's t distribution of the logarithms of these ratios. ok is
// false if there are fewer than two blocks.
func Compare(a, b []float64) (d Difference, ok bool) {
	var ratios []float64
	for i := 0; i+1 < min(len(a), len(b)); i += 2 {
		if x, y := a[i]+a[i+1], b[i]+b[i+1]; x > 0 && y > 0 {
			ratios = append(ratios, math.Log(y/x))
		}
	}
	n := float64(len(ratios))
	if n < 2 {
		return d, false
	}
	mean, squares := 0.0, 0.0
	for _, r := range ratios {
		mean += r / n
	}
	for _, r := range ratios {
		squares += (r - mean) * (r - mean)
	}
	spread := studentT(len(ratios)-1) * math.Sqrt(squares/(n-1)/n)
	d = Difference{Change: math.Expm1(mean), Low: math.Expm1(mean - spread), High: math.Expm1(mean + spread)}
	d.Seen = d.Low > 0 || d.High < 0
	return d, true
}

// studentT returns the 99.5th percentile of Student's t distribution with the given degrees of
// freedom, for two-sided 99 % confidence intervals.
func studentT(degrees int) float64 {
	t := [...]float64{63.657, 9.925, 5.841, 4.604, 4.032, 3.707, 3.499, 3.355, 3.250, 3.169, 3.106, 3.055, 3.012, 2.977, 2.947}
	return t[min(degrees, len(t))-1] // beyond the table, the interval is a little too wide
}
