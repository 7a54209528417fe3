//go:build e2e && long

package release

import (
	"bytes"
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
	"minikv/internal/vfs"
)

// TestTheFourthReleaseVerifiesAStoreWithDeletedObjects checks that an upgraded store gets no holes
// before minikv format raise, because release e603bd8 takes them for damage.
func TestTheFourthReleaseVerifiesAStoreWithDeletedObjects(t *testing.T) {
	t.Parallel()
	const (
		objects     = 64
		objectBytes = 2 << 20
		deleteEvery = 4 // leaves too little garbage for a compaction, which would remove any holes
	)
	args := []string{"--soft-delete.period=off", "--queue.delay=1s", "--collect.interval=1s"}
	n := harness.Start(t, harness.Options{Release: true, ReleaseCommit: harness.FourthRelease, Args: args})
	client, bucket := n.AWS(harness.Retries), n.Bucket(t)
	live := map[string][]byte{}
	for i := range objects {
		if i == objects/2 {
			switchNodes(t, false, n)
		}
		key := fmt.Sprint(i)
		live[key] = harness.Noise(uint64(i), objectBytes)
		require.NoError(t, harness.PutKey(t.Context(), client, bucket, key, live[key]))
	}
	deleteAndCollect := func(first, every int) {
		for i := first; i < objects; i += every {
			_, err := client.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &bucket, Key: new(fmt.Sprint(i))})
			require.NoError(t, err)
			delete(live, fmt.Sprint(i))
		}
		harness.StatusShows(t, n, "the blobs are deleted", func(st ops.StatusAnswer) bool {
			return st.Counts.Queued == 0 && st.Volumes[0].Blobs == uint64(len(live))
		})
		operator.MustRun(t, n, "compact", "--dead", "0.9")
	}
	verifyWith := func(binary string) ([]byte, error) {
		return exec.Command(binary, "volume", "verify", filepath.Join(n.Data, "volume-1")).CombinedOutput()
	}

	deleteAndCollect(0, deleteEvery)
	n.Kill() // the recovery of a segment frees its unused end
	n.Run()
	require.NoError(t, n.Stop())
	out, err := verifyWith(harness.BinaryOfRelease(t, harness.FourthRelease))
	require.NoError(t, err, "%s", out)
	n.SetRelease(true)
	n.Run()
	operator.MustRun(t, n, "verify", "--deep")
	for key, body := range live {
		require.True(t, bytes.Equal(body, harness.Get(t, client, bucket, key)), key)
	}
	operator.AwaitHealthy(t, n)

	// The same steps leave holes at the new level, so the checks above could have failed.
	switchNodes(t, false, n)
	operator.MustRun(t, n, "format", "raise")
	deleteAndCollect(1, 2*deleteEvery)
	operator.MustRun(t, n, "verify", "--deep")
	require.NoError(t, n.Stop())
	out, err = verifyWith(harness.Binary(t))
	require.NoError(t, err, "%s", out)
	if punches, _ := vfs.CanPunch(vfs.OS(), n.Data); punches {
		out, err = verifyWith(harness.BinaryOfRelease(t, harness.FourthRelease))
		require.Error(t, err, "%s", out)
	}
}
