package command

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// busyServer is an S3 server that refuses the first requests with the given method for an object.
func busyServer(t *testing.T, method string, refusals int32) *httptest.Server {
	var seen atomic.Int32
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("X-Amz-Request-Id", "1")
		w.Header().Set("ETag", `"9dd4e461268c8034f5c8564e155c67a6"`)
		isObject := strings.HasPrefix(r.URL.Path, "/bucket/key")
		switch {
		case isObject && r.Method == method && seen.Add(1) <= refusals:
			w.WriteHeader(http.StatusServiceUnavailable)
			fmt.Fprint(w, "<Error><Code>ServiceUnavailable</Code><Message>No quorum.</Message></Error>")
		case isObject && r.Method != http.MethodPut:
			fmt.Fprint(w, "x")
		case r.URL.Path == "/":
			fmt.Fprint(w, "<ListAllMyBucketsResult></ListAllMyBucketsResult>")
		case !isObject:
			fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
		}
	}))
	t.Cleanup(s.Close)
	return s
}

func TestCommandsReportTheirFirstRetry(t *testing.T) {
	t.Setenv("MINIKV_ACCESS_KEY", "key")
	t.Setenv("MINIKV_SECRET_KEY", "secret")
	file := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(file, []byte("x"), 0o600))
	for name, c := range map[string]struct {
		method string
		args   []string
	}{
		"file":     {http.MethodPut, []string{"cp", file, "s3://bucket/key"}},
		"stream":   {http.MethodPut, []string{"cp", "-", "s3://bucket/key", "--json"}},
		"download": {http.MethodGet, []string{"cat", "s3://bucket/key"}},
	} {
		t.Run(name, func(t *testing.T) {
			run := func(refusals int32) (stdout, stderr string) {
				url := busyServer(t, c.method, refusals).URL
				t.Setenv("MINIKV_ENDPOINT", url)
				t.Setenv("MINIKV_S3_ENDPOINT", url)
				var out, diagnostics bytes.Buffer
				code := Run(t.Context(), Machine{In: strings.NewReader("x"), Out: &out, Err: &diagnostics}, c.args)
				require.Zero(t, code, diagnostics.String())
				return out.String(), diagnostics.String()
			}
			_, stderr := run(0)
			require.NotContains(t, stderr, "retrying")
			stdout, stderr := run(1)
			require.NotContains(t, stdout, "retrying")
			require.Equal(t, 1, strings.Count(stderr, "retrying"), stderr)
			require.Contains(t, stderr, "minikv: retrying after an error: No quorum. (503 ServiceUnavailable)\n")
		})
	}
}
