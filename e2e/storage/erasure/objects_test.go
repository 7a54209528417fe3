//go:build e2e

package erasure

import (
	"archive/zip"
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"mime/multipart"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// compressible returns n pseudo-random bytes that compress to a little more than half their size.
func compressible(seed uint64, n int) []byte {
	b := harness.Noise(seed, n)
	for i := range b {
		b[i] = 'a' + b[i]&15
	}
	return b
}

func storedAs(t *testing.T, n *harness.Node, bucket, key string) (a ops.StorageUsageAnswer) {
	t.Helper()
	require.NoError(t, n.Operate("storage/stat", ops.StorageStatRequest{Bucket: bucket, Key: key}, &a))
	return a
}

// storageFormOf describes how an object is stored. The result has "compressed", if that applies,
// and the code of each pool that holds its blobs, such as "compressed replicas 2+2".
func storageFormOf(t *testing.T, n *harness.Node, bucket, key string) string {
	t.Helper()
	var words []string
	a := storedAs(t, n, bucket, key)
	if a.CompressedObjects > 0 {
		words = append(words, "compressed")
	}
	for _, p := range a.Pools {
		words = append(words, p.Code)
	}
	return strings.Join(words, " ")
}

// requireStorageForm checks how an object is stored. If the test machine stalls, the gateway may
// write replicas instead of a stripe. That is accepted only if the gateway's metrics count such a
// fallback.
func requireStorageForm(t *testing.T, n *harness.Node, bucket, key, want string) {
	t.Helper()
	got := storageFormOf(t, n, bucket, key)
	if got != want && harness.Metric(t, n, "minikv_gateway_stripe_fallbacks_total") > 0 {
		got = strings.NewReplacer("replicas 2+2", "2+2", "replicas", "2+2").Replace(got)
	}
	require.Equal(t, want, got, key)
}

func mustRun(t *testing.T, n *harness.Node, args ...string) string {
	t.Helper()
	r := n.Ask(t, args...)
	require.Zero(t, r.Code, "%v: %s%s", args, r.Out, r.Err)
	return r.Out
}

// requireObjects reads each object in full, and in ranges that cross the boundaries of compression
// frames and erasure-coded pieces. It compares the results with want.
func requireObjects(t *testing.T, n *harness.Node, bucket string, want map[string][]byte) {
	t.Helper()
	c := n.AWS(harness.Retries)
	for key, body := range want {
		require.True(t, bytes.Equal(body, harness.Get(t, c, bucket, key)), key)
		for _, at := range []int{len(body) / 2, 256 << 10, len(body) - 1} {
			from, to := min(at, len(body)-1)-1, min(at+70_000, len(body)-1)
			out, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: &key, Range: new(fmt.Sprintf("bytes=%d-%d", from, to))})
			require.NoError(t, err, key)
			got, err := io.ReadAll(out.Body)
			require.NoError(t, err, key)
			require.True(t, bytes.Equal(body[from:to+1], got), "%s from %d", key, from)
		}
	}
}

// writeInEveryWay stores compressible objects in the REST API's bucket, through every kind of
// request that writes object data. It returns their bodies by key.
func writeInEveryWay(t *testing.T, n *harness.Node) map[string][]byte {
	t.Helper()
	ctx, c, mc, bucket, want := t.Context(), n.AWS(harness.Retries), n.Minio(t), "minikv", map[string][]byte{}
	body := func(key string, size int) []byte {
		want[key] = compressible(uint64(len(want)), size)
		return want[key]
	}
	put, err := c.PutObject(ctx, &s3.PutObjectInput{Bucket: &bucket, Key: new("put"), Body: bytes.NewReader(body("put", 5<<20+1))})
	require.NoError(t, err)
	require.Equal(t, *harness.ETagOf(string(want["put"])), *put.ETag)
	_, err = mc.PutObject(ctx, bucket, "encrypted", bytes.NewReader(body("encrypted", 700_000)), 700_000, minio.PutObjectOptions{ServerSideEncryption: encrypt.NewSSE()})
	require.NoError(t, err)
	harness.RESTAsRoot(t, n, http.MethodPut, "/rest", string(body("rest", 400_000)))
	harness.RESTAsRoot(t, n, http.MethodPost, "/batch", `[{"op":"put","key":"batch","value_base64":"`+base64.StdEncoding.EncodeToString(body("batch", 400_000))+`"}]`)

	policy := minio.NewPostPolicy()
	require.NoError(t, policy.SetBucket(bucket))
	require.NoError(t, policy.SetKey("form"))
	require.NoError(t, policy.SetExpires(time.Now().Add(time.Hour)))
	url, fields, err := mc.PresignedPostPolicy(ctx, policy)
	require.NoError(t, err)
	var form bytes.Buffer
	w := multipart.NewWriter(&form)
	for name, value := range fields {
		require.NoError(t, w.WriteField(name, value))
	}
	file, err := w.CreateFormFile("file", "form")
	require.NoError(t, err)
	_, _ = file.Write(body("form", 600_000))
	require.NoError(t, w.Close())
	resp, err := n.HTTPClient().Post(url.String(), w.FormDataContentType(), &form)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusNoContent, resp.StatusCode)

	// CopyObject and UploadPartCopy reference the blobs of their source, so they write no new stripes.
	written := harness.Metric(t, n, "minikv_gateway_stripes_written_total")
	_, err = c.CopyObject(ctx, &s3.CopyObjectInput{Bucket: &bucket, Key: new("copy"), CopySource: new("minikv/put")})
	require.NoError(t, err)
	want["copy"] = want["put"]
	up, err := c.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: &bucket, Key: new("parts")})
	require.NoError(t, err)
	first, err := c.UploadPartCopy(ctx, &s3.UploadPartCopyInput{
		Bucket: &bucket, Key: up.Key, UploadId: up.UploadId, PartNumber: aws.Int32(1), CopySource: new("minikv/put"), CopySourceRange: new(fmt.Sprint("bytes=1-", 5<<20)),
	})
	require.NoError(t, err)
	require.Equal(t, written, harness.Metric(t, n, "minikv_gateway_stripes_written_total"))
	second, err := c.UploadPart(ctx, &s3.UploadPartInput{Bucket: &bucket, Key: up.Key, UploadId: up.UploadId, PartNumber: aws.Int32(2), Body: bytes.NewReader(body("parts", 500_000))})
	require.NoError(t, err)
	_, err = c.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{Bucket: &bucket, Key: up.Key, UploadId: up.UploadId, MultipartUpload: &types.CompletedMultipartUpload{
		Parts: []types.CompletedPart{{PartNumber: aws.Int32(1), ETag: first.CopyPartResult.ETag}, {PartNumber: aws.Int32(2), ETag: second.ETag}},
	}})
	require.NoError(t, err)
	want["parts"] = slices.Concat(want["put"][1:], want["parts"])

	_, err = c.CopyObject(ctx, &s3.CopyObjectInput{Bucket: &bucket, Key: new("reencrypted"), CopySource: new("minikv/form"), ServerSideEncryption: types.ServerSideEncryptionAes256})
	require.NoError(t, err)
	want["reencrypted"] = want["form"]
	return want
}

// requireZip downloads a bucket as a zip archive with minikv zip, and compares the objects in it
// with want.
func requireZip(t *testing.T, n *harness.Node, bucket string, want map[string][]byte) {
	t.Helper()
	out := mustRun(t, n, "zip", bucket+"/", "--output", "-")
	archive, err := zip.NewReader(strings.NewReader(out), int64(len(out)))
	require.NoError(t, err)
	for key, body := range want {
		f, err := archive.Open(key)
		require.NoError(t, err)
		got, err := io.ReadAll(f)
		require.NoError(t, err)
		require.True(t, bytes.Equal(body, got), key)
	}
}

func TestCodedAndCompressedObjects(t *testing.T) {
	t.Parallel()
	if harness.Tiers() {
		t.Skip("removes the disks of a single process")
	}
	n := harness.Start(t, harness.Options{Disks: 4})
	const bucket = "minikv"
	for args, message := range map[string]string{
		"minikv":                                "give --code, --compress, or both",
		"minikv --compress zip":                 `"zip" is not a compression setting`,
		"minikv --code 4+2":                     "minikv pool add 4+2",
		"minikv --code 2+3":                     "2+3 is not supported",
		"minikv --class GLACIER --compress off": "STANDARD_IA",
		"absent --compress on":                  `no bucket "absent"`,
	} {
		r := n.CLI(t, append([]string{"storage", "set"}, strings.Fields(args)...)...)
		require.NotZero(t, r.Code, args)
		require.Contains(t, r.Err, message)
	}
	text, c := compressible(99, 600_000), n.AWS(harness.Retries)
	put := func(key, form string, body []byte, change func(*s3.PutObjectInput)) {
		t.Helper()
		in := &s3.PutObjectInput{Bucket: new(bucket), Key: &key, Body: bytes.NewReader(body)}
		if change != nil {
			change(in)
		}
		_, err := c.PutObject(t.Context(), in)
		require.NoError(t, err)
		requireStorageForm(t, n, bucket, key, form)
	}
	sse := func(in *s3.PutObjectInput) { in.ServerSideEncryption = types.ServerSideEncryptionAes256 }
	// Compression is off by default.
	put("k", "2+2", text, nil)
	if p := storedAs(t, n, bucket, "k").Pools[0]; p.Code == "2+2" {
		require.EqualValues(t, 2*len(text)+4*4*5*4, p.RawBytes, "four pieces, each with 4 x 5 checksums")
	}
	mustRun(t, n, "storage", "set", "--compress", "on")
	put("k", "compressed 2+2", text, nil)
	put("k", "2+2", harness.Noise(1, 600_000), nil)
	put("k", "2+2", text, sse)
	put("k", "2+2", text, func(in *s3.PutObjectInput) { in.ContentEncoding = new("gzip") })
	put("k", "compressed replicas", text[:100_000], nil)
	mustRun(t, n, "storage", "set", bucket, "--compress", "encrypted")
	shown := mustRun(t, n, "storage", "set", bucket, "--class", "STANDARD_IA", "--code", "replicas", "--compress", "off")
	require.Regexp(t, `minikv +\(all\) +2\+2 \(default\) +encrypted\nminikv +STANDARD_IA +replicas +off\n`, shown)
	put("k", "replicas", text, func(in *s3.PutObjectInput) { in.StorageClass = types.StorageClassStandardIa })
	put("k", "compressed 2+2", text, sse)

	want := writeInEveryWay(t, n)
	want["k"] = text
	var size uint64
	for key, body := range want {
		requireStorageForm(t, n, bucket, key, "compressed 2+2")
		size += uint64(len(body))
	}
	st, _ := harness.StatusOf(t, n)
	require.EqualValues(t, size, st.Counts.Bytes, "usage is logical")
	require.Regexp(t, `objects: +9, of which 9 are compressed\n.*\ncompression: .* which saves .* \([45]\d % of the size\)`, mustRun(t, n, "storage", "usage", bucket))
	_, problems, code := harness.Verify(t, n, "--deep")
	require.Zero(t, code, problems)

	n.Kill()
	n.Restart()
	require.Equal(t, shown, mustRun(t, n, "storage", "show", bucket))
	requireObjects(t, n, bucket, want)

	require.NoError(t, n.Stop())
	require.NoError(t, os.Rename(n.Disks[1], n.Disks[1]+".gone"))
	n.Run()
	put("outage", "compressed replicas", text, nil)
	require.EqualValues(t, 1, harness.Metric(t, n, "minikv_gateway_stripe_fallbacks_total"))
	want["outage"] = text
	requireZip(t, n, bucket, want)
}

// TestCodedAndCompressedObjectsInACluster uses the code 2+2 on five volumes. The cluster must keep
// writing stripes while one volume is down, and serve all objects while two are down.
func TestCodedAndCompressedObjectsInACluster(t *testing.T) {
	t.Parallel()
	f := harness.StartFleet(t, harness.Plan{Coordinators: 1, Volumes: 5, Gateways: 2})
	g, other, c := f.Gateways()[0], f.Gateways()[1], f.Gateways()[0].AWS(harness.Retries)
	const bucket = "minikv"
	mustRun(t, g, "pool", "add", "2+2", "--yes")
	mustRun(t, g, "storage", "set", bucket, "--code", "2+2", "--compress", "encrypted")
	want := writeInEveryWay(t, g)
	for key := range want {
		requireStorageForm(t, g, bucket, key, "compressed 2+2")
	}
	requireObjects(t, other, bucket, want)

	// Also cover a snapshot, and a noncurrent version that is erasure-coded but not compressed.
	versioned := g.Bucket(t)
	mustRun(t, g, "storage", "set", "--code", "2+2")
	_, err := c.PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{Bucket: &versioned, VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled}})
	require.NoError(t, err)
	large := harness.Noise(7, 9<<20+5)
	first, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &versioned, Key: new("k"), Body: bytes.NewReader(large)})
	require.NoError(t, err)
	requireStorageForm(t, g, versioned, "k", "2+2")
	require.NoError(t, harness.PutKey(t.Context(), c, versioned, "k", []byte("newer")))
	var snapshot ops.Snapshot
	require.NoError(t, g.Operate("snapshot/add", ops.SnapshotRequest{Bucket: bucket, Name: "before"}, &snapshot))
	past := maps.Clone(want)

	f.Volumes()[0].Kill()
	harness.Eventually(t, time.Minute, "stripes on the other volumes", func() error {
		want["put"] = compressible(50, 3<<20)
		require.NoError(t, harness.PutKey(t.Context(), c, bucket, "put", want["put"]))
		if form := storageFormOf(t, g, bucket, "put"); form != "compressed 2+2" {
			return fmt.Errorf("stored as %s", form)
		}
		return nil
	})
	f.Volumes()[2].Kill()
	requireObjects(t, other, bucket, want)
	requireObjects(t, g, snapshot.Alias, past)
	require.Equal(t, string(want["rest"]), harness.RESTAsRoot(t, other, http.MethodGet, "/rest", ""))
	require.Contains(t, harness.RESTAsRoot(t, other, http.MethodPost, "/batch", `[{"op":"get","key":"batch"}]`), string(want["batch"]))
	old, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: &versioned, Key: new("k"), VersionId: first.VersionId})
	require.NoError(t, err)
	got, err := io.ReadAll(old.Body)
	require.NoError(t, err)
	require.True(t, bytes.Equal(large, got))
	require.NotZero(t, harness.Metric(t, other, "minikv_gateway_degraded_reads_total"))

	if storageFormOf(t, g, bucket, "rest") != "compressed 2+2" {
		// The object fell back to replicas, so it might still be readable after more volumes are killed.
		return
	}
	for _, v := range f.Volumes()[3:] {
		v.Kill()
	}
	_, err = g.AWS().GetObject(t.Context(), &s3.GetObjectInput{Bucket: new(bucket), Key: new("rest")})
	harness.RequireStatus(t, err, http.StatusServiceUnavailable, "ServiceUnavailable")
}
