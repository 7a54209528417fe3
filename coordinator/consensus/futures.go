package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"minikv/internal/errs"
)

// futures owns the goroutines that wait for Raft. While Raft runs, and its disk does, it answers
// everything. After it has shut down it may leave questions without an answer. So Close waits for
// them first, as long as its grace lasts.
type futures struct {
	mu      sync.Mutex // guards what follows
	pending int
	drained chan struct{} // closed when n is 0 and the node closes
	closing bool
}

// wait asks Raft and gives the answer when it comes. Once the node closes nothing is asked:
// raft.ErrRaftShutdown.
func (f *futures) wait(start func() raft.Future) <-chan error {
	done := make(chan error, 1)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closing {
		done <- errs.WrapKind("consensus.wait", errs.Unavailable, raft.ErrRaftShutdown)
		return done
	}
	f.pending++
	go func() {
		done <- start().Error()
		f.ended()
	}()
	return done
}

func (f *futures) ended() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.pending--; f.pending == 0 && f.closing {
		close(f.drained)
	}
}

// close lets no more begin and waits for those that wait, at most for the grace.
func (f *futures) close(grace time.Duration) {
	f.mu.Lock()
	f.closing, f.drained = true, make(chan struct{})
	if f.pending == 0 {
		close(f.drained)
	}
	f.mu.Unlock()
	late := time.NewTimer(grace)
	defer late.Stop()
	select {
	case <-f.drained:
	case <-late.C:
	}
}
