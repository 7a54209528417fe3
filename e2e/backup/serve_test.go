//go:build e2e

package backup

import (
	"encoding/json"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// view runs minikv repo serve, and returns its address and its key.
func (r repository) view() (*harness.Node, accessKey) { return r.viewUntil(os.Interrupt) }

// viewUntil is view with the signal that stops the command at the end of the test.
func (r repository) viewUntil(stop os.Signal) (*harness.Node, accessKey) {
	cmd, scratch := r.command("repo", "serve", "--json"), r.t.TempDir()
	cmd.Env = append(cmd.Env, "TMPDIR="+scratch)
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(stop) }, patience
	out, err := cmd.StdoutPipe()
	require.NoError(r.t, err)
	require.NoError(r.t, cmd.Start())
	r.t.Cleanup(func() {
		_ = cmd.Wait()
		require.Zero(r.t, len(filesIn(r.t, scratch)), "the decrypted metadata is removed")
	})
	var printed map[string]string
	require.NoError(r.t, json.NewDecoder(out).Decode(&printed))
	return &harness.Node{S3: printed["url"]}, accessKey{printed["access_key"], printed["secret_key"]}
}

func TestClosedTerminalLeavesNoDecryptedMetadata(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	backUp(t, r.newStore())
	// A child would inherit an ignored SIGHUP, as under nohup, but not a handler.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	r.viewUntil(syscall.SIGHUP)
}

// importFrom runs minikv import, requires an exit code, and returns the output.
func importFrom(t *testing.T, n *harness.Node, code int, from string, key accessKey, flags ...string) string {
	t.Helper()
	ran := run(t, n, code, append([]string{"import", "--endpoint", n.S3, "--from", from,
		"--from-access-key", key.AccessKeyID, "--from-secret-key", key.SecretAccessKey}, flags...)...)
	return ran.Out + ran.Err
}

func TestBucketsAreCopiedFromServedBackup(t *testing.T) {
	t.Parallel()
	r, ctx, ok := inDirectory(t), t.Context(), succeeds(t)
	n := r.newStore()
	c, body := n.AWS(), harness.Noise(1, 5<<20)
	run(t, n, 0, "kms", "add", "invoices")
	user := answer[accessKey](t, n, 0, "user", "add", "app", "--policy", "readwrite")
	words := strings.Fields(run(t, n, 0, "account", "add", "acme").Out)
	tenant := accessKey{words[2], words[5]}
	createBucket(t, c, "denied", true)
	for _, key := range []string{"in/sse-kms", "in/sse-s3", "in/deleted", "out/sse-c"} {
		put(t, n, "denied", key, harness.ForVolumes(key))
	}
	put(t, n, "denied", "in/sse-kms", body)
	remove(t, n, "denied", "in/deleted")
	want := versionsIn(t, c, "denied")
	ok(c.PutBucketPolicy(ctx, &s3.PutBucketPolicyInput{Bucket: new("denied"), Policy: new(bucketPolicy("Deny", "denied/*"))}))
	createBucket(t, tenant.at(n), "tenant", false)
	require.NoError(t, harness.PutMixed(ctx, tenant.at(n), "tenant", "0", 1, body))
	putMany(t, n, "public", 1, 5000)
	ok(c.PutBucketPolicy(ctx, &s3.PutBucketPolicyInput{Bucket: new("public"), Policy: new(bucketPolicy("Allow", "public/*"))}))
	backUp(t, n)

	view, key := r.view()
	require.Equal(t, want, versionsIn(t, key.at(view), "denied"))
	anonymous := view.AWS(func(o *s3.Options) { o.Credentials = aws.AnonymousCredentials{} })
	for _, other := range []*s3.Client{anonymous, view.AWS(), user.at(view), tenant.at(view), view.AWSAs(key.AccessKeyID, "wrong")} {
		_, err := other.GetObject(ctx, &s3.GetObjectInput{Bucket: new("public"), Key: new("0")})
		harness.RequireStatus(t, err, http.StatusForbidden, "")
	}
	harness.RequireStatus(t, harness.PutKey(ctx, key.at(view), "public", "new", nil), http.StatusForbidden, "AccessDenied")

	importFrom(t, n, 0, view.S3, key, "--bucket", "tenant=of-tenant", "--versions")
	require.Equal(t, body, harness.Get(t, c, "of-tenant", "0"))
	importFrom(t, n, 0, view.S3, key, "--bucket", "denied=new", "--prefix", "in/", "--versions")
	ok(c.DeleteBucketPolicy(ctx, &s3.DeleteBucketPolicyInput{Bucket: new("new")}))
	require.Len(t, versionsIn(t, c, "new"), len(want)-1)
	require.Equal(t, body, harness.Get(t, c, "new", "in/sse-kms"))
	require.Contains(t, describeObject(t, c, "new", "in/sse-kms", nil), `"aws:kms"`)
	require.Contains(t, importFrom(t, n, 8, view.S3, key, "--bucket", "denied=rest", "--prefix", "out/", "--versions"), "missing: rest/out/sse-c")
}

func TestObjectsAtOriginMakeBackupIncomplete(t *testing.T) {
	t.Parallel()
	r, old := inDirectory(t), startServer(t)
	n, origin := r.newStore("--reach.allow", "127.0.0.1"), startProxy(t, old)
	putMany(t, old, "data", 1, 5000)
	importFrom(t, n, 0, origin.url, accessKey{harness.RootUser, harness.RootPassword}, "--read-through", "--bucket", "data")
	put(t, old, "data", "late", nil)
	require.Contains(t, run(t, n, 8, "repo", "backup").Err, "origin")
	awaitProblem(t, n, ops.ProblemBackupIncomplete)
	n.Kill()
	require.Contains(t, r.offline(8, "repo", "verify").Out, "origin")

	origin.requests.Store(0)
	require.Contains(t, r.offline(8, "restore", "--data", t.TempDir()).Err, "origin")
	view, key := r.view()
	require.Equal(t, []string{"0"}, harness.ListKeys(t, key.at(view), "data"))
	_, err := key.at(view).GetObject(t.Context(), &s3.GetObjectInput{Bucket: new("data"), Key: new("late")})
	harness.RequireStatus(t, err, http.StatusNotFound, "NoSuchKey")
	require.Zero(t, origin.requests.Load())
}
