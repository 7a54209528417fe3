package throttle

import (
	"context"
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestBackoffDoublesUpToItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Backoff{First: time.Second, Max: 5 * time.Second}
		var last time.Duration
		for failures, seconds := range []time.Duration{0, 1, 2, 4, 5, 5} {
			want, began := seconds*time.Second, time.Now()
			if err := b.Wait(t.Context(), failures); err != nil || time.Since(began) != want {
				t.Errorf("after %d failures: waited %v (%v), want %v", failures, time.Since(began), err, want)
			}
			if last != want {
				t.Errorf("%d calls of Next give %v, want %v", failures, last, want)
			}
			last = b.Next(last)
		}
	})
}

func TestBackoffLimits(t *testing.T) {
	b, widest := Backoff{First: time.Second, Max: time.Minute}, Backoff{First: 1, Max: math.MaxInt64}
	for name, c := range map[string]struct{ got, want time.Duration }{
		"a last pause below First": {b.Next(time.Millisecond), time.Second},
		"a last pause above Max":   {b.Next(math.MaxInt64), time.Minute},
		"a negative count":         {b.After(-1), 0},
		"the largest count":        {b.After(math.MaxInt), time.Minute},
		"the largest limit":        {widest.After(math.MaxInt), math.MaxInt64},
		"First above Max":          {Backoff{First: time.Hour, Max: time.Minute}.After(1), time.Minute},
	} {
		if c.got != c.want {
			t.Errorf("%s: %v, want %v", name, c.got, c.want)
		}
	}
}

func TestBackoffWaitEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		err := Backoff{First: time.Hour, Max: time.Hour}.Wait(ctx, 1)
		if !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Second {
			t.Errorf("%v after %v, want the deadline after 1s", err, time.Since(began))
		}
	})
}

func TestJitterCoversTheUpperHalf(t *testing.T) {
	seen := map[time.Duration]bool{}
	for range 1000 {
		seen[Jitter(8)] = true
	}
	if len(seen) != 4 || !seen[4] || !seen[5] || !seen[6] || !seen[7] {
		t.Errorf("Jitter(8) gives %v, want 4 to 7", seen)
	}
	if Jitter(0) != 0 || Jitter(1) != 1 {
		t.Errorf("pauses too short to halve: %v and %v", Jitter(0), Jitter(1))
	}
}
