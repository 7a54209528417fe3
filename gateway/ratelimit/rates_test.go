package ratelimit

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/gateway/auth/iam"
)

// fakeClock is a clock that advances only when the limiter sleeps or the test changes it.
type fakeClock struct{ now time.Time }

func (w *fakeClock) limits(rates ...Rate) *Limits {
	l := New(rates...)
	l.now = func() time.Time { return w.now }
	l.sleep = func(_ context.Context, d time.Duration) error { w.now = w.now.Add(d); return nil }
	return l
}

var greedy, modest = &iam.Account{AccessKey: "greedy", CanonicalID: "g"}, &iam.Account{AccessKey: "modest", CanonicalID: "m"}

// A caller that exceeds its rate is refused, and other callers are unaffected.
func TestCallerOverItsRateDoesNotSlowOthers(t *testing.T) {
	w := &fakeClock{now: time.Unix(1e9, 0)}
	l := w.limits(Rate{Requests: 10}, Rate{Name: "free"}, Rate{Bucket: true, Name: "b", Requests: 1000})
	let := 0
	for range 1000 { // 100 requests per second for ten seconds
		if _, wait := l.Enter(greedy, "", "b"); wait == 0 {
			let++
		} else {
			require.LessOrEqual(t, wait, time.Second/10+time.Microsecond)
			require.Equal(t, "1", RetryAfter(wait))
		}
		w.now = w.now.Add(time.Second / 100)
		if w.now.Nanosecond()%int(time.Second/5) == 0 {
			_, wait := l.Enter(modest, "", "b")
			require.Zero(t, wait)
		}
	}
	require.InDelta(t, 10+100, let, 1)
	for range 100 {
		_, wait := l.Enter(&iam.Account{AccessKey: "free", CanonicalID: "f"}, "", "b")
		require.Zero(t, wait)
	}
	for i := range 20 {
		_, one := l.Enter(iam.Anonymous, "192.0.2.1", "b")
		require.Equal(t, i >= 10, one > 0, "who has not signed is an address")
	}
	_, other := l.Enter(iam.Anonymous, "192.0.2.2", "b")
	require.Zero(t, other)
	l.Set(nil)
	_, wait := l.Enter(greedy, "", "b")
	require.Zero(t, wait)
}

// Requests that are denied with 403 do not count against a bucket's rate.
func TestBucketRateIgnoresDeniedRequests(t *testing.T) {
	w := &fakeClock{now: time.Unix(1e9, 0)}
	l := w.limits(Rate{Bucket: true, Requests: 2})
	for range 10 {
		p, wait := l.Enter(greedy, "", "b")
		require.Zero(t, wait)
		p.Ended(403)
	}
	for _, want := range []bool{true, true, false} {
		p, wait := l.Enter(modest, "", "b")
		require.Equal(t, want, wait == 0)
		p.Ended(200)
	}
	_, wait := l.Enter(modest, "", "another")
	require.Zero(t, wait)
}

// A transfer is slowed to its byte rate, and a caller that has far exceeded that rate cannot start
// another request.
func TestByteRatePacesTransfers(t *testing.T) {
	w := &fakeClock{now: time.Unix(1e9, 0)}
	l := w.limits(Rate{Bytes: 1 << 20})
	p, wait := l.Enter(greedy, "", "")
	require.Zero(t, wait)
	begun := w.now
	for range 11 << 20 / PieceMax {
		p.Moved(t.Context(), PieceMax)
	}
	require.InDelta(t, 10, w.now.Sub(begun).Seconds(), 0.1, "the first second's are free")
	_, wait = l.Enter(greedy, "", "")
	require.Zero(t, wait)
	l.sleep = func(context.Context, time.Duration) error { return nil } // simulate concurrent transfers, which overdraw the limit
	for range 3 << 20 / PieceMax {
		p.Moved(t.Context(), PieceMax)
	}
	_, wait = l.Enter(greedy, "", "")
	require.InDelta(t, 2, wait.Seconds(), 0.1)
	_, wait = l.Enter(modest, "", "")
	require.Zero(t, wait)
}
