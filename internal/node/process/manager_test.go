package process

import (
	"context"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
)

// fakeManager returns a Manager that is connected to a test socket, and a function that reads the
// next notification from it.
func fakeManager(t *testing.T) (*Manager, func() string) {
	socket := filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	t.Setenv("NOTIFY_SOCKET", socket)
	return ServiceManager(zap.NewNop()), func() string {
		b := make([]byte, 4096)
		require.NoError(t, conn.SetReadDeadline(time.Now().Add(20*time.Second)))
		n, err := conn.Read(b)
		require.NoError(t, err)
		return string(b[:n])
	}
}

func TestManagerSendsNotifications(t *testing.T) {
	m, heard := fakeManager(t)
	m.Ready("serves S3\non 127.0.0.1:9000")
	require.Equal(t, "READY=1\nSTATUS=serves S3 on 127.0.0.1:9000", heard())
	before := monotonic()
	m.Reloading()
	require.Regexp(t, `^RELOADING=1\nMONOTONIC_USEC=\d+$`, heard())
	require.GreaterOrEqual(t, monotonic(), before)
	m.Stopping("ends", 40*time.Second)
	require.Equal(t, "STOPPING=1\nSTATUS=ends\nEXTEND_TIMEOUT_USEC=40000000", heard())

	t.Setenv("NOTIFY_SOCKET", "")
	nobody := ServiceManager(zap.NewNop())
	require.False(t, nobody.Listens())
	nobody.Ready("")
}

// The watchdog is not notified while the liveness check hangs.
func TestWatchdogIsNotifiedOnlyAfterAliveReturns(t *testing.T) {
	m, heard := fakeManager(t)
	t.Setenv("WATCHDOG_USEC", "40000")
	ctx, cancel := context.WithCancel(t.Context())
	asked, answer, ended := make(chan struct{}), make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		m.Watch(ctx, func() { asked <- struct{}{}; <-answer })
	}()
	for range 3 {
		<-asked
		m.Status("nothing before it") // this would arrive second if the watchdog had been notified
		require.Equal(t, "STATUS=nothing before it", heard())
		answer <- struct{}{}
		require.Equal(t, "WATCHDOG=1", heard())
	}
	<-asked
	cancel()
	answer <- struct{}{}
	<-ended

	t.Setenv("WATCHDOG_USEC", "")
	m.Watch(t.Context(), func() { t.Error("nobody watches") })
}
