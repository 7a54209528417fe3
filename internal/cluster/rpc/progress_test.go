package rpc

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/object"
)

func TestVolumeWithHungDiskMakesNoProgress(t *testing.T) {
	for _, size := range []int{100, 1 << 20} {
		v, c := volumePair(t, nil)
		progresses := func() bool {
			before := c.progress.signs
			c.probe(c.peer, &c.progress.shared)
			c.probe(c.probePeer, &c.progress.dedicated)
			return c.progress.signs > before
		}
		require.True(t, progresses())

		arrived, release := make(chan struct{}), make(chan struct{})
		v.mu.Lock()
		v.before = func(context.Context) error {
			close(arrived)
			<-release
			return nil
		}
		v.mu.Unlock()
		prepared := make(chan error)
		go func() {
			_, err := c.Prepare(t.Context(), blobID(1), object.Epochs{}, [][]byte{randomBytes(size)})
			prepared <- err
		}()
		<-arrived
		whileHung := progresses()
		close(release)
		require.NoError(t, <-prepared)
		require.False(t, whileHung, "%d bytes", size)
		require.True(t, progresses())
	}
}

func TestRecoveredPeerGetsConcurrentPrepares(t *testing.T) {
	now := time.Now()
	p := &Peer{circuit: circuit{now: func() time.Time { return now }}}
	for range circuitFailures {
		p.circuit.done(unanswered)
	}
	require.False(t, p.allow(methodPrepare))

	now = now.Add(circuitMax)
	require.True(t, p.allow(methodStat))
	require.False(t, p.allow(methodStat))
	require.True(t, p.allow(methodReadAt))
	require.True(t, p.allow(methodPrepare))
	require.True(t, p.allow(methodSmall))
}
