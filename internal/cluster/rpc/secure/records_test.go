package secure

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/certs"
)

// countedConn counts the writes that reach the network.
type countedConn struct {
	net.Conn
	writes atomic.Int64
}

func (c *countedConn) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

// pipeWithTLS connects two nodes over net.Pipe, where a write blocks until it is read.
func pipeWithTLS(t *testing.T) (client, server net.Conn, raw *countedConn) {
	t.Helper()
	ca := newTestCA(t)
	a, b := net.Pipe()
	t.Cleanup(func() { a.Close(); b.Close() })
	raw = &countedConn{Conn: a}
	accepting, done := ca.node(t, "b", certs.AllRoles), make(chan error, 1)
	go func() {
		var err error
		server, _, err = accepting.Server(t.Context(), b, GRPC, Accept{})
		done <- err
	}()
	client, _, err := ca.node(t, "a", certs.AllRoles).Client(t.Context(), raw, GRPC, Expect{})
	require.NoError(t, err)
	require.NoError(t, <-done)
	return client, server, raw
}

func TestLargeWritesGatherTheirRecords(t *testing.T) {
	client, server, raw := pipeWithTLS(t)
	data := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	for _, n := range []int{1, recordBytes, recordBytes + 1, gatherBytes, len(data)} {
		before, written := raw.writes.Load(), make(chan error, 1)
		go func() { written <- client.(TLSConn).WriteBuffers(data[:1], data[1:n]) }()
		got := make([]byte, n)
		_, err := io.ReadFull(server, got)
		require.NoError(t, err)
		require.NoError(t, <-written)
		require.True(t, bytes.Equal(data[:n], got), "%d bytes", n)
		require.LessOrEqual(t, raw.writes.Load()-before, int64(n/(256<<10)+1), "%d bytes", n)
	}
}

// After a failed write, TLS has counted records that were never sent, so all later writes must fail
// too.
func TestAFailedWriteEndsTheConnection(t *testing.T) {
	client, _, _ := pipeWithTLS(t)
	require.NoError(t, client.SetWriteDeadline(time.Unix(1, 0)))
	_, err := client.Write(make([]byte, 2*recordBytes))
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	require.NoError(t, client.SetWriteDeadline(time.Time{}))
	_, err = client.Write([]byte{1})
	require.Error(t, err)
}

func TestCloseInterruptsABlockedWrite(t *testing.T) {
	client, server, _ := pipeWithTLS(t)
	written := make(chan error)
	go func() {
		_, err := client.Write(make([]byte, 8*recordBytes))
		written <- err
	}()
	_, err := server.Read(make([]byte, 1)) // the write has begun
	require.NoError(t, err)
	require.NoError(t, client.Close())
	require.ErrorIs(t, <-written, io.ErrClosedPipe)
}
