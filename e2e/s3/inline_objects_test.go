//go:build e2e

package s3

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// awaitInline writes a small object until it is stored inline. The first write can make the gateway
// raise the format level in the background, which succeeds only if all coordinators support inline
// data.
func awaitInline(t *testing.T, n *harness.Node, bucket string) {
	t.Helper()
	harness.Eventually(t, time.Minute, "a small object goes into the metadata", func() error {
		if err := harness.PutKey(t.Context(), n.AWS(harness.Retries), bucket, "first", []byte("first")); err != nil {
			return err
		}
		if r := n.CLI(t, "status", "--json"); !strings.Contains(r.Out, `"inline_objects":1,`) {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
}

// TestInlineObjects checks that objects of up to inline.max bytes are stored in the metadata and
// behave like other objects, also after kill -9 and after inline.max is set to 0.
func TestInlineObjects(t *testing.T) {
	t.Parallel()
	const inlineMax = 4 << 10
	n := harness.Start(t, harness.Options{Env: map[string]string{"MINIKV_INLINE_MAX": "4KiB", "MINIKV_QUEUE_DELAY": "0s", "MINIKV_SOFT_DELETE_PERIOD": "off", "MINIKV_COLLECT_INTERVAL": "100ms"}})
	bucket := n.Bucket(t)
	awaitInline(t, n, bucket)
	c := n.AWS(harness.Retries)
	want := map[string][]byte{}
	for _, size := range []int{0, 1, 100, inlineMax - 1, inlineMax, inlineMax + 1, 100_000} {
		key := fmt.Sprintf("size-%06d", size)
		want[key] = harness.Noise(uint64(size), size)
		require.NoError(t, harness.PutKey(t.Context(), c, bucket, key, want[key]))
	}
	_, err := c.CopyObject(t.Context(), &s3.CopyObjectInput{Bucket: &bucket, Key: aws.String("copy"), CopySource: aws.String(bucket + "/size-004096")})
	require.NoError(t, err)
	want["copy"] = want["size-004096"]
	require.NoError(t, harness.PutKey(t.Context(), c, bucket, "overwritten", harness.Noise(1, 50)))
	want["overwritten"] = harness.Noise(2, 60)
	require.NoError(t, harness.PutKey(t.Context(), c, bucket, "overwritten", want["overwritten"]))
	require.NoError(t, harness.PutKey(t.Context(), c, bucket, "gone", harness.Noise(3, 70)))
	_, err = c.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &bucket, Key: aws.String("gone")})
	require.NoError(t, err)

	// The last part of this multipart upload is copied from a range of an inline object.
	u := harness.NewUpload(t, c, &bucket, "joined")
	u.Must(1, harness.Noise(4, harness.PartMin))
	part, err := c.UploadPartCopy(t.Context(), &s3.UploadPartCopyInput{Bucket: &bucket, Key: aws.String("joined"), UploadId: u.ID, PartNumber: aws.Int32(2),
		CopySource: aws.String(bucket + "/size-000100"), CopySourceRange: aws.String("bytes=10-29")})
	require.NoError(t, err)
	u.Parts = append(u.Parts, types.CompletedPart{PartNumber: aws.Int32(2), ETag: part.CopyPartResult.ETag})
	_, err = u.Complete()
	require.NoError(t, err)
	want["joined"] = append(harness.Noise(4, harness.PartMin), want["size-000100"][10:30]...)

	harness.RESTAsRoot(t, n, http.MethodPost, "/batch", `[{"op":"put","key":"a","value":"one"},{"op":"put","key":"b","value":"two"},{"op":"delete","key":"a"}]`)
	check := func() {
		t.Helper()
		for key, body := range want {
			out, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: &key, ChecksumMode: types.ChecksumModeEnabled})
			require.NoError(t, err, key)
			got, err := io.ReadAll(out.Body)
			require.NoError(t, err, key)
			require.True(t, string(body) == string(got), key)
			if len(body) > 20 {
				out, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: &key, Range: aws.String("bytes=5-14")})
				require.NoError(t, err, key)
				got, err := io.ReadAll(out.Body)
				require.NoError(t, err, key)
				require.Equal(t, body[5:15], got, key)
			}
		}
		require.Len(t, harness.ListKeys(t, c, bucket), len(want)+1)
		require.Equal(t, "two", harness.RESTAsRoot(t, n, http.MethodGet, "/b", ""))
		require.Contains(t, harness.RESTAsRoot(t, n, http.MethodGet, "/range?include_values=true", ""), `"value":"two"`)
		a, problems, code := harness.Verify(t, n, "--deep")
		require.Empty(t, problems)
		require.Zero(t, code)
		require.True(t, a.Sound)
	}
	check()
	// The inline objects are first, copy, overwritten, b, and those of 1, 100, 4095 and 4096 bytes.
	require.EqualValues(t, 8, harness.Metric(t, n, "minikv_meta_inline_objects"))
	require.Contains(t, n.CLI(t, "status").Out, "8 of them (12.2 KiB) in the metadata")
	harness.Eventually(t, time.Minute, "deleted bytes are collected", func() error {
		if q := harness.Metric(t, n, "minikv_meta_queued_runs"); q > 0 {
			return fmt.Errorf("%v wait", q)
		}
		return nil
	})
	n.Kill()
	n.Run()
	check()

	n.Kill()
	off := harness.Start(t, harness.Options{Data: n.Data, Args: []string{"--inline.max", "0"}})
	n, c = off, off.AWS(harness.Retries)
	check()
	require.NoError(t, harness.PutKey(t.Context(), c, bucket, "copy", want["copy"]))
	check()
	require.EqualValues(t, 7, harness.Metric(t, n, "minikv_meta_inline_objects"))
}

// TestInlineNeedsNoVolume checks that a cluster whose volumes are all down can still write and read
// inline objects, while larger writes get 503.
func TestInlineNeedsNoVolume(t *testing.T) {
	t.Parallel()
	f := harness.StartFleet(t, harness.Plan{Coordinators: 3, Volumes: 3, Gateways: 1, Args: []string{"--inline.max", "4KiB", "--shards", "24"}})
	g := f.Gateways()[0]
	bucket := g.Bucket(t)
	awaitInline(t, g, bucket)
	c := g.AWS(harness.Retries)
	require.NoError(t, harness.PutKey(t.Context(), c, bucket, "before", harness.Noise(1, 1000)))
	for _, v := range f.Volumes() {
		v.Kill()
	}
	f.Leader().Kill()
	read := func(key string) []byte {
		out, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: &key})
		require.NoError(t, err)
		b, err := io.ReadAll(out.Body)
		require.NoError(t, err)
		return b
	}
	require.NoError(t, harness.PutKey(t.Context(), c, bucket, "after", harness.Noise(2, 4<<10)))
	require.Equal(t, harness.Noise(1, 1000), read("before"))
	require.Equal(t, harness.Noise(2, 4<<10), read("after"))
	_, err := g.AWS(func(o *s3.Options) { o.Retryer = aws.NopRetryer{} }).PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: aws.String("large"),
		Body: strings.NewReader(strings.Repeat("x", 5<<10))})
	require.ErrorContains(t, err, "503")
}
