//go:build e2e

package deploy

import (
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestSystemdUnitRestartsAfterWatchdogAbort checks that, with the environment of
// deploy/minikv.service, the watchdog's SIGABRT terminates the process by that signal. It must not
// produce the exit code for invalid settings, because systemd does not restart the service after
// that code.
func TestSystemdUnitRestartsAfterWatchdogAbort(t *testing.T) {
	t.Parallel()
	if harness.Tiers() {
		t.Skip("it needs a process of its own")
	}
	unit, err := os.ReadFile("../../deploy/minikv.service")
	require.NoError(t, err)
	setting := func(name string) string {
		m := regexp.MustCompile(`(?m)^` + name + `=(.*)`).FindSubmatch(unit)
		require.NotNil(t, m, name)
		return string(m[1])
	}
	env := map[string]string{"GOTRACEBACK": setting("Environment=GOTRACEBACK")}
	invalid := harness.Command(t, env, "serve", "--data", t.TempDir(), "--fsync", "sometimes")
	require.Equal(t, setting("RestartPreventExitStatus"), strconv.Itoa(invalid.Code))

	require.Equal(t, "0", setting("LimitCORE"), "a core dump would contain keys")
	n := harness.Start(t, harness.Options{Env: env, Wrap: func(cmd *exec.Cmd) {
		cmd.Path, cmd.Args = "/bin/sh", append([]string{"sh", "-c", `ulimit -c 0; exec "$0" "$@"`}, cmd.Args...)
	}})
	require.NoError(t, syscall.Kill(n.Pid(), syscall.SIGABRT))
	var exit *exec.ExitError
	require.ErrorAs(t, n.Wait(t.Context()), &exit)
	require.Equal(t, syscall.SIGABRT, exit.Sys().(syscall.WaitStatus).Signal())
}
