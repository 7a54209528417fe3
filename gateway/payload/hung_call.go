package payload

import (
	"context"
	"time"
)

// hungCallGrace is how long callOrAbandon waits for a call after its context is done.
const hungCallGrace = 250 * time.Millisecond

// callOrAbandon runs a call to a volume, and stops waiting for it shortly after ctx is done,
// because a volume that hangs in a system call does not notice the cancellation. If hung is true,
// the call is still running, and its buffers must never be reused (P7).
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
