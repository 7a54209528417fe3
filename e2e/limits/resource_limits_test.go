//go:build e2e

package limits

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/disktest"
	"minikv/e2e/internal/s3test"
)

// TestFullDisk checks I11 on a small real file system, through the S3 and REST APIs, and with a
// restart while the disk is full. It sets the reserve and the ballast; e2e/storage/space has the
// defaults.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	mnt := disktest.MountSmall(t, 640<<20)
	n := harness.Start(t, harness.Options{Data: filepath.Join(mnt, "data"),
		Env: map[string]string{"MINIKV_VOLUME_RESERVE": "64MiB", "MINIKV_BALLAST_SIZE": "32MiB"}})
	c, bucket := n.AWS(), n.Bucket(t)
	var kept []string
	var full error
	for i := 0; i < 400 && full == nil; i++ {
		key := fmt.Sprintf("fill/%03d", i)
		_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: bytes.NewReader(harness.Noise(uint64(i), 4<<20))})
		if err == nil {
			kept = append(kept, key)
		}
		full = err
	}
	harness.RequireStatus(t, full, 507, "InsufficientStorage")
	require.Greater(t, len(kept), 10)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, n.REST+"/rest-key", bytes.NewReader(harness.Noise(1, 1<<20)))
	require.NoError(t, err)
	req.SetBasicAuth(harness.RootUser, harness.RootPassword)
	resp, err := n.HTTPClient().Do(req)
	require.NoError(t, err)
	var body struct{ Code, Message string }
	require.NoError(t, json.NewDecoder(resp.Body).Decode(&body))
	require.NoError(t, resp.Body.Close())
	require.Equal(t, 507, resp.StatusCode)
	require.NotEmpty(t, body.Message)

	check := func() {
		list, err := c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: &bucket})
		require.NoError(t, err)
		require.Len(t, list.Contents, len(kept))
		for i, key := range kept {
			require.True(t, bytes.Equal(harness.Noise(uint64(i), 4<<20), harness.Get(t, c, bucket, key)), key)
		}
	}
	check()
	n.Restart()
	check()
	for _, key := range kept {
		_, err := c.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &bucket, Key: &key})
		require.NoError(t, err, "deletes go on when the disk is full")
	}
}

// A first start on a full disk must fail with an error that names the directory and the remedy. It
// must not leave the directory half initialized, so a start succeeds once there is space.
func TestFirstStartOnFullDisk(t *testing.T) {
	t.Parallel()
	mnt := disktest.MountSmall(t, 640<<20)
	filler := filepath.Join(mnt, "filler")
	f, err := os.Create(filler)
	require.NoError(t, err)
	err = nil
	for block := make([]byte, 1<<20); err == nil; {
		_, err = f.Write(block)
	}
	require.ErrorIs(t, err, syscall.ENOSPC)
	_ = f.Close() // the error is irrelevant, because the disk is full
	data := filepath.Join(mnt, "data")
	out := harness.ServeFails(t, nil, "--data", data, "--s3", "127.0.0.1:0", "--rest", "127.0.0.1:0")
	for _, part := range []string{"no space left on the disk of " + data, "--data", "ballast.size", "8 MiB"} {
		require.Contains(t, out, part)
	}
	require.NoError(t, os.Remove(filler))
	n := harness.Start(t, harness.Options{Data: data})
	require.NoError(t, harness.PutKey(t.Context(), n.AWS(), n.Bucket(t), "k", []byte("v")))
}

// killDuringUpload kills the server once it has stored a part of an upload, so that it sends no
// abort.
func killDuringUpload(t *testing.T, n *harness.Node, bucket string) {
	before := liveBytes(t, n)
	ctx, cancel := context.WithCancel(t.Context())
	pr, pw := io.Pipe()
	done := make(chan error, 1)
	go func() {
		err := s3test.PutStream(ctx, n, bucket, "aborted", pr, 64<<20)
		_ = pr.CloseWithError(io.ErrClosedPipe)
		done <- err
	}()
	if _, err := pw.Write(harness.Noise(2, 20<<20)); err != nil {
		t.Fatalf("the upload ended early: %v", <-done)
	}
	harness.Eventually(t, time.Minute, "the aborted upload has prepared blobs", func() error {
		if liveBytes(t, n) <= before {
			return fmt.Errorf("%d live bytes, as before", before)
		}
		return nil
	})
	n.Kill()
	cancel()
	_ = pw.CloseWithError(io.ErrClosedPipe)
	require.Error(t, <-done)
}

func TestRestartFreesAnInterruptedUploadUnlessTheStoreWasRestored(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Env: map[string]string{"MINIKV_LOG_LEVEL": "debug"}})
	bucket := n.Bucket(t)
	killDuringUpload(t, n, bucket)
	n.Run()
	harness.AwaitLog(t, n, "deleted the data of interrupted uploads")
	require.Zero(t, liveBytes(t, n))

	backup := filepath.Join(t.TempDir(), "backup")
	require.Zero(t, n.CLI(t, "backup", backup).Code)
	killDuringUpload(t, n, bucket)
	require.NoError(t, os.RemoveAll(filepath.Join(n.Data, "coordinator")))
	restore := harness.Command(t, nil, "restore", backup, "--data", n.Data)
	require.Zero(t, restore.Code, restore.Err)
	n.Run()
	harness.AwaitLog(t, n, "the data of interrupted uploads stays")
	require.NotZero(t, liveBytes(t, n), "a newer backup may know these blobs")
}

// TestOrphansAreCollected checks that the blobs of an interrupted upload are deleted after the
// restart, and that published objects remain, also across restarts (I6).
func TestOrphansAreCollected(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Env: map[string]string{
		"MINIKV_EPOCH_INTERVAL": "200ms", "MINIKV_QUEUE_DELAY": "100ms", "MINIKV_SOFT_DELETE_PERIOD": "off", "MINIKV_COLLECT_INTERVAL": "200ms"}})
	c, bucket := n.AWS(), n.Bucket(t)
	kept := harness.Noise(1, 9<<20)
	_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: aws.String("kept"), Body: bytes.NewReader(kept)})
	require.NoError(t, err)
	before := liveBytes(t, n)
	killDuringUpload(t, n, bucket)
	n.Run()
	harness.Eventually(t, 2*time.Minute, "the orphans are gone", func() error {
		if got := liveBytes(t, n); got > before {
			return fmt.Errorf("%d live bytes, %d before", got, before)
		}
		return nil
	})
	require.True(t, bytes.Equal(kept, harness.Get(t, c, bucket, "kept")))
	n.Restart()
	require.True(t, bytes.Equal(kept, harness.Get(t, c, bucket, "kept")))

	// Deleted objects and aborted uploads free their bytes as well.
	up, err := c.CreateMultipartUpload(t.Context(), &s3.CreateMultipartUploadInput{Bucket: &bucket, Key: aws.String("mp")})
	require.NoError(t, err)
	_, err = c.UploadPart(t.Context(), &s3.UploadPartInput{Bucket: &bucket, Key: aws.String("mp"), UploadId: up.UploadId, PartNumber: aws.Int32(1), Body: bytes.NewReader(kept)})
	require.NoError(t, err)
	_, err = c.AbortMultipartUpload(t.Context(), &s3.AbortMultipartUploadInput{Bucket: &bucket, Key: aws.String("mp"), UploadId: up.UploadId})
	require.NoError(t, err)
	_, err = c.DeleteObjects(t.Context(), &s3.DeleteObjectsInput{Bucket: &bucket, Delete: &types.Delete{Objects: []types.ObjectIdentifier{{Key: aws.String("kept")}}}})
	require.NoError(t, err)
	harness.Eventually(t, 2*time.Minute, "deleted bytes are gone", func() error {
		if got := liveBytes(t, n); got != 0 {
			return fmt.Errorf("%d live bytes", got)
		}
		return nil
	})
}

// liveBytes returns the metric minikv_volume_bytes, the size of the volume's live blobs.
func liveBytes(t *testing.T, n *harness.Node) int64 {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, n.REST+"/metrics", nil)
	require.NoError(t, err)
	req.SetBasicAuth(harness.RootUser, harness.RootPassword)
	resp, err := n.HTTPClient().Do(req)
	require.NoError(t, err)
	defer func() { _ = resp.Body.Close() }()
	b, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); len(f) == 2 && strings.HasPrefix(f[0], "minikv_volume_bytes") {
			v, err := strconv.ParseFloat(f[1], 64)
			require.NoError(t, err)
			return int64(v)
		}
	}
	t.Fatalf("no minikv_volume_bytes in the metrics (status %d)", resp.StatusCode)
	return 0
}
