package throttle

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// The rate applies to all callers of a Pace together, and a waiting caller notices a change of the
// rate.
func TestRateIsSharedAndCanChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, began := New(nil, 100), time.Now()
		var wg sync.WaitGroup
		for range 3 {
			wg.Go(func() {
				for range 5 {
					if err := p.Wait(t.Context(), 100, nil); err != nil {
						t.Error(err)
					}
				}
			})
		}
		wg.Wait()
		if took := time.Since(began); took != 14*time.Second { // the last caller does not wait for its own bytes
			t.Errorf("15 seconds' worth took %v", took)
		}
		if err := p.Wait(t.Context(), 1_000_000, nil); err != nil {
			t.Error(err)
		}
		began = time.Now()
		if err := p.Wait(t.Context(), 1, func() error { p.Set(0); return nil }); err != nil || time.Since(began) != 0 {
			t.Errorf("without a limit: %v after %v", err, time.Since(began))
		}
	})
}

// Wait returns when its context ends, and when the stop function returns an error.
func TestWaitEndsOnContextOrStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(nil, 1)
		if err := p.Wait(t.Context(), 1000, nil); err != nil {
			t.Error(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if err := p.Wait(ctx, 1, nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		stopped, asked := errors.New("stopped"), 0
		err := p.Wait(t.Context(), 1, func() error {
			if asked++; asked > 3 {
				return stopped
			}
			return nil
		})
		if err != stopped {
			t.Error(err)
		}
	})
}

// Raising the rate shortens the delay for bytes that were admitted at the lower rate. Lowering it
// affects only later bytes.
func TestRaisedRateShortensPendingWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(nil, 1)
		took := func(n int64) time.Duration {
			began := time.Now()
			if err := p.Wait(t.Context(), n, nil); err != nil {
				t.Error(err)
			}
			return time.Since(began)
		}
		took(100_000) // more than a day's worth at 1 byte per second
		p.Set(1000)
		if d := took(1000); d != 100*time.Second {
			t.Errorf("100,000 bytes at 1,000 a second: %v", d)
		}
		p.Set(1)
		if d := took(1); d != time.Second {
			t.Errorf("1,000 bytes that went at 1,000 a second: %v", d)
		}
		p.Set(0)
		p.Set(1)
		if d := took(1); d != 0 {
			t.Errorf("after there was no limit: %v", d)
		}
	})
}

// Unlike Wait, Did also waits for the bytes of the last call.
func TestDidWaitsForTransferredBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, began := New(nil, 100), time.Now()
		for range 3 {
			if err := p.Did(t.Context(), 100); err != nil {
				t.Error(err)
			}
		}
		if took := time.Since(began); took != 3*time.Second {
			t.Errorf("3 seconds' worth took %v", took)
		}
	})
}
