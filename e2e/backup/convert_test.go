//go:build e2e

package backup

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

func TestSmallestCodedBlobAppliesToUploadsAndConversions(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Disks: 4, Args: []string{"--code", "2+2", "--queue.delay", "0s", "--code-min-size", "2MiB"}})
	const middle, large = 1 << 20, 2 << 20
	createBucket(t, n.AWS(), "sizes", false)
	put(t, n, "sizes", "middle", harness.Noise(1, middle))
	put(t, n, "sizes", "large", harness.Noise(2, large))
	bytesByCode := func() map[string]uint64 {
		all := map[string]uint64{}
		for _, p := range answer[ops.StorageUsageAnswer](t, n, 0, "storage", "usage", "sizes").Pools {
			all[p.Code] = p.Bytes
		}
		return all
	}
	require.Equal(t, map[string]uint64{"replicas": middle, "2+2": large}, bytesByCode())
	require.Zero(t, answer[ops.ConvertPlanAnswer](t, n, 0, "convert", "plan").Runs)

	for _, step := range []struct {
		size string
		want map[string]uint64
	}{{"auto", map[string]uint64{"2+2": middle + large}}, {"4MiB", map[string]uint64{"replicas": middle + large}}} {
		n.Set("--code-min-size", step.size)
		n.Restart()
		plan, done := convertTo(t, n, "2+2", 0)
		require.Equal(t, plan.Bytes, done.ConvertedBytes)
		require.Equal(t, step.want, bytesByCode())
		require.Equal(t, harness.Noise(1, middle), harness.Get(t, n.AWS(), "sizes", "middle"))
	}
	require.Contains(t, harness.ServeFails(t, nil, "--data", t.TempDir(), "--code-min-size", "64KiB"), "128KiB to 8MiB")
}
