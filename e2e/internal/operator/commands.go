// Package operator does to a real minikv process what an operator would: it runs commands, waits
// for a status, and follows its advice. Begin reading at [Run].
package operator

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/minio/minioadmin"
)

// Run runs a minikv command, and fails the test unless it exits with the given code. It returns
// the standard output followed by the standard error.
func Run(t *testing.T, n *harness.Node, code int, args ...string) string {
	t.Helper()
	r := n.Ask(t, args...)
	require.Equal(t, code, r.Code, "%v: %s%s", args, r.Out, r.Err)
	return r.Out + r.Err
}

// RunJSON runs a minikv command with --json, and decodes its output. The command must succeed.
func RunJSON[A any](t *testing.T, n *harness.Node, args ...string) (a A) {
	t.Helper()
	require.NoError(t, json.Unmarshal([]byte(Run(t, n, 0, append(args, "--json")...)), &a))
	return a
}

// MinIOAdmin returns a client for MinIO's admin API on the node, with root's credentials.
func MinIOAdmin(n *harness.Node) *minioadmin.Client {
	return &minioadmin.Client{URL: n.S3, AccessKey: harness.RootUser, SecretKey: harness.RootPassword, HTTP: http.DefaultClient}
}

// TransferEnv returns the environment of minikv import and minikv export for the store of n. Both
// sides get the credentials of root.
func TransferEnv(n *harness.Node) map[string]string {
	return map[string]string{
		"AWS_ACCESS_KEY_ID": harness.RootUser, "AWS_SECRET_ACCESS_KEY": harness.RootPassword,
		"MINIKV_ACCESS_KEY": harness.RootUser, "MINIKV_SECRET_KEY": harness.RootPassword, "MINIKV_S3_ENDPOINT": n.S3,
		"MINIKV_ENDPOINT": n.REST,
	}
}

// MustRun runs a minikv command that must succeed, and returns its standard output. Unlike Run, it
// does not retry while the cluster is unavailable.
func MustRun(t *testing.T, n *harness.Node, args ...string) string {
	t.Helper()
	r := n.CLI(t, args...)
	require.Zero(t, r.Code, "minikv %s: %+v", args, r)
	return r.Out
}

// StartAll starts stopped nodes together, and waits until all are ready.
func StartAll(t *testing.T, nodes ...*harness.Node) {
	t.Helper()
	for _, n := range nodes {
		require.NoError(t, n.Launch())
	}
	for _, n := range nodes {
		n.WaitReady()
	}
}

// SwitchRelease stops the nodes and starts them again on the same data. They run their earlier
// release if release is true, and the binary under test otherwise.
func SwitchRelease(t *testing.T, release bool, nodes ...*harness.Node) {
	t.Helper()
	for _, n := range nodes {
		require.NoError(t, n.Stop())
		n.SetRelease(release)
	}
	StartAll(t, nodes...)
}

// TakeBackup writes a metadata backup, and returns its path.
func TakeBackup(t *testing.T, n *harness.Node) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "backup")
	MustRun(t, n, "backup", file)
	return file
}

// RestoreDisks stops a single-process server, restores a metadata backup onto the given disks, and
// starts the server again.
func RestoreDisks(t *testing.T, n *harness.Node, backup string, disks []string) {
	t.Helper()
	require.NoError(t, n.Stop())
	args := []string{"restore", backup}
	for _, path := range disks {
		require.NoError(t, os.RemoveAll(filepath.Join(path, "coordinator")))
		args = append(args, "--data", path)
	}
	MustRun(t, n, args...)
	n.Run()
}

// WatchedBucket creates a bucket with a change feed, and returns the position at which the feed
// begins.
func WatchedBucket(t *testing.T, n *harness.Node, bucket string) (position string) {
	_, err := n.AWS(harness.Retries).CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &bucket})
	require.NoError(t, err)
	return regexp.MustCompile(`--after (\S+)`).FindStringSubmatch(Run(t, n, 0, "watch", bucket, "--no-follow"))[1]
}
