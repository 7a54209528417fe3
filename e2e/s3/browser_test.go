//go:build e2e

package s3

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

// browserLimit is how long the test waits for the page's report before it kills the browser.
const browserLimit = 2 * time.Minute

// chromium returns the path of the browser.
func chromium(t *testing.T) string {
	t.Helper()
	// Ubuntu allows a browser to use its sandbox only if it knows the package, as it does for Google
	// Chrome.
	return testenv.Need(t, "chromium", "google-chrome", "chromium-browser")
}

// browse opens url in a headless browser that can reach only 127.0.0.1. It returns the first value
// from report, and then kills the browser.
func browse[T any](t *testing.T, browser, url string, report <-chan T) T {
	t.Helper()
	args := []string{"--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
		"--disable-component-update", "--disable-sync", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
		"--user-data-dir=" + t.TempDir()}
	if os.Geteuid() == 0 { // Chromium refuses to run as root with its sandbox.
		args = append(args, "--no-sandbox")
	}
	ctx, cancel := context.WithTimeout(t.Context(), browserLimit)
	defer cancel()
	var log bytes.Buffer
	cmd := exec.Command(browser, append(args, url)...)
	cmd.Stdout, cmd.Stderr = &log, &log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	require.NoError(t, cmd.Start())
	ended := make(chan error, 1)
	// Wait returns only after all of the browser's processes have exited, because each holds the log's
	// pipe open.
	go func() { ended <- cmd.Wait() }()
	var got T
	select {
	case got = <-report:
	case err := <-ended:
		t.Fatalf("Chromium ended before the page had reported: %v\n%s", err, log.Bytes())
	case <-ctx.Done():
	}
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // Setpgid gave the browser its own process group.
	<-ended
	if ctx.Err() != nil {
		t.Fatalf("the page did not report\n%s", log.Bytes())
	}
	return got
}

// TestPageUploads checks that a web page from another origin can upload with a presigned PUT, a
// multipart upload and a form, and read the objects back.
func TestPageUploads(t *testing.T) {
	t.Parallel()
	browser := chromium(t)
	report := make(chan map[string]string, 1)
	plan := map[string]any{"size": harness.PartMin + 100_000, "part": harness.PartMin}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, "testdata/uploads.html") })
	mux.HandleFunc("GET /done", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /plan", func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(plan) })
	mux.HandleFunc("POST /report", func(_ http.ResponseWriter, r *http.Request) {
		var steps map[string]string
		if err := json.NewDecoder(r.Body).Decode(&steps); err != nil {
			steps = map[string]string{"report": err.Error()}
		}
		report <- steps
	})
	site := httptest.NewServer(mux)
	defer site.Close()

	n := harness.Start(t, harness.Options{})
	c, bucket, closed := n.AWS(), n.Bucket(t), "closed"
	_, err := c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &closed})
	require.NoError(t, err)
	_, err = c.PutBucketCors(t.Context(), &s3.PutBucketCorsInput{Bucket: &bucket, CORSConfiguration: &types.CORSConfiguration{CORSRules: []types.CORSRule{{
		AllowedOrigins: []string{site.URL}, AllowedMethods: []string{"GET", "PUT", "POST"}, AllowedHeaders: []string{"content-type"}, ExposeHeaders: []string{"ETag"},
	}}}})
	require.NoError(t, err)
	n.Restart()

	signer := s3.NewPresignClient(c)
	url := func(r *v4.PresignedHTTPRequest, err error) string {
		require.NoError(t, err)
		return r.URL
	}
	put := func(signer *s3.PresignClient, bucket, key string) string {
		return url(signer.PresignPutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: &key}))
	}
	get := func(bucket, key string) string {
		return url(signer.PresignGetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: &key}))
	}
	plan["put"], plan["get"], plan["absent"] = put(signer, bucket, "put"), get(bucket, "put"), get(bucket, "none")
	plan["closed"] = map[string]string{"PUT": put(signer, closed, "k"), "GET": get(closed, "k")}

	key := aws.String("parts")
	up, err := c.CreateMultipartUpload(t.Context(), &s3.CreateMultipartUploadInput{Bucket: &bucket, Key: key})
	require.NoError(t, err)
	var parts []string
	for i := range int32(2) {
		parts = append(parts, url(signer.PresignUploadPart(t.Context(), &s3.UploadPartInput{Bucket: &bucket, Key: key, UploadId: up.UploadId, PartNumber: aws.Int32(i + 1)})))
	}
	plan["parts"], plan["getParts"] = parts, get(bucket, *key)
	// The site's own server completes the multipart upload, as it would in a real application.
	mux.HandleFunc("POST /complete", func(w http.ResponseWriter, r *http.Request) {
		var done types.CompletedMultipartUpload
		err := json.NewDecoder(r.Body).Decode(&done)
		if err == nil {
			_, err = c.CompleteMultipartUpload(r.Context(), &s3.CompleteMultipartUploadInput{Bucket: &bucket, Key: key, UploadId: up.UploadId, MultipartUpload: &done})
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
		}
	})

	form := func(field, value string) map[string]string {
		post, err := signer.PresignPostObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: aws.String("form")}, func(o *s3.PresignPostOptions) {
			o.Conditions = []any{map[string]string{field: value}}
		})
		require.NoError(t, err)
		post.Values[field] = value
		plan["bucket"] = post.URL
		return post.Values
	}
	plan["form"], plan["formBack"] = form("success_action_status", "201"), form("success_action_redirect", site.URL+"/done")
	plan["getForm"] = get(bucket, "form")

	open := harness.Start(t, harness.Options{Args: []string{"--cors", "*"}})
	plan["open"] = put(s3.NewPresignClient(open.AWS()), open.Bucket(t), "k")

	for step, result := range browse(t, browser, site.URL, report) {
		require.Equal(t, "ok", result, step)
	}
}
