package signinlimit

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFailuresExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Limiter
		fail := func(keys ...Key) time.Duration {
			attempt, wait, err := l.Begin(t.Context(), keys...)
			require.NoError(t, err)
			if wait == 0 {
				attempt.End()
			}
			return wait
		}
		for range failuresMax {
			require.Zero(t, fail(Address("2001:db8::1")))
		}
		time.Sleep(time.Second)
		for range failuresMax {
			require.Equal(t, failureWindow-time.Second, fail(Name("ann"), Address("2001:db8::2")), "the same /64")
		}
		require.Zero(t, fail(Name("ann"), Address("2001:db8:1::1")), "refused attempts do not count against the name")
		time.Sleep(failureWindow - time.Second)
		require.Zero(t, fail(Address("2001:db8::1")))
	})
}

func TestParallelAttemptsWait(t *testing.T) {
	for correct, want := range map[bool]int64{true: 100, false: failuresMax} {
		synctest.Test(t, func(t *testing.T) {
			var l Limiter
			var checked atomic.Int64
			var clients sync.WaitGroup
			for range 100 {
				clients.Go(func() {
					attempt, _, _ := l.Begin(t.Context(), Name("ann"), Address("192.0.2.1"))
					if attempt == nil {
						return
					}
					defer attempt.End()
					checked.Add(1)
					time.Sleep(time.Second)
					if correct {
						attempt.Excuse()
					}
				})
			}
			synctest.Wait()
			impatient, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			_, _, err := l.Begin(impatient, Name("ann"))
			require.ErrorIs(t, err, context.DeadlineExceeded)
			clients.Wait()
			require.Equal(t, want, checked.Load())
			require.Empty(t, l.running)
		})
	}
}
