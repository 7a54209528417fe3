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
	stallThreshold = 60 * time.Millisecond  // between two looks: the machine stood still, or its disk, or had no time for us
	stallTotalMin  = 250 * time.Millisecond // in all, to say anything
	stallsMax      = 10_000
)

// Stalls knows when the machine did not run, or its disk took very long: then times say nothing of
// minikv. All times of cluster tests are those of a machine that others use, too.
type Stalls struct {
	mu   sync.Mutex // guards what follows
	last time.Time
	all  []stall // the newest, at most stallsMax
}

type stall struct{ from, to time.Time }

// WatchStalls looks until the test ends: who wanted to look soon, and to write a byte, and did not
// Get to it for long, tells how long.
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

// Since is how long the machine stood still, in all, after a moment; 0: not long enough to matter.
func (s *Stalls) Since(began time.Time) (stood time.Duration) {
	s.recordProbe(time.Now()) // perhaps it has just gone on, and who looks has not yet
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
