//go:build e2e

package observability

import (
	"bytes"
	"encoding/json"
	"io"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/minio/minio-go/v7"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/gateway/server/audit"
)

// readAuditLog parses an audit log file. It fails the test if a line is incomplete or has an
// unknown field.
func readAuditLog(t *testing.T, name string) (all []audit.Record) {
	t.Helper()
	text, err := os.ReadFile(name)
	require.NoError(t, err)
	for line := range strings.Lines(string(text)) {
		d := json.NewDecoder(strings.NewReader(line))
		d.DisallowUnknownFields()
		var r audit.Record
		require.NoError(t, d.Decode(&r), "%s", line)
		all = append(all, r)
	}
	return all
}

// TestAudit checks that S3, presigned, form, REST, IAM, STS and admin requests all appear in the
// audit file and at the audit webhook, and that neither the audit log nor the server log contains a
// secret.
func TestAudit(t *testing.T) {
	t.Parallel()
	if harness.Tiers() {
		t.Skip("it needs a process of its own")
	}
	file := filepath.Join(t.TempDir(), "audit.log")
	var sent struct {
		sync.Mutex
		bytes.Buffer
	}
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		sent.Lock()
		defer sent.Unlock()
		// A failed read shows up when the test compares the received lines with the audit file.
		_, _ = sent.ReadFrom(r.Body)
	}))
	defer hook.Close()
	n := harness.Start(t, harness.Options{
		Args: []string{"--audit.file", file, "--reach.allow", "127.0.0.1"},
		Env:  map[string]string{"MINIKV_AUDIT_WEBHOOK": hook.URL + "/?key=secret-of-the-hook", "MINIKV_AUDIT_WEBHOOK_TOKEN": "token-of-the-hook"},
	})
	bucket, c := n.Bucket(t), n.AWS()
	secrets := []string{harness.RootPassword, "secret-of-the-hook", "token-of-the-hook"}
	put := func(key string) {
		require.NoError(t, harness.PutKey(t.Context(), c, bucket, key, []byte("v")))
	}
	for _, key := range []string{"a", "b", "c"} {
		put(key)
	}
	_, err := c.DeleteObjects(t.Context(), &s3.DeleteObjectsInput{Bucket: &bucket, Delete: &types.Delete{Objects: []types.ObjectIdentifier{{Key: aws.String("a")}, {Key: aws.String("b")}}}})
	require.NoError(t, err)

	visit := func(r *http.Request) int {
		a, err := n.HTTPClient().Do(r)
		require.NoError(t, err)
		defer a.Body.Close()
		_, err = io.Copy(io.Discard, a.Body)
		require.NoError(t, err)
		return a.StatusCode
	}
	request := func(method, to string, body io.Reader) *http.Request {
		r, err := http.NewRequestWithContext(t.Context(), method, to, body)
		require.NoError(t, err)
		return r
	}

	signed, err := s3.NewPresignClient(c).PresignGetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: aws.String("c")})
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, visit(request("GET", signed.URL, nil)))
	link, err := url.Parse(signed.URL)
	require.NoError(t, err)
	secrets = append(secrets, link.Query().Get("X-Amz-Signature"))

	p := minio.NewPostPolicy()
	require.NoError(t, p.SetBucket(bucket))
	require.NoError(t, p.SetKey("form"))
	require.NoError(t, p.SetExpires(time.Now().Add(time.Hour)))
	to, fields, err := n.Minio(t).PresignedPostPolicy(t.Context(), p)
	require.NoError(t, err)
	secrets = append(secrets, fields["x-amz-signature"], fields["policy"])
	var form bytes.Buffer
	w := multipart.NewWriter(&form)
	for name, value := range fields {
		require.NoError(t, w.WriteField(name, value))
	}
	require.NoError(t, w.WriteField("file", "data"))
	require.NoError(t, w.Close())
	r := request("POST", to.String(), &form)
	r.Header.Set("Content-Type", w.FormDataContentType())
	require.Equal(t, http.StatusNoContent, visit(r))

	r = request("PUT", n.REST+"/kv/basic", strings.NewReader("v"))
	r.SetBasicAuth(harness.RootUser, harness.RootPassword)
	require.Less(t, visit(r), 300)
	secrets = append(secrets, strings.TrimPrefix(r.Header.Get("Authorization"), "Basic "))

	var key struct{ AccessKeyId, SecretAccessKey string }
	made := n.Ask(t, "user", "add", "ann", "--json")
	require.Zero(t, made.Code, made.Err)
	require.NoError(t, json.Unmarshal([]byte(made.Out), &key))
	require.NotEmpty(t, key.SecretAccessKey)
	var session struct {
		Credentials struct{ AccessKeyId, SecretAccessKey, SessionToken string }
	}
	r = request("POST", n.REST+"/admin/v1/sts/GetSessionToken", strings.NewReader("{}"))
	r.SetBasicAuth(key.AccessKeyId, key.SecretAccessKey)
	a, err := n.HTTPClient().Do(r)
	require.NoError(t, err)
	defer a.Body.Close()
	require.NoError(t, json.NewDecoder(a.Body).Decode(&session))
	require.NotEmpty(t, session.Credentials.SessionToken)
	secrets = append(secrets, key.SecretAccessKey, session.Credentials.SecretAccessKey, session.Credentials.SessionToken)
	ann := n.AWSAs(key.AccessKeyId, key.SecretAccessKey)
	_, err = ann.GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: aws.String("c")})
	require.Error(t, err)
	_, err = n.AWSAs(harness.RootUser, "wrong-"+harness.RootPassword).ListBuckets(t.Context(), nil)
	require.Error(t, err)
	require.Zero(t, n.Ask(t, "status", "--json").Code)
	require.NoError(t, n.Stop())

	lines := readAuditLog(t, file)
	has := func(want audit.Record) {
		t.Helper()
		for _, r := range lines {
			require.False(t, r.Time.IsZero() || r.Address == "" && r.Port != "service", "%+v", r)
			if r.Port == want.Port && r.Action == want.Action && r.Key == want.Key && r.Status == want.Status && r.Allowed == want.Allowed &&
				(want.Caller == "" || strings.HasSuffix(r.Caller, want.Caller)) && (want.Resource == "" || strings.HasSuffix(r.Resource, want.Resource)) {
				return
			}
		}
		require.Fail(t, "no such line", "%+v in\n%+v", want, lines)
	}
	for _, want := range []audit.Record{
		{Port: "service", Action: "s3:CreateBucket", Allowed: true},
		{Port: "s3", Action: "s3:CreateBucket", Status: 200, Allowed: true, Caller: ":root"},
		{Port: "s3", Action: "s3:PutObject", Key: "c", Status: 200, Allowed: true},
		{Port: "s3", Action: "s3:DeleteObject", Status: 200, Allowed: true},
		{Port: "s3", Action: "s3:DeleteObject", Key: "b", Status: 200, Allowed: true},
		{Port: "s3", Action: "s3:GetObject", Key: "c", Status: 200, Allowed: true},
		{Port: "s3", Action: "s3:PutObject", Key: "form", Status: 204, Allowed: true},
		{Port: "rest", Action: "s3:PutObject", Key: "basic", Status: 200, Allowed: true},
		{Port: "rest", Action: "iam:CreateAccessKey", Status: 200, Allowed: true, Resource: ":user/ann"},
		{Port: "rest", Action: "sts:GetSessionToken", Status: 200, Allowed: true, Caller: ":user/ann"},
		{Port: "s3", Action: "s3:GetObject", Key: "c", Status: 403, Caller: ":user/ann"},
		{Port: "s3", Status: 403},
		{Port: "rest", Action: "admin:status", Status: 200, Allowed: true},
	} {
		has(want)
	}
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	sent.Lock()
	defer sent.Unlock()
	require.ElementsMatch(t, strings.Split(string(text), "\n"), strings.Split(sent.String(), "\n"))
	for i, s := range secrets {
		require.NotEmpty(t, s, "secret %d", i)
		require.NotContains(t, string(text), s, "secret %d is in the audit log", i)
		require.NotContains(t, n.Log(), s, "secret %d is in the log", i)
	}
}

// TestAuditLogSurvivesCrashAndRotation rotates the audit file and then kills the server under load.
// The new file must have a record of every acknowledged write.
func TestAuditLogSurvivesCrashAndRotation(t *testing.T) {
	t.Parallel()
	if harness.Tiers() {
		t.Skip("it needs a process of its own")
	}
	file := filepath.Join(t.TempDir(), "audit.log")
	n := harness.Start(t, harness.Options{Args: []string{"--audit.file", file}})
	bucket, c := n.Bucket(t), n.AWS()
	require.NoError(t, os.Rename(file, file+".1"))
	require.NoError(t, syscall.Kill(n.Pid(), syscall.SIGHUP))
	harness.Eventually(t, time.Minute, "the new file", func() error { _, err := os.Stat(file); return err })
	acknowledged := make(chan string, 1000)
	go func() {
		defer close(acknowledged)
		for i := range cap(acknowledged) {
			key := strings.Repeat("k", 1+i%500) + "/" + time.Duration(i).String()
			if harness.PutKey(t.Context(), c, bucket, key, []byte("v")) != nil {
				return
			}
			acknowledged <- key
		}
	}()
	var keys []string
	for key := range acknowledged {
		if keys = append(keys, key); len(keys) == 50 {
			n.Kill()
		}
	}
	n.Run()
	require.NoError(t, harness.PutKey(t.Context(), c, bucket, "after", []byte("v")))
	n.Kill()
	found := map[string]bool{}
	for _, r := range readAuditLog(t, file) {
		found[r.Key] = r.Allowed
	}
	for _, key := range append(keys, "after") {
		require.True(t, found[key], key)
	}
	require.NotEmpty(t, readAuditLog(t, file+".1"))
}

// TestAuditBucket checks that the audit log is delivered to a bucket, and that writing these log
// objects produces no further audit records.
func TestAuditBucket(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{"--audit.bucket", "minikv/audit/", "--access-logs.interval", "1s"}})
	c := n.AWS(harness.Retries)
	bucket, prefix := aws.String("minikv"), aws.String("audit/")
	_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: bucket, Key: aws.String("told"), Body: strings.NewReader("x")})
	require.NoError(t, err)
	var found string
	harness.AwaitText(t, func() string {
		l, err := c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: bucket, Prefix: prefix})
		require.NoError(t, err)
		for _, o := range l.Contents {
			out, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: bucket, Key: o.Key})
			require.NoError(t, err)
			text, err := io.ReadAll(out.Body)
			require.NoError(t, err)
			found += string(text)
		}
		return found
	}, `"key":"told"`)
	require.NotContains(t, found, `"operation":"PutObject","action":"s3:PutObject","bucket":"minikv","key":"audit/`)
}
