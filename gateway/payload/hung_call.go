package payload

import (
	"context"
	"time"
)

// hungCallGrace is how long a call to a volume is waited for after its context has ended.
const hungCallGrace = 250 * time.Millisecond

// callOrAbandon makes a call to a volume that may hang in a system call, where it does not see its
// context end. left reports that the call is still running: its buffers must never be used again
// (P7).
func callOrAbandon(ctx context.Context, call func() error) (hung bool, err error) {
	done := make(chan error, 1)
	go func() { done <- call() }()
	select {
	case err := <-done:
		return false, err
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return false, err
	case <-time.After(hungCallGrace):
		return true, ctx.Err()
	}
}
