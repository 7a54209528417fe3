//go:build e2e

package deploy

import (
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestServeNotifiesSystemd checks the messages that the server sends to systemd for readiness, the
// watchdog, a reload and the shutdown. TestStartingNodeReportsWhatItWaitsFor in e2e/cluster covers
// a node that has to wait for its peers.
func TestServeNotifiesSystemd(t *testing.T) {
	t.Parallel()
	if harness.Tiers() {
		t.Skip("it needs a process of its own")
	}
	socket, awaitMessage := harness.ServiceManager(t)
	n := harness.Start(t, harness.Options{Env: map[string]string{"NOTIFY_SOCKET": socket, "WATCHDOG_USEC": "200000"}})
	require.Contains(t, awaitMessage("READY=1"), "STATUS=serving S3 on "+strings.TrimPrefix(n.S3, "http://"))
	awaitMessage("WATCHDOG=1")
	require.NoError(t, syscall.Kill(n.Pid(), syscall.SIGHUP))
	awaitMessage("RELOADING=1\nMONOTONIC_USEC=")
	awaitMessage("READY=1")
	require.NoError(t, n.Stop())
	awaitMessage("STOPPING=1")
}
