package throttle

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestTickersFireTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := NewTicker(time.Second)
		defer first.Stop()
		time.Sleep(300 * time.Millisecond)
		second := NewTicker(time.Second)
		defer second.Stop()
		for range 3 {
			if a, b := <-first.C, <-second.C; !a.Equal(b) {
				t.Fatalf("ticks at %v and %v", a, b)
			}
		}
	})
}

func TestAlignKeepsOtherPausesExact(t *testing.T) {
	for _, pause := range []time.Duration{0, 50 * time.Millisecond, 1500 * time.Millisecond} {
		if got := Align(pause); got != pause {
			t.Errorf("%v became %v", pause, got)
		}
	}
}
