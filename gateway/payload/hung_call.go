package payload

import (
	"context"
	"time"
)

// hungCallGrace is how long callOrAbandon waits for a call after its context is done.
const hungCallGrace = 250 * time.Millisecond

// remoteVolume is a Volume on another node. Its Prepare returns, and no longer uses its buffers,
// soon after its context is done, even if the node or its disk hangs.
type remoteVolume interface{ Remote() }

// mayHang reports whether a Prepare on v needs callOrAbandon, which costs a goroutine.
func mayHang(v Volume) bool {
	_, remote := v.(remoteVolume)
	return !remote
}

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
