package payload

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// A lazyTimeoutContext ends like a context from context.WithTimeout, whether its user waits on Done
// or only polls Err.
func TestLazyTimeoutBehavesLikeWithTimeout(t *testing.T) {
	for _, waits := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			begin := func(ctx context.Context) (*lazyTimeoutContext, context.Context) {
				l := withLazyTimeout(ctx, time.Minute)
				if !waits {
					return l, l
				}
				child, cancel := context.WithCancel(l)
				t.Cleanup(cancel)
				return l, child
			}
			parent, cancel := context.WithCancel(t.Context())
			l, ctx := begin(parent)
			require.NoError(t, ctx.Err())
			l.end()
			require.Equal(t, context.Canceled, ctx.Err())

			_, ctx = begin(parent)
			time.Sleep(time.Minute - 1)
			require.NoError(t, ctx.Err())
			time.Sleep(time.Nanosecond)
			synctest.Wait()
			require.Equal(t, context.DeadlineExceeded, ctx.Err())
			<-ctx.Done()

			_, ctx = begin(parent)
			at, ok := ctx.Deadline()
			require.True(t, ok)
			require.Equal(t, time.Minute, time.Until(at))
			cancel()
			require.Equal(t, context.Canceled, ctx.Err())
			<-ctx.Done()
		})
	}
}
