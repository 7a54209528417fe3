package harness

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// WriteConfig writes a settings file and returns its path.
func WriteConfig(t *testing.T, yaml string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "minikv.yaml")
	require.NoError(t, os.WriteFile(path, []byte(yaml), 0o600))
	return path
}

// ServeFails runs "minikv serve" and returns its output. It fails the test unless the process exits
// on its own with a nonzero status.
func ServeFails(t *testing.T, env []string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, Binary(t), append([]string{"serve"}, args...)...)
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	require.Error(t, err, "%s", out)
	require.NoError(t, ctx.Err(), "it went on running: %s", out)
	return string(out)
}

// Suspend sends SIGSTOP to a process, and waits until it has stopped. On a busy machine, its
// threads can still run after the signal is sent.
func Suspend(p *os.Process) error {
	for {
		if err := p.Signal(syscall.SIGSTOP); err != nil {
			return err
		}
		if !isActive(p.Pid) {
			return nil
		}
		time.Sleep(time.Millisecond)
	}
}

var activeState = regexp.MustCompile(`(?m)^State:\s+[RSD]`)

// isActive reports whether /proc shows that a process has neither stopped nor ended.
func isActive(pid int) bool {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	return err == nil && activeState.Match(status)
}

// ServiceManager simulates systemd's notification socket. It returns the socket's path, and a
// function that waits for the next message with the given prefix.
func ServiceManager(t *testing.T) (socket string, waitFor func(what string) string) {
	socket = filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return socket, func(what string) string {
		require.NoError(t, conn.SetReadDeadline(time.Now().Add(2*time.Minute)))
		for b := make([]byte, 4096); ; {
			n, err := conn.Read(b)
			require.NoError(t, err, what)
			if message := string(b[:n]); strings.HasPrefix(message, what) {
				return message
			}
		}
	}
}
