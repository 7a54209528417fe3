package raftnet

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"
)

// newPlainTransport returns Raft's own TCP transport, which has no handshake.
func newPlainTransport(t *testing.T, log *zap.Logger) *raft.NetworkTransport {
	t.Helper()
	tr, err := raft.NewTCPTransportWithLogger("127.0.0.1:0", nil, 1, time.Minute, newLogger(log))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, tr.Close()) })
	return tr
}

// reset closes c with a TCP reset, as happens when a process exits with unread data.
func reset(t *testing.T, c net.Conn) {
	t.Helper()
	require.NoError(t, c.(*net.TCPConn).SetLinger(0))
	require.NoError(t, c.Close())
}

// Raft's codec hides the cause of a read error. A connection reset must still be recognized, so
// that a vote request is retried and no warning is logged.
func TestConnResetIsRecognizedThroughCodec(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	answered := make(chan net.Conn, 1)
	go func() {
		if c, err := l.Accept(); err == nil {
			_, _ = c.Read(make([]byte, 1))
			answered <- c
		}
	}()
	failed := make(chan error, 1)
	asking := newPlainTransport(t, zap.NewNop())
	go func() {
		failed <- asking.RequestVote("b", raft.ServerAddress(l.Addr().String()), &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{})
	}()
	reset(t, <-answered)
	err = <-failed
	require.Error(t, err)
	require.True(t, isBrokenConn(err), "%v", err)
	require.True(t, isConnClosed(err), "%v", err)

	core, logs := observer.New(zap.DebugLevel)
	asked := newPlainTransport(t, zap.New(core))
	c, err := net.Dial("tcp", string(asked.LocalAddr()))
	require.NoError(t, err)
	_, err = c.Write([]byte{0, 0x88}) // a truncated AppendEntries: only the header of a map of 8
	require.NoError(t, err)
	reset(t, c)
	require.Eventually(t, func() bool { return logs.Len() > 0 }, time.Minute, time.Millisecond)
	require.Equal(t, zapcore.DebugLevel, logs.All()[0].Level, "%v", logs.All())
	require.False(t, isConnClosed(io.ErrNoProgress))
}
