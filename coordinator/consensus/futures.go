package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"minikv/internal/errs"
)

// futures tracks the goroutines that wait for Raft futures. Raft resolves every future while it
// runs and its disk responds, but may leave futures unresolved once it has shut down. Node.Close
// therefore waits for these goroutines, for a grace period, before it shuts Raft down.
type futures struct {
	mu      sync.Mutex // guards the fields below
	pending int
	drained chan struct{} // closed when closing is set and pending is 0
	closing bool
}

// wait calls start on a new goroutine, and returns a channel that receives the error of its future.
// Once the node is closing, start is not called and the channel receives raft.ErrRaftShutdown.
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

// close refuses new futures, and waits up to grace for the pending ones.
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
