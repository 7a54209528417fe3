package harness

import (
	"os/exec"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/internal/testenv"
)

// StartMinIO starts a real MinIO server for the test. The script .ci/run installs its binary.
func StartMinIO(t *testing.T, env ...string) *Node {
	t.Helper()
	bin := testenv.Need(t, "minio")
	addr := FreePort(t)
	cmd := exec.Command(bin, "server", t.TempDir(), "--quiet", "--address", addr, "--console-address", FreePort(t))
	cmd.Env = []string{
		"HOME=" + t.TempDir(), "MINIO_ROOT_USER=" + RootUser, "MINIO_ROOT_PASSWORD=" + RootPassword,
		// The unreachable proxy keeps MinIO from contacting other hosts.
		"MINIO_UPDATE=off", "MINIO_BROWSER=off", "HTTPS_PROXY=http://127.0.0.1:9",
	}
	cmd.Env = append(cmd.Env, env...)
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	n := &Node{S3: "http://" + addr}
	Eventually(t, 3*time.Minute, "MinIO", func() error {
		_, err := n.AWS().ListBuckets(t.Context(), &s3.ListBucketsInput{})
		return err
	})
	return n
}
