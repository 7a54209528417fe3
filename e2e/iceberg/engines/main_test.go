// Package engines tests the Iceberg catalog against other implementations: it compares the metadata
// with that of iceberg-go's builder, and runs real clients and engines against the binary. It is a
// module of its own, because iceberg-go has many dependencies. `.ci/run full engines` runs it.
// Otherwise, set MINIKV_BIN: this module cannot build the binary.
package engines

import (
	"bytes"
	"context"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

func TestMain(m *testing.M) { harness.Main(m) }

const region = "us-east-1"

// warehouse is a bucket, and the way in which clients sign in to its catalog.
type warehouse struct {
	t      *testing.T
	node   *harness.Node
	bucket string
	signIn string // "oauth2", or the service name for SigV4
}

// withWarehouses runs a subtest for each way to sign in. Its network has only loopback, because
// engines can fall back to AWS's addresses.
func withWarehouses(t *testing.T, signIns []string, test func(*testing.T, warehouse)) {
	if !harness.InNetworkNamespace(t) {
		return
	}
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	node := harness.Start(t, harness.Options{Args: []string{"--iceberg"}})
	for _, signIn := range signIns {
		t.Run(signIn, func(t *testing.T) { test(t, warehouse{t, node, node.Bucket(t), signIn}) })
	}
}

// command returns a script that finds the warehouse in its environment.
func (w warehouse) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, testenv.Need(w.t, program), args...)
	cmd.Env = w.environment()
	return cmd
}

func (w warehouse) environment() []string {
	return []string{
		"HOME=" + w.t.TempDir(),
		"WAREHOUSE=" + w.bucket,
		"SIGN_IN=" + w.signIn,
		"AWS_ENDPOINT_URL=" + w.node.S3,
		"AWS_REGION=" + region,
		"AWS_ACCESS_KEY_ID=" + harness.RootUser,
		"AWS_SECRET_ACCESS_KEY=" + harness.RootPassword,
		"AWS_EC2_METADATA_DISABLED=true",
	}
}

// run returns the output of a script, which must succeed.
func (w warehouse) run(program string, args ...string) string {
	w.t.Helper()
	cmd := w.command(w.t.Context(), program, args...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	require.NoError(w.t, err, "%s\n%s", out, &stderr)
	return strings.TrimSpace(string(out))
}

// python runs functions of testdata/steps.py.
func (w warehouse) python(steps ...string) {
	w.t.Helper()
	w.run("pyiceberg-python", append([]string{"testdata/steps.py"}, steps...)...)
}
