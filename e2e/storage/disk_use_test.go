//go:build e2e

package storage

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// du returns the disk space of the nodes' data directories, in bytes.
func du(t require.TestingT, nodes ...*harness.Node) (total uint64) {
	args := []string{"-skc"}
	for _, n := range nodes {
		args = append(append(args, n.Data), n.Disks...) // du counts a directory only once
	}
	out, err := exec.Command("du", args...).Output()
	require.NoError(t, err)
	fields := strings.Fields(string(out))
	_, err = fmt.Sscan(fields[len(fields)-2], &total)
	require.NoError(t, err)
	return total << 10
}

// writeEachKind stores 20 MiB of objects, 15 of history, 10 of uploads and 5 of deleted data. Each
// body has padding more bytes, which compress to nothing.
func writeEachKind(t *testing.T, n *harness.Node, padding int) {
	c, bucket, noHistory := n.AWS(), n.Bucket(t), "minikv"
	body := append(bytes.Repeat([]byte("a"), padding), harness.Noise(1, 5<<20)...)
	for _, key := range []string{"a", "a", "a", "a", "b", "c"} {
		require.NoError(t, harness.PutKey(t.Context(), c, bucket, key, body))
	}
	if padding == 0 { // a copy takes no space, but it would skew the estimate for compressed data
		_, err := c.CopyObject(t.Context(), &s3.CopyObjectInput{Bucket: &bucket, Key: aws.String("e"), CopySource: aws.String(bucket + "/b")})
		require.NoError(t, err)
	}
	upload := harness.NewUpload(t, c, &bucket, "upload")
	upload.Must(1, body)
	upload.Must(2, body)
	require.NoError(t, n.Operate(ops.UndoSet.Name, &ops.UndoSetRequest{Bucket: noHistory, Period: "off"}, new(any)))
	for range 2 {
		require.NoError(t, harness.PutKey(t.Context(), c, noHistory, "d", body))
	}
}

// requireDiskUse compares the status with du of the nodes, and with the data of writeEachKind.
func requireDiskUse(t *testing.T, overhead float64, missing []string, nodes ...*harness.Node) {
	const mib = 1 << 20
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		var st ops.StatusAnswer
		require.NoError(t, nodes[0].Operate(ops.Status.Name, &ops.None{}, &st))
		use := st.DiskUse
		require.NotNil(t, use)
		require.Equal(t, missing, use.Missing)
		require.InDelta(t, du(t, nodes...), use.Total, mib)
		require.Equal(t, use.Total, use.Objects+use.History+use.Uploads+use.Reclaimable+use.Metadata+use.Preallocated)
		want := []float64{20 * mib * overhead, 15 * mib * overhead, 10 * mib * overhead, 5 * mib * overhead}
		require.InDeltaSlice(t, want, []uint64{use.Objects, use.History, use.Uploads, use.Reclaimable}, 2*mib, "%+v", use)
	}, time.Minute, 200*time.Millisecond)
	out := nodes[0].CLI(t, "status").Out
	require.Regexp(t, `\non disk  .* objects, .* history, .* uploads,\s+.* reclaimable, .* metadata, .* preallocated\n`, out)
}

func TestDiskUseAddsUp(t *testing.T) {
	t.Parallel()
	t.Run("one disk", func(t *testing.T) {
		n := harness.Start(t, harness.Options{})
		writeEachKind(t, n, 0)
		requireDiskUse(t, 1, nil, n)
		n.Kill()
		n.Run()
		requireDiskUse(t, 1, nil, n)
	})
	t.Run("compressed", func(t *testing.T) {
		n := harness.Start(t, harness.Options{Args: []string{"--compression", "on"}})
		writeEachKind(t, n, 10<<20)
		requireDiskUse(t, 1, nil, n)
	})
	t.Run("2+2", func(t *testing.T) {
		n := harness.Start(t, harness.Options{Disks: 4, Args: []string{"--code", "2+2"}})
		writeEachKind(t, n, 0)
		requireDiskUse(t, 2, nil, n)
	})
	t.Run("cluster", func(t *testing.T) {
		nodes := harness.StartCluster(t, 3, nil, harness.StableLeader).Nodes
		writeEachKind(t, nodes[0], 0)
		requireDiskUse(t, 3, nil, nodes...)
		nodes[2].Kill()
		requireDiskUse(t, 2, []string{"n3"}, nodes[:2]...)
	})
}

func TestFullStoreHasNoUsableSpace(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Data: harness.SmallDisk(t, "100m") + "/data"})
	c, bucket := n.AWS(), n.Bucket(t)
	var err error
	for i := 0; err == nil; i++ {
		err = harness.PutKey(t.Context(), c, bucket, fmt.Sprint(i), harness.Noise(1, 1<<20))
	}
	harness.RequireStatus(t, err, 507, "InsufficientStorage")
	require.Contains(t, n.CLI(t, "status").Out, "space    none left for new objects")
}

func TestCompactReportsWhatDuShows(t *testing.T) {
	t.Parallel()
	const size, objects = 60_000, 1000 // too small for holes
	n := harness.Start(t, harness.Options{Args: []string{"--soft-delete.period", "off", "--queue.delay", "0s"}})
	c, bucket := n.AWS(), n.Bucket(t)
	for i := range objects {
		require.NoError(t, harness.PutKey(t.Context(), c, bucket, fmt.Sprint(i), harness.Noise(1, size)))
	}
	for i := 0; i < objects; i += 3 {
		_, err := c.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &bucket, Key: aws.String(fmt.Sprint(i))})
		require.NoError(t, err)
	}
	harness.StatusShows(t, n, "an empty deletion queue", func(st ops.StatusAnswer) bool { return st.Counts.Queued == 0 })
	before := int64(du(t, n))
	var a ops.CompactAnswer
	require.NoError(t, json.Unmarshal([]byte(n.CLI(t, "compact", "--json").Out), &a))
	require.InDelta(t, max(0, before-int64(du(t, n))), a.Volumes[0].FreedBytes, 4<<20)
	require.Positive(t, a.Volumes[0].CopiedBytes)
}
