//go:build e2e

package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/cmd/minikv/bench"
	"minikv/e2e/harness"
)

// TestBench checks that minikv bench measures each kind of operation without errors, and deletes
// the buckets and objects that it created.
func TestBench(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	c := n.AWS()
	short := []string{"--endpoint", n.S3, "--json", "--clients", "4", "--objects", "20", "--warm-up", "10ms"}
	run := func(args ...string) (report bench.Report) {
		t.Helper()
		r := n.CLI(t, append(append([]string{"bench"}, short...), args...)...)
		require.Zero(t, r.Code, "%+v", r)
		require.NoError(t, json.Unmarshal([]byte(r.Out), &report), r.Out)
		for _, one := range report.Results {
			require.Positive(t, one.Requests, one.Operation)
			require.Positive(t, one.Time.P50)
			require.LessOrEqual(t, one.Time.P50, one.Time.Max)
			require.LessOrEqual(t, one.FirstByte.Max, one.Time.Max)
			require.Empty(t, one.Errors)
		}
		return report
	}
	requireClean := func(buckets ...string) {
		t.Helper()
		out, err := c.ListBuckets(t.Context(), nil)
		require.NoError(t, err)
		var names []string
		for _, b := range out.Buckets {
			names = append(names, aws.ToString(b.Name))
		}
		require.ElementsMatch(t, append(buckets, "minikv"), names)
	}
	require.Len(t, run("--size", "0-64KiB").Results, 5)
	mixed := run("mixed", "--rate", "5000", "--sign-payload")
	require.Len(t, mixed.Results, 1)
	require.Equal(t, "open", mixed.Loop)
	require.NotEmpty(t, mixed.Results[0].Parts)
	requireClean()

	for _, batches := range run("batch-put", "batch-get", "--rest-endpoint", n.REST, "--batch-size", "7", "--size", "0-2KiB").Results {
		require.EqualValues(t, 20*7, batches.Keys, batches.Operation)
	}
	left, err := c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: aws.String("minikv")})
	require.NoError(t, err)
	require.Empty(t, left.Contents)

	// In an existing bucket, minikv bench deletes only the objects that it wrote.
	_, err = c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: aws.String("mine")})
	require.NoError(t, err)
	_, err = c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: aws.String("mine"), Key: aws.String("keep/this"), Body: strings.NewReader("x")})
	require.NoError(t, err)
	parts := run("put", "get", "--bucket", "mine", "--prefix", "a b&c/", "--objects", "3", "--size", "5MiB-11MiB", "--part-size", "5MiB")
	require.EqualValues(t, 3, parts.Results[0].Requests)
	refused := n.CLI(t, "bench", "--endpoint", n.S3, "--bucket", "mine", "--prefix", "keep/")
	require.Equal(t, 1, refused.Code)
	require.Contains(t, refused.Err, "choose another --prefix")
	out, err := c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: aws.String("mine")})
	require.NoError(t, err)
	require.Len(t, out.Contents, 1)

	// With --against, two runs against the same store do not disturb each other.
	both := run("put", "delete", "--against", n.S3, "--bucket", "both")
	require.Len(t, both.Results, 4)
	require.NotEmpty(t, both.Differences)
	requireClean("mine")
}

// TestInterruptedBenchReportsAndCleansUp checks that after SIGINT, minikv bench prints the results
// so far and deletes its bucket.
func TestInterruptedBenchReportsAndCleansUp(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	cmd := exec.CommandContext(t.Context(), harness.Binary(t), "bench", "put", "--endpoint", n.S3, "--json", "--bucket", "load", "--duration", "1h", "--warm-up", "0s")
	cmd.Env = append(os.Environ(), "MINIKV_ACCESS_KEY="+harness.RootUser, "MINIKV_SECRET_KEY="+harness.RootPassword)
	var out, errOut bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errOut
	require.NoError(t, cmd.Start())
	c := n.AWS()
	harness.Eventually(t, time.Minute, "objects are written", func() error {
		o, err := c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: aws.String("load")})
		if err == nil && len(o.Contents) < 20 {
			return fmt.Errorf("%d objects", len(o.Contents))
		}
		return err
	})
	require.NoError(t, cmd.Process.Signal(syscall.SIGINT))
	require.NoError(t, cmd.Wait(), errOut.String())
	var report bench.Report
	require.NoError(t, json.Unmarshal(out.Bytes(), &report), out.String())
	require.True(t, report.Interrupted)
	require.Positive(t, report.Results[0].Requests)
	_, err := c.HeadBucket(t.Context(), &s3.HeadBucketInput{Bucket: aws.String("load")})
	harness.RequireStatus(t, err, 404, "NotFound")
}

// TestBenchReportsCauseOfFailure checks the exit code and the message of minikv bench for wrong
// endpoints, credentials, certificates and arguments.
func TestBenchReportsCauseOfFailure(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	secure := harness.Start(t, harness.Options{TLS: true})
	for _, c := range []struct {
		code int
		says string
		args []string
	}{
		{1, "port of the REST API", []string{"--endpoint", n.REST}},
		{5, "refused", []string{"--endpoint", "http://" + harness.FreePort(t)}},
		{6, "SignatureDoesNotMatch", []string{"--endpoint", n.S3, "--access-key", harness.RootUser, "--secret-key", "another-secret"}},
		{5, "--ca-cert", []string{"--endpoint", secure.S3}},
		{1, "https://", []string{"--endpoint", strings.Replace(secure.S3, "https:", "http:", 1)}},
		{2, "--size", []string{"--endpoint", n.S3, "--size", "big"}},
		{2, "--rest-endpoint", []string{"--endpoint", n.S3, "batch-put"}},
		{1, "does not serve the bucket other", []string{"--endpoint", n.S3, "batch-put", "--rest-endpoint", n.REST, "--bucket", "other"}},
		{2, "unknown operation", []string{"--endpoint", n.S3, "read"}},
	} {
		r := n.CLI(t, append([]string{"bench"}, c.args...)...)
		require.Equal(t, c.code, r.Code, "%+v", r)
		require.Contains(t, r.Err, c.says)
		require.Empty(t, r.Out)
	}
	for _, trust := range []string{"--insecure", "--ca-cert=" + secure.CertFile()} {
		r := n.CLI(t, "bench", "get", "--objects", "10", "--size", "100KiB", "--warm-up", "0s", "--endpoint", secure.S3, trust)
		require.Zero(t, r.Code, "%+v", r)
	}
}
