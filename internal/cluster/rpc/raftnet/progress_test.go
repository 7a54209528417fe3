package raftnet

import (
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// A call outlasts its deadline while the peer reads, and fails in time once the peer stops (N6).
func TestCallsFailOnlyWithoutProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const parts, timeout = 8, 10 * time.Second
		near, far := net.Pipe()
		defer near.Close()
		c := &progressConn{Conn: near, writeMax: time.Minute}
		go func() {
			for range parts {
				time.Sleep(timeout / 2)
				if _, err := io.CopyN(io.Discard, far, progressBytes); err != nil {
					t.Error(err)
				}
			}
		}()
		require.NoError(t, c.SetDeadline(time.Now().Add(timeout)))
		_, err := c.Write(make([]byte, parts*progressBytes))
		require.NoError(t, err)

		failsAfter := func(want time.Duration, call func([]byte) (int, error)) {
			began := time.Now()
			_, err := call(make([]byte, 1))
			require.ErrorIs(t, err, os.ErrDeadlineExceeded)
			require.Equal(t, want, time.Since(began))
		}
		failsAfter(timeout, c.Read)
		failsAfter(timeout, c.Write)

		require.NoError(t, c.SetDeadline(time.Now().Add(time.Hour))) // as for a large snapshot
		failsAfter(time.Minute, c.Write)
		failsAfter(time.Hour, c.Read)
	})
}
