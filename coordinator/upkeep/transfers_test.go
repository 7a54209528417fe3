package upkeep

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCopiesOverASaturatedLinkYieldHalfOfTheTime(t *testing.T) {
	const blob, batches = 4 << 20, 11
	for name, c := range map[string]struct {
		idle       bool
		each, want time.Duration
	}{
		"no clients": {true, 5 * time.Second, batches * 5 * time.Second},
		"clients":    {false, 5 * time.Second, (2*batches - 1) * 5 * time.Second},
		"fast link":  {false, 100 * time.Millisecond, batches * 100 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				transfers := Transfers{ClientsIdle: func() bool { return c.idle }}
				began := time.Now()
				for range batches {
					require.NoError(t, transfers.Run(t.Context(), 1, blob, func() error {
						time.Sleep(c.each)
						return nil
					}))
				}
				require.Equal(t, c.want, time.Since(began))
				require.Equal(t, c.each > yieldAfter, transfers.BatchBytes(1) < blob)
				require.Equal(t, transferLimits.Start, transfers.BatchBytes(2), "another volume has its own link")
			})
		})
	}
}
