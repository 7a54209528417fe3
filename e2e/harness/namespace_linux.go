package harness

import (
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/testutil/testenv"
)

// InMountNamespace reports whether the test is running in its own mount namespace. If it is not, it
// runs the test again in a child process that has one, and returns false. The child's mounts and
// loop devices disappear when it exits.
func InMountNamespace(t *testing.T) bool { return inNamespace(t, syscall.CLONE_NEWNS) }

// InNetworkNamespace is like InMountNamespace for a network that has only loopback.
func InNetworkNamespace(t *testing.T) bool {
	if !inNamespace(t, syscall.CLONE_NEWNET) {
		return false
	}
	out, err := exec.CommandContext(t.Context(), "ip", "link", "set", "lo", "up").CombinedOutput()
	require.NoError(t, err, "%s", out)
	return true
}

func inNamespace(t *testing.T, kind uintptr) bool {
	const inside = "MINIKV_TEST_NAMESPACE"
	if os.Getenv(inside) != "" {
		return true
	}
	if os.Geteuid() != 0 {
		testenv.Missing(t, "root, to create a namespace")
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	cmd.Env = append(os.Environ(), inside+"=1", "MINIKV_BIN="+Binary(t))
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: kind}
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	require.NoError(t, err)
	return false
}
