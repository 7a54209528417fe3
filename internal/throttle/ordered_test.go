package throttle

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOrderedOverlapsTasksWithinItsLimits(t *testing.T) {
	for bytes, atOnce := range map[int64]int{1: 4, 50: 2, 500: 1} {
		synctest.Test(t, func(t *testing.T) {
			o := NewOrdered(t.Context(), 4, 100)
			defer o.Close()
			began := time.Now()
			var finished []int
			for i := range 8 {
				require.NoError(t, o.Go(bytes, func(context.Context) func() error {
					time.Sleep(time.Second - time.Duration(i)) // later tasks end sooner
					return func() error {
						finished = append(finished, i)
						return nil
					}
				}))
			}
			require.NoError(t, o.Wait())
			require.Equal(t, []int{0, 1, 2, 3, 4, 5, 6, 7}, finished)
			require.InDelta(t, 8/atOnce, time.Since(began).Seconds(), 0.01)
		})
	}
}

func TestOrderedCancelsItsTasksAfterAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := NewOrdered(t.Context(), 4, 100)
		defer o.Close()
		require.NoError(t, o.Go(1, func(context.Context) func() error {
			time.Sleep(time.Second)
			return func() error { return io.EOF }
		}))
		require.NoError(t, o.Go(1, func(ctx context.Context) func() error {
			<-ctx.Done()
			return func() error { panic("finished after an error") }
		}))
		require.ErrorIs(t, o.Wait(), io.EOF)
	})
}
