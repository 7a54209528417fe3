//go:build e2e && long

package s3

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

// TestOpenTofu applies a bucket module with the real AWS provider, configured as
// docs/guides/applications.md describes. It checks that the next plan is empty, and that destroy
// removes the buckets and the user.
func TestOpenTofu(t *testing.T) {
	binary, err := filepath.EvalSymlinks(testenv.Need(t, "tofu"))
	require.NoError(t, err)
	plugins := filepath.Join(filepath.Dir(binary), "..", "plugins")
	if _, err := os.Stat(plugins); err != nil {
		testenv.Missing(t, "the AWS provider in "+plugins+" (conda-forge's terraform-provider-aws)")
	}
	t.Parallel()
	var events atomic.Int32
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), `"key":"images/a.jpg"`) {
			events.Add(1)
		}
	}))
	defer hook.Close()
	n, dir := harness.Start(t, harness.Options{Args: []string{"--reach.allow", "127.0.0.1"}, Env: map[string]string{
		"MINIKV_NOTIFY_TARGETS": fmt.Sprintf("[{name: uploads, type: webhook, url: %q}]", hook.URL),
	}}), t.TempDir()
	c := n.AWS()
	_, err = c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: aws.String("state")})
	require.NoError(t, err)
	require.Zero(t, n.Ask(t, "kms", "add", "data-key").Code)

	page, err := os.ReadFile("../../docs/guides/applications.md")
	require.NoError(t, err)
	blocks := regexp.MustCompile("(?ms)^```hcl\n(.*?)^```$").FindAllStringSubmatch(string(page), -1)
	require.Len(t, blocks, 2, "the provider and the backend")
	require.NoError(t, os.CopyFS(dir, os.DirFS("testdata/terraform")))
	for name, text := range map[string]string{
		"docs.tf": strings.ReplaceAll(blocks[0][1]+blocks[1][1], "http://127.0.0.1:9000", *c.Options().BaseEndpoint),
		"tofurc":  fmt.Sprintf("provider_installation {\n filesystem_mirror { path = %q }\n}\n", plugins),
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	// Go does not use a proxy for loopback addresses, so this proxy receives only requests for hosts
	// other than the store.
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("a request for another host than the store: %s %s", r.Method, r.Host)
		w.WriteHeader(http.StatusForbidden)
	}))
	defer proxy.Close()
	tofu := func(args ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), binary, append(args, "-no-color", "-input=false")...)
		cmd.Dir = dir
		cmd.Env = []string{
			"HOME=" + dir, "PATH=" + os.Getenv("PATH"), "TF_CLI_CONFIG_FILE=" + filepath.Join(dir, "tofurc"), "CHECKPOINT_DISABLE=1",
			"AWS_ACCESS_KEY_ID=" + harness.RootUser, "AWS_SECRET_ACCESS_KEY=" + harness.RootPassword, "AWS_EC2_METADATA_DISABLED=true",
			"HTTP_PROXY=" + proxy.URL, "HTTPS_PROXY=" + proxy.URL,
		}
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "tofu %s:\n%s", args[0], out)
	}
	tofu("init")
	tofu("apply", "-auto-approve")
	require.Equal(t, "hello", string(harness.Get(t, c, "tf-data", "docs/read me.txt")))
	require.Contains(t, string(harness.Get(t, c, "state", "project.tfstate")), "tf-data")
	require.NoError(t, harness.PutKey(t.Context(), c, "tf-data", "images/a.jpg", nil))
	harness.Eventually(t, time.Minute, "the event arrives", func() error {
		if events.Load() == 0 {
			return errors.New("it has not")
		}
		return nil
	})
	tofu("plan", "-detailed-exitcode")
	tofu("destroy", "-auto-approve")
	left, err := c.ListBuckets(t.Context(), &s3.ListBucketsInput{Prefix: aws.String("tf-")})
	require.NoError(t, err)
	require.Empty(t, left.Buckets)
	require.NotContains(t, n.Ask(t, "user", "list").Out, "app")
}
