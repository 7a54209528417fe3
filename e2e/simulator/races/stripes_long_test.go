//go:build long

package races

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	hist "minikv/e2e/history"

	"minikv/internal/testutil/testenv"
)

// TestSimulatedStripes is like TestSimulated, on three nodes with three volumes each and a 4+2
// pool. In each history, a disk is also wiped, or lost and replaced. The last history begins with
// the loss of two replicas of a shard. Every published stripe must have been complete (I23), and
// repair and rebuilds must restore full redundancy.
func TestSimulatedStripes(t *testing.T) {
	t.Parallel()
	seed := testenv.Seed(t)
	for n := 0; n < *simHistories; n += simPerCluster {
		t.Run(fmt.Sprintf("seed-%d", seed+uint64(n)), func(t *testing.T) {
			var recorded []*hist.History
			synctest.Test(t, func(t *testing.T) { recorded = codedCluster(t, seed+uint64(n)) })
			for i, h := range recorded {
				require.NoError(t, hist.Check(h, 0), "history %d", i)
			}
		})
	}
}
