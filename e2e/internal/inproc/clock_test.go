package inproc

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestNow(t *testing.T) {
	const jump = 400 * 24 * time.Hour
	check := func(t *testing.T) {
		before, after := Now(0), Now(-jump)
		require.InDelta(t, 0, after.Sub(before), float64(time.Hour), "intervals do not notice the jump")
		require.InDelta(t, -jump, after.Round(0).Sub(before.Round(0)), float64(time.Hour))
		require.WithinDuration(t, time.Now().Round(0), before, time.Hour)
	}
	check(t)
	synctest.Test(t, check)
}

func TestSimulatedTimeIsRecognized(t *testing.T) {
	require.False(t, timeIsSimulated())
	synctest.Test(t, func(t *testing.T) { require.True(t, timeIsSimulated()) })
}
