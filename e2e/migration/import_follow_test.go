//go:build e2e

package migration

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/minio/minioadmin"
)

// follower is a running minikv import --follow process.
type follower struct {
	*exec.Cmd
	lines *bufio.Scanner
}

func (s storePair) follow(t *testing.T, args ...string) follower {
	cmd := exec.CommandContext(t.Context(), harness.Binary(t), append([]string{"import", "--follow", "--from", s.from.S3}, args...)...)
	for k, v := range s.env() {
		cmd.Env = append(cmd.Env, k+"="+v)
	}
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	cmd.Stderr = cmd.Stdout
	require.NoError(t, cmd.Start())
	watchdog := time.AfterFunc(2*time.Minute, func() { _ = cmd.Process.Kill() })
	t.Cleanup(func() { watchdog.Stop(); _ = cmd.Wait() })
	return follower{cmd, bufio.NewScanner(out)}
}

func (f follower) await(t *testing.T, prefix string) {
	t.Helper()
	for f.lines.Scan() {
		if strings.HasPrefix(f.lines.Text(), prefix) {
			return
		}
	}
	t.Fatalf("import ended without a line %q", prefix)
}

func (f follower) exitCode() int {
	for f.lines.Scan() {
	}
	_ = f.Wait()
	return f.ProcessState.ExitCode()
}

func TestImportFinalPass(t *testing.T) {
	t.Parallel()
	s := startStores(t)
	there, here := rawClient{t, s.from}, rawClient{t, s.to}
	for _, bucket := range []string{"first", "second"} {
		there.put(bucket, "")
		there.put(bucket+"/of-"+bucket, "x")
	}
	s.imports(t, "--bucket first=all")
	there.put("second?versioning", versioningOn)
	for _, key := range []string{"random", "edited", "of-second"} {
		there.put("second/"+key, "1", encryptHeader, "aws:kms")
	}
	f := s.follow(t, "--bucket", "second=all")
	f.await(t, "in step")
	f.await(t, "not copied: all: versions: ")

	// A client at the destination may replace the data of a copied object and keep its import
	// metadata. The final pass must not delete that object.
	here.put("all/edited", "2", encryptHeader, "aws:kms", "X-Amz-Meta-Minikv-Import", here.header("all/edited", "X-Amz-Meta-Minikv-Import"))
	// Suspend the importer, so that the following changes are left for its final pass.
	require.NoError(t, harness.Suspend(f.Process))
	there.do("DELETE", "second/random", "")
	there.do("DELETE", "second/edited", "")
	there.put("second/of-second?tagging", tagDocument("late"))
	require.NoError(t, f.Process.Signal(syscall.SIGINT))
	require.NoError(t, f.Process.Signal(syscall.SIGCONT))
	f.await(t, "BUCKET")
	f.await(t, "not copied: all: versions: ")
	require.Equal(t, 8, f.exitCode())
	require.Equal(t, []string{"edited", "of-first", "of-second"}, harness.ListKeys(t, s.to.AWS(), "all"))
	require.Contains(t, here.get("all/of-second?tagging"), "late")

	f = s.follow(t, "--bucket", "first")
	f.await(t, "in step: both sides are equal")
	// Without the source, the final pass cannot finish.
	s.from.Kill()
	require.NoError(t, f.Process.Signal(syscall.SIGINT))
	f.await(t, "minikv: final pass")
	require.NoError(t, f.Process.Signal(syscall.SIGINT))
	require.Equal(t, 1, f.exitCode())
}

func adminCall(t *testing.T, n *harness.Node, path string, body any) {
	t.Helper()
	u, err := url.Parse(path)
	require.NoError(t, err)
	call := minioadmin.Call{Method: http.MethodPut, Path: u.Path, Query: u.Query(), Body: body}
	call.Sealed = u.Path == "add-user" || u.Path == "add-service-account"
	if strings.HasPrefix(u.Path, "remove-") || strings.HasPrefix(u.Path, "delete-") {
		call.Method = http.MethodDelete
	}
	require.NoError(t, operator.MinIOAdmin(n).Do(t.Context(), call, nil), path)
}

func addUser(t *testing.T, n *harness.Node, name, secret string) {
	t.Helper()
	adminCall(t, n, "add-user?accessKey="+name, map[string]string{"secretKey": secret, "status": "enabled"})
}

func TestImportedUsersFollow(t *testing.T) {
	t.Parallel()
	testImportedUsersFollow(t, startStores(t))
}

func testImportedUsersFollow(t *testing.T, s storePair) {
	there := rawClient{t, s.from}
	there.put("plans", "")
	there.put("plans/a", "a")
	policy := func(key string) []byte {
		return fmt.Appendf(nil, `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:GetObject"],"Resource":["arn:aws:s3:::plans/%s"]}]}`, key)
	}
	names := []string{"disabled", "deleted", "left", "narrowed", "rekeyed", "ours", "removed", "stays"}
	all := &minioadmin.Identities{
		Users: map[string]minioadmin.User{}, UserPolicies: map[string]minioadmin.Mapping{},
		Groups:        map[string]minioadmin.Group{"team": {Version: 1, Status: "enabled", Members: []string{"left", "deleted"}}},
		GroupPolicies: map[string]minioadmin.Mapping{"team": {Version: 1, Policy: "reads"}},
		Keys:          map[string]minioadmin.ServiceAccount{"revoked": {Parent: "stays", AccessKey: "revoked", SecretKey: "the-secret", Status: "on", Claims: map[string]any{}}},
	}
	for _, name := range names {
		all.Users[name] = minioadmin.User{SecretKey: "the-secret", Status: "enabled"}
		if name != "left" {
			all.UserPolicies[name] = minioadmin.Mapping{Version: 1, Policy: map[bool]string{false: "reads", true: "narrows"}[name == "narrowed"]}
		}
	}
	all.Policies = map[string]json.RawMessage{"reads": policy("*"), "narrows": policy("*")}
	archive, err := all.Archive()
	require.NoError(t, err)
	adminCall(t, s.from, "import-iam", archive)
	readers := func(secret string) (who []string) {
		for _, name := range append(names, "revoked") {
			if _, err := s.to.AWSAs(name, secret).HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: new("plans"), Key: new("a")}); err == nil {
				who = append(who, name)
			}
		}
		return who
	}
	const args = "--bucket plans --users"
	s.imports(t, args)
	s.imports(t, args+" --verify")
	require.Len(t, readers("the-secret"), len(names)+1)

	adminCall(t, s.from, "set-user-status?accessKey=disabled&status=disabled", nil)
	adminCall(t, s.from, "remove-user?accessKey=deleted", nil)
	adminCall(t, s.from, "update-group-members", map[string]any{"group": "team", "members": []string{"left"}, "isRemove": true})
	adminCall(t, s.from, "add-canned-policy?name=narrows", policy("other"))
	adminCall(t, s.from, "delete-service-account?accessKey=revoked", nil)
	addUser(t, s.from, "rekeyed", "a-new-secret")
	s.imports(t, args+" --verify", "users", "iam-policies", "access-keys")
	require.Len(t, readers("the-secret"), len(names)+1)
	s.imports(t, args)
	require.Equal(t, []string{"ours", "removed", "stays"}, readers("the-secret"))

	adminCall(t, s.from, "remove-user?accessKey=narrowed", nil)
	adminCall(t, s.from, "remove-canned-policy?name=narrows", nil)
	adminCall(t, s.from, "update-group-members", map[string]any{"group": "team", "isRemove": true})
	s.imports(t, args+" --verify", "users", "groups", "iam-policies")
	s.imports(t, args)
	s.imports(t, args+" --verify")

	addUser(t, s.to, "ours", "a-new-secret")
	adminCall(t, s.from, "set-user-status?accessKey=ours&status=disabled", nil)
	adminCall(t, s.to, "remove-user?accessKey=removed", nil)
	require.EqualValues(t, 2, s.imports(t, args, "users").Losses[0].Count)
	require.Equal(t, []string{"stays"}, readers("the-secret"))
	require.Equal(t, []string{"rekeyed", "ours"}, readers("a-new-secret"))
}
