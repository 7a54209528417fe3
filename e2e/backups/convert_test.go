//go:build e2e

package backups

import (
	"io"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// convertTo converts all objects to a code, and waits until their old data is deleted.
func convertTo(t *testing.T, n *harness.Node, code string, exit int) (ops.ConvertPlanAnswer, ops.ConvertStatusAnswer) {
	t.Helper()
	run(t, n, 0, "storage", "set", "--code", code)
	plan := answer[ops.ConvertPlanAnswer](t, n, 0, "convert", "start", "--no-backup")
	done := answer[ops.ConvertStatusAnswer](t, n, exit, "convert", "status", "--wait")
	harness.StatusShows(t, n, "an empty deletion queue", func(st ops.StatusAnswer) bool { return st.Counts != nil && st.Counts.Queued == 0 })
	return plan, done
}

// I25
func TestConversionChangesNothingThatClientsSee(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Disks: 6, Args: inDirectory(t).serveFlags("--code", "4+2", "--queue.delay", "0s")})
	contents := fillWithEverything(t, n)
	require.Contains(t, run(t, n, 1, "convert", "start").Err, "--no-backup")
	createBucket(t, n.AWS(), "slow", false)
	body := harness.Noise(9, 47<<20) // much more than the buffers of the gateway and the socket
	put(t, n, "slow", "sse-s3", body)
	download, err := n.AWS().GetObject(t.Context(), &s3.GetObjectInput{Bucket: new("slow"), Key: new("sse-s3")})
	require.NoError(t, err)
	defer download.Body.Close()

	for i, to := range []struct {
		code string
		exit int // the history keeps its data in 4+2
	}{{"replicas", 8}, {"4+2", 0}} {
		plan, done := convertTo(t, n, to.code, to.exit)
		require.Greater(t, plan.Bytes, uint64(len(body)))
		require.Equal(t, []uint64{plan.Bytes, plan.HeldBytes}, []uint64{done.ConvertedBytes, done.HeldBytes})
		require.Equal(t, to.code, answer[ops.StorageUsageAnswer](t, n, 0, "storage", "usage", "slow").Pools[0].Code)
		require.Zero(t, answer[ops.ConvertPlanAnswer](t, n, 0, "convert", "plan").Runs)
		half := make([]byte, len(body)/2)
		_, err := io.ReadFull(download.Body, half)
		require.NoError(t, err)
		require.True(t, string(half) == string(body[i*len(half):][:len(half)]))
		contents.requireIn(t, n)
	}
}
