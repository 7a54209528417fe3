package throttle

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

var testLimits = WindowLimits{Target: time.Second, Min: 10, Start: 100, Max: 1000}

// carry runs one transfer that takes the given time.
func carry(t *testing.T, w *Window, bytes int64, took time.Duration) {
	t.Helper()
	transfer, err := w.Begin(t.Context(), bytes, nil)
	require.NoError(t, err)
	time.Sleep(took)
	transfer.Measure()
	transfer.Release()
}

func TestWindowFollowsTheRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWindow(testLimits)
		for _, step := range []struct {
			bytes int64
			took  time.Duration
			size  int64
		}{
			{100, 250 * time.Millisecond, 400},
			{1, 500 * time.Millisecond, 400}, // the link was partly idle
			{100, 2 * time.Second, 50},
			{5, 2 * time.Second, testLimits.Min},
			{50, 0, testLimits.Max},
		} {
			carry(t, w, step.bytes, step.took)
			require.Equal(t, step.size, w.Size(), "after %d bytes in %v", step.bytes, step.took)
		}
		time.Sleep(windowIdleMax + time.Second)
		require.Equal(t, testLimits.Start, w.Size())
	})
}

func TestUrgentTransfersPassTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWindow(WindowLimits{Target: time.Second, Min: 1, Start: 1, Max: 1})
		var order []int
		var wg sync.WaitGroup
		for i, urgent := range []bool{false, false, false, true, false, true} {
			wg.Go(func() {
				transfer, err := w.Begin(t.Context(), 1, func() bool { return urgent })
				if err != nil {
					t.Error(err)
					return
				}
				order = append(order, i)
				time.Sleep(3 * time.Second)
				transfer.Release()
			})
			synctest.Wait()
		}
		wg.Wait()
		require.Equal(t, []int{0, 3, 5, 1, 2, 4}, order)
	})
}

func TestCanceledTransferLeavesTheLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWindow(testLimits)
		first := w.BeginAnyway(testLimits.Start)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := w.Begin(ctx, testLimits.Start, nil)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		first.Release()
		carry(t, w, 1, 0)
	})
}

func TestSilenceLimitCountsFromTheLatestBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := WithSilenceLimit(t.Context(), 2*time.Second)
		defer cancel()
		began := time.Now()
		for range 5 {
			time.Sleep(1500 * time.Millisecond)
			ProgressOf(ctx).Add(1)
		}
		<-ctx.Done()
		require.Equal(t, 9500*time.Millisecond, time.Since(began))
	})
}
