package harness

import (
	"net/http"
	"os/exec"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/internal/minio/minioadmin"
	"minikv/internal/testutil/testenv"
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
	AwaitMinIO(t, n.S3)
	return n
}

// AwaitMinIO waits until the MinIO at an address serves S3 and has loaded its identities. It serves
// requests earlier than that, but the load then hides the users that were added in the meantime.
func AwaitMinIO(t *testing.T, address string) {
	t.Helper()
	client := (&Node{S3: address}).AWS()
	admin := minioadmin.Client{URL: address, AccessKey: RootUser, SecretKey: RootPassword, HTTP: http.DefaultClient}
	Eventually(t, 3*time.Minute, "MinIO", func() error {
		if _, err := client.ListBuckets(t.Context(), &s3.ListBucketsInput{}); err != nil {
			return err
		}
		// This call blocks until the load has finished.
		return admin.Do(t.Context(), minioadmin.Call{Method: http.MethodGet, Path: "list-users"}, nil)
	})
}
