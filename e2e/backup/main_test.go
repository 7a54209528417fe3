//go:build e2e

// Package backup tests the backups of a whole store in a repository, and their restores, with
// the real binary.
//
// The package has only tests. Begin reading at main_test.go, which has their helpers.
package backup

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

func TestMain(m *testing.M) { harness.Main(m) }

const passphrase = "correct horse battery"

// patience limits every wait for a condition.
const patience = time.Minute

// repository is the location and the passphrase of a repository.
type repository struct {
	t                 *testing.T
	url, passwordFile string
	env               map[string]string // the credentials of an S3 server
}

// inDirectory returns a repository in a temporary directory, which is not initialized yet.
func inDirectory(t *testing.T) repository {
	r := repository{t: t, url: t.TempDir(), passwordFile: filepath.Join(t.TempDir(), "passphrase")}
	require.NoError(t, os.WriteFile(r.passwordFile, []byte(passphrase+"\n"), 0o600))
	return r
}

// serveFlags returns the flags of a server that backs up to r only on request.
func (r repository) serveFlags(more ...string) []string {
	return append([]string{"--backup.to", r.url, "--backup.password-file", r.passwordFile, "--backup.every", "off",
		"--customer-keys-plaintext"}, more...)
}

// offline runs a command that reads the repository without a server, and requires an exit code.
func (r repository) offline(code int, args ...string) harness.Ran {
	r.t.Helper()
	ran := harness.Command(r.t, r.env, append(args, "--repo", r.url, "--password-file", r.passwordFile)...)
	require.Equal(r.t, code, ran.Code, "minikv %q\n%s%s", args, ran.Out, ran.Err)
	return ran
}

// run runs a command against a node, and requires an exit code.
func run(t *testing.T, n *harness.Node, code int, args ...string) harness.Ran {
	t.Helper()
	ran := n.CLI(t, args...)
	require.Equal(t, code, ran.Code, "minikv %q\n%s%s", args, ran.Out, ran.Err)
	return ran
}

// answer is like run, but decodes the command's JSON output.
func answer[T any](t *testing.T, n *harness.Node, code int, args ...string) T {
	t.Helper()
	return decode[T](t, run(t, n, code, append(args, "--json")...).Out)
}

func decode[T any](t *testing.T, text string) (v T) {
	t.Helper()
	require.NoError(t, json.Unmarshal([]byte(text), &v), text)
	return v
}

// backUp makes a backup, which must be complete.
func backUp(t *testing.T, n *harness.Node, flags ...string) ops.RepoBackupAnswer {
	t.Helper()
	return answer[ops.RepoBackupAnswer](t, n, 0, append([]string{"repo", "backup"}, flags...)...)
}

// targetBucket is the bucket of every repository on an S3 server.
const targetBucket = "backups"

// onServer returns a repository in a new bucket, which is not initialized yet.
func onServer(t *testing.T, server *harness.Node, objectLock bool) repository {
	_, err := server.AWS().CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: new(targetBucket), ObjectLockEnabledForBucket: &objectLock})
	require.NoError(t, err)
	r := inDirectory(t)
	r.url = server.S3 + "/" + targetBucket + "/store"
	r.env = map[string]string{"MINIKV_BACKUP_ACCESS_KEY": harness.RootUser, "MINIKV_BACKUP_SECRET_KEY": harness.RootPassword}
	return r
}

// startServer starts a minikv without backups.
func startServer(t *testing.T) *harness.Node {
	return harness.Start(t, harness.Options{Env: map[string]string{"MINIKV_REACH_ALLOW": "127.0.0.1"}})
}

// serve starts a process that has r in its settings. If data is empty, the store is new.
func (r repository) serve(data string, flags ...string) *harness.Node {
	r.t.Helper()
	return harness.Start(r.t, harness.Options{Data: data, Args: r.serveFlags(flags...), Env: r.env})
}

// newStore starts a new store, and initializes r for it.
func (r repository) newStore(flags ...string) *harness.Node {
	r.t.Helper()
	n := r.serve("", flags...)
	run(r.t, n, 0, "repo", "init")
	return n
}

// restore restores a backup onto one disk without a loss, and returns the data directory.
func (r repository) restore(flags ...string) string {
	r.t.Helper()
	data := r.t.TempDir()
	r.offline(0, append([]string{"restore", "--data", data}, flags...)...)
	return data
}

func (r repository) list(flags ...string) []ops.RepoBackupInfo {
	r.t.Helper()
	return decode[ops.RepoListAnswer](r.t, r.offline(0, append([]string{"repo", "list", "--json"}, flags...)...).Out).Backups
}

// command prepares a command like that of offline, which is killed when the test ends.
func (r repository) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(r.t.Context(), harness.Binary(r.t), append(args, "--repo", r.url, "--password-file", r.passwordFile)...)
	cmd.Env, cmd.Stderr = []string{"HOME=" + r.t.TempDir()}, r.t.Output()
	for name, value := range r.env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	r.t.Cleanup(func() { _ = cmd.Wait() })
	return cmd
}

// inBackground starts a command against a node.
func inBackground(t *testing.T, n *harness.Node, args ...string) <-chan harness.Ran {
	done := make(chan harness.Ran, 1)
	go func() {
		defer close(done)
		done <- n.CLI(t, args...)
	}()
	t.Cleanup(func() { <-done })
	return done
}

func await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	harness.Eventually(t, patience, what, func() error {
		if !ok() {
			return errors.New("not yet")
		}
		return nil
	})
}

func awaitProblem(t *testing.T, n *harness.Node, kind ops.ProblemKind) {
	t.Helper()
	harness.StatusShows(t, n, string(kind.Code), func(st ops.StatusAnswer) bool {
		return slices.ContainsFunc(st.Problems, func(p ops.Problem) bool { return p.Code == kind.Code })
	})
}

// filesIn returns the contents of the files below dir, by their relative paths.
func filesIn(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(filepath.Join(dir, name))
		files[name] = string(content)
		return err
	}))
	return files
}

// copyOf returns a temporary copy of a directory, with the same permissions.
func copyOf(t *testing.T, dir string) string {
	to := filepath.Join(t.TempDir(), "copy")
	out, err := exec.Command("cp", "-a", dir, to).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return to
}
