package harness

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestStallsSumsLateProbes(t *testing.T) {
	began := time.Now()
	s := &Stalls{last: began}
	s.recordProbe(began.Add(probeInterval))
	s.recordProbe(began.Add(2 * time.Second))
	s.recordProbe(began.Add(2*time.Second + probeInterval))
	require.Equal(t, 2*time.Second-probeInterval, s.all[0].to.Sub(s.all[0].from))
	require.Len(t, s.all, 1)
	s.last = began.Add(time.Hour) // This keeps later probes from counting as stalls.
	require.Equal(t, time.Second, s.Since(began.Add(time.Second)))
	require.Zero(t, s.Since(began.Add(3*time.Second)))
	require.Zero(t, s.Since(began.Add(2*time.Second-stallTotalMin/2)), "not long enough")
}
