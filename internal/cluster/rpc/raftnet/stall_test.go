package raftnet

import (
	"bytes"
	"io"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"minikv/internal/certs"
)

// A coordinator can connect however many silent connections there are (N1).
func TestSilentConnsDoNotLockOutCoordinators(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, ca *certs.CA) {
		a := newTransport(t, security(t, ca, "c1", coordinators, secret), "incarnation-a")
		b := newTransport(t, security(t, ca, "c2", coordinators, secret), "incarnation-b")
		respondToRPCs(t, b)
		for range 2 * handshakesMax {
			conn, err := net.Dial("tcp", string(b.LocalAddr()))
			require.NoError(t, err)
			defer conn.Close()
		}
		var resp raft.AppendEntriesResponse
		require.NoError(t, a.AppendEntries("incarnation-b", b.LocalAddr(), &raft.AppendEntriesRequest{Term: 1}, &resp))
		require.True(t, resp.Success)
	})
}

// stalledReader is a snapshot reader that blocks at the end of its data until end is closed.
type stalledReader struct {
	io.Reader
	end chan struct{}
}

func (s stalledReader) Read(p []byte) (int, error) {
	n, err := s.Reader.Read(p)
	if err == io.EOF {
		<-s.end
	}
	return n, err
}

// A leader that freezes while it sends a snapshot must not block the follower's main loop, or the
// follower could not vote for another leader (N5). Data that arrives after the timeout is not read.
func TestStalledSnapshotDoesNotBlockFollower(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, ca *certs.CA) {
		a := newTransport(t, security(t, ca, "c1", coordinators, secret), "incarnation-a")
		b := newTransport(t, security(t, ca, "c2", coordinators, secret), "incarnation-b")
		b.layer.stallTimeout = 100 * time.Millisecond
		end, sent := make(chan struct{}), make(chan error, 1)
		go func() {
			half := stalledReader{bytes.NewReader(make([]byte, 600<<10)), end}
			sent <- a.InstallSnapshot("incarnation-b", b.LocalAddr(), &raft.InstallSnapshotRequest{Size: 1 << 20}, &raft.InstallSnapshotResponse{}, half)
		}()
		r := <-b.Consumer()
		done := make(chan error, 1)
		go func() {
			_, err := io.Copy(io.Discard, r.Reader)
			_, _ = io.Copy(io.Discard, r.Reader) // Raft drains the reader in the same way
			r.Respond(&raft.InstallSnapshotResponse{}, err)
			done <- err
		}()
		select {
		case err := <-done:
			require.Error(t, err)
		case <-time.After(time.Minute):
			t.Error("the follower waits for the leader")
		}
		close(end)
		require.Error(t, <-sent)
	})
}

// The stall timeout does not apply between requests, so pooled connections stay open while idle.
func TestIdleConnsStayOpen(t *testing.T) {
	a := newTransport(t, security(t, nil, "c1", coordinators, secret), "incarnation-a")
	b := newTransport(t, security(t, nil, "c2", coordinators, secret), "incarnation-b")
	b.layer.stallTimeout = time.Millisecond
	respondToRPCs(t, b)
	for range 3 {
		var resp raft.AppendEntriesResponse
		require.NoError(t, a.AppendEntries("incarnation-b", b.LocalAddr(), &raft.AppendEntriesRequest{Term: 1}, &resp))
		<-time.After(20 * time.Millisecond)
	}
}
