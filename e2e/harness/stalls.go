package harness

import (
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	probeInterval  = 20 * time.Millisecond
	stallThreshold = 60 * time.Millisecond  // a longer gap between two probes counts as a stall
	stallTotalMin  = 250 * time.Millisecond // Since ignores stalls that add up to less
	stallsMax      = 10_000
)

// Stalls records the periods in which the test machine did not run the process or its disk was very
// slow. Cluster tests run on shared machines, and a duration that includes a stall says nothing
// about minikv.
type Stalls struct {
	mu   sync.Mutex // guards the fields below
	last time.Time
	all  []stall // the most recent stalls, at most stallsMax
}

type stall struct{ from, to time.Time }

// WatchStalls detects stalls until the test ends. A goroutine writes and syncs one byte at short
// intervals, and records a stall whenever such a probe finishes late.
func WatchStalls(t *testing.T) *Stalls {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "stalls"))
	require.NoError(t, err)
	s := &Stalls{last: time.Now()}
	end, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(probeInterval)
		defer tick.Stop()
		for {
			select {
			case <-end:
				return
			case <-tick.C:
			}
			if _, err := f.WriteAt([]byte{1}, 0); err == nil {
				_ = f.Sync()
			}
			s.recordProbe(time.Now())
		}
	}()
	t.Cleanup(func() {
		close(end)
		<-done
		_ = f.Close()
	})
	return s
}

func (s *Stalls) recordProbe(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.last) > stallThreshold {
		if len(s.all) == stallsMax {
			s.all = append(s.all[:0], s.all[stallsMax/2:]...)
		}
		s.all = append(s.all, stall{s.last, now})
	}
	s.last = now
}

// Since returns the total duration of the stalls after began, or 0 if it is too short to matter.
func (s *Stalls) Since(began time.Time) (stood time.Duration) {
	// A stall may have just ended, before the probing goroutine could record it.
	s.recordProbe(time.Now())
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.all {
		if x.to.After(began) {
			stood += min(x.to.Sub(x.from), x.to.Sub(began))
		}
	}
	if stood < stallTotalMin {
		return 0
	}
	return stood
}
