package throttle

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCallsOverlapOnlyIfNoRecentOneWasQuick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Latency
		overlaps := func(running int) bool {
			_, ok := l.Overlap(running)
			return ok
		}
		period := func(calls ...time.Duration) {
			time.Sleep(latencyPeriod)
			for _, took := range calls {
				l.Observe(took)
			}
		}
		period(time.Second)
		require.False(t, overlaps(1), "one slow period")
		period(time.Second, time.Millisecond, time.Second)
		require.False(t, overlaps(1), "a quick call among slow ones")
		period(50 * time.Millisecond)
		require.False(t, overlaps(1), "a quick call in the previous period")

		period(time.Second)
		require.Equal(t, 50*time.Millisecond, l.Least())
		require.True(t, overlaps(19))
		require.False(t, overlaps(20))

		period(time.Second)
		gap, ok := l.Overlap(OverlapMax - 1)
		require.True(t, ok)
		require.Equal(t, time.Second/32, gap)
		require.False(t, overlaps(OverlapMax))
	})
}
