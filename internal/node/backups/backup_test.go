package backups

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestScheduledBackupsShareOnePercentADay(t *testing.T) {
	for _, every := range []time.Duration{5 * time.Minute, time.Hour, 24 * time.Hour} {
		require.InDelta(t, 1, scheduledCheckPercent(every)*float64(24*time.Hour/every), 1e-9)
	}
	require.InDelta(t, 1, scheduledCheckPercent(7*24*time.Hour), 1e-9)
}
