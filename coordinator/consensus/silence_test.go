package consensus

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// TestFollowersTimeOutInRankOrder checks that each follower times out once, slightly later than the
// follower that ranks before it, and not while the leader sends heartbeats.
func TestFollowersTimeOutInRankOrder(t *testing.T) {
	for rank, want := range []time.Duration{time.Second, 1100 * time.Millisecond, 1200 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			s := silence{timeout: time.Second}
			begin := time.Now()
			heard := begin
			var looks []time.Duration
			for time.Since(begin) < 10*time.Second {
				time.Sleep(50 * time.Millisecond) // simulated time
				if time.Since(begin) < 5*time.Second {
					heard = time.Now()
				}
				if s.timedOut(heard, func() int { return rank }) {
					looks = append(looks, time.Since(heard))
				}
			}
			require.Len(t, looks, 1)
			require.GreaterOrEqual(t, looks[0], want)
			require.LessOrEqual(t, looks[0], want+100*time.Millisecond)
		})
	}
}

// TestFirstCheckAfterSuspensionDoesNotTimeOut checks that a process that was suspended gets time to
// receive pending heartbeats.
func TestFirstCheckAfterSuspensionDoesNotTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := silence{timeout: time.Second}
		heard := time.Now()
		time.Sleep(time.Minute) // simulated time
		first := func() int { return 0 }
		require.False(t, s.timedOut(heard, first))
		require.False(t, s.timedOut(time.Now(), first), "a heartbeat had waited")
		require.False(t, s.timedOut(time.Time{}, first), "no leader was ever heard")
	})
}
