package memnet

import (
	"io"
	"net"
	"os"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func connect(t *testing.T) (client, server net.Conn) {
	host := new(Network).NewHost()
	return dial(t, host, host)
}

// After each request, net/http interrupts a read by setting a deadline in the past, and then clears
// the deadline. Later reads must not be affected.
func TestClearedDeadlineHasNoEffect(t *testing.T) {
	client, server := connect(t)
	go func() { _, _ = io.Copy(client, client) }()
	defer server.Close()
	b := make([]byte, 1)
	for i := range 100_000 {
		require.NoError(t, server.SetReadDeadline(time.Unix(1, 0)))
		if i%2 == 0 {
			runtime.Gosched()
		}
		require.NoError(t, server.SetReadDeadline(time.Time{}))
		_, err := server.Write(b)
		require.NoError(t, err)
		_, err = server.Read(b)
		require.NoError(t, err)
	}
}

func TestDeadlinesEndBlockedCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, _ := connect(t)
		require.NoError(t, client.SetDeadline(time.Now().Add(time.Second)))
		n, err := client.Write(make([]byte, bufferBytes+1))
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		require.Equal(t, bufferBytes, n)
		_, err = client.Read(make([]byte, 1))
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	})
}

func TestSentDataIsReadableAfterClose(t *testing.T) {
	client, server := connect(t)
	_, err := io.WriteString(client, "last words")
	require.NoError(t, err)
	require.NoError(t, client.Close())
	text, err := io.ReadAll(server)
	require.NoError(t, err)
	require.Equal(t, "last words", string(text))
	_, err = server.Write(text)
	require.Error(t, err)
	_, err = client.Read(text)
	require.ErrorIs(t, err, net.ErrClosed)
}
