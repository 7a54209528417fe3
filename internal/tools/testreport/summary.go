package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

const (
	slowestMax     = 20 // the number of tests in the list of the slowest
	slowSecondsMin = 1  // a faster test is not worth a line in that list
	namesMax       = 4  // the number of skipped tests that are named for one reason
)

func (r result) isSubtest() bool { return strings.Contains(r.Test, "/") }

// printSlowest prints the slowest tests. The time of a test does not include its parallel subtests,
// so its slowest subtest stands for it if that took longer.
func printSlowest(out io.Writer, results []result) {
	byTime := slices.SortedStableFunc(slices.Values(results), func(a, b result) int { return cmp.Compare(b.Elapsed, a.Elapsed) })
	listed := map[[2]string]bool{}
	for _, r := range byTime {
		if len(listed) == slowestMax || r.Elapsed < slowSecondsMin {
			return
		}
		parent, _, _ := strings.Cut(r.Test, "/")
		test := [2]string{r.Package, parent}
		if parent == "" || listed[test] {
			continue
		}
		if len(listed) == 0 {
			fmt.Fprintln(out, "\nSlowest tests:")
		}
		listed[test] = true
		fmt.Fprintf(out, "  %6.1f s  %s %s\n", r.Elapsed, r.Package, r.Test)
	}
}

// printSkips prints the skipped tests, grouped by reason.
func printSkips(out io.Writer, results []result) {
	tests := map[string][]string{} // by reason
	for _, r := range results {
		if r.Action == "skip" {
			tests[r.skipReason] = append(tests[r.skipReason], r.Test)
		}
	}
	if len(tests) == 0 {
		fmt.Fprintln(out, "\nNo test was skipped.")
		return
	}
	fmt.Fprintln(out, "\nSkipped tests, by reason:")
	for _, reason := range slices.Sorted(maps.Keys(tests)) {
		names := slices.Sorted(slices.Values(tests[reason]))
		if more := len(names) - namesMax; more > 0 {
			names = append(names[:namesMax], fmt.Sprintf("and %d more", more))
		}
		fmt.Fprintf(out, "  %s\n      %s\n", reason, strings.Join(names, ", "))
	}
}

// printFailures names the failed tests and packages, whose output may have scrolled away.
func printFailures(out io.Writer, results []result) {
	var names []string
	for _, r := range results {
		if r.Action == "fail" && !r.isSubtest() {
			names = append(names, strings.TrimSpace(r.Package+" "+r.Test))
		}
	}
	if len(names) > 0 {
		slices.Sort(names)
		fmt.Fprintf(out, "\nFailed:\n  %s\n", strings.Join(names, "\n  "))
	}
}
