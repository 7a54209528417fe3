package rpc

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/certs"
	"minikv/internal/object"
)

// helloGRPC returns the hello message of a gRPC client that does not know the secret.
func helloGRPC() []byte {
	return append(append([]byte("mkvhello\x01\x01\x07\x01\x00\x00\x00\x00"), make([]byte, 32)...), 'x')
}

// idleWithoutProof sets up HTTP/2 on a new connection without proving the secret, and then only
// replies to pings. It returns the error that ended the connection.
func idleWithoutProof(t *testing.T, ca *testCA, addr string) error {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	if cfg := clientTLS(t, ca); cfg != nil {
		conn = tls.Client(conn, cfg)
	}
	if _, err = conn.Write(helloGRPC()); err != nil {
		return err
	}
	if _, err = io.ReadFull(conn, make([]byte, 80)); err != nil {
		return err
	}
	if _, err = conn.Write([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00")); err != nil {
		return err
	}
	for {
		var h [9]byte
		if _, err := io.ReadFull(conn, h[:]); err != nil {
			return err
		}
		b := make([]byte, int(h[0])<<16|int(h[1])<<8|int(h[2]))
		if _, err := io.ReadFull(conn, b); err != nil {
			return err
		}
		if ping := h[3] == 6 && h[4] == 0; ping {
			_, _ = conn.Write(append([]byte{0, 0, 8, 6, 1, 0, 0, 0, 0}, b...))
		}
	}
}

// The server closes a gRPC connection on which no call proves the secret, even if the client
// replies to pings (S5). An authenticated peer stays connected.
func TestUnauthenticatedConnsTimeOut(t *testing.T) {
	t.Parallel()
	withAndWithoutTLS(t, func(t *testing.T, ca *testCA) {
		t.Parallel()
		// A peer gets as long to prove the secret as to connect.
		addr := serve(t, ServerConfig{Security: node(t, ca, "n1", certs.AllRoles), authTimeout: dialTimeout}, func(s *Server) {
			RegisterVolumes(s, newMemVolume().local())
		})
		var dialed connCutter
		p := newPool(t, node(t, ca, "x", certs.AllRoles))
		dialed.wrap(p)
		c, err := NewVolumeClient(p, addr, "", VolumeRef{})
		require.NoError(t, err)
		connectGRPC(t, c)
		_, err = c.Prepare(t.Context(), blobID(1), object.Epochs{}, [][]byte{randomBytes(FrameMax)})
		require.NoError(t, err)

		// Once a later connection has timed out, the peer's connections are older than the timeout.
		require.ErrorIs(t, idleWithoutProof(t, ca, addr), io.EOF)
		_, err = c.Stats(t.Context())
		require.NoError(t, err)
		_, err = c.ReadAt(t.Context(), blobID(1), make([]byte, FrameMax), 0)
		require.NoError(t, err)
		dialed.mu.Lock()
		defer dialed.mu.Unlock()
		require.Len(t, dialed.conns, 2, "one connection for calls and one for blobs")
	})
}
