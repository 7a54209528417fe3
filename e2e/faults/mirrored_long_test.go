//go:build e2e && long

package faults

import (
	"fmt"
	"testing"
	"time"
)

// TestMirroredCluster follows docs/guides/cluster.md under the history checker. The
// witness and each side are killed and cut off in turn, and at last one side is lost for good.
// Without -fault.all, it tests one layout at one distance.
func TestMirroredCluster(t *testing.T) {
	t.Parallel() // the test mostly waits
	for _, perSide := range []int{1, 2} {
		for _, roundTrip := range []time.Duration{5 * time.Millisecond, 30 * time.Millisecond} {
			if isShort := perSide == 1 && roundTrip == 5*time.Millisecond; !isShort && !*faultAll {
				continue
			}
			t.Run(fmt.Sprint(perSide, " per side, ", roundTrip), func(t *testing.T) {
				t.Parallel()
				startMirror(t, perSide, roundTrip).run()
			})
		}
	}
}
