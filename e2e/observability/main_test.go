//go:build e2e

// Package observability tests what the real binary shows of its work: audit logs, jobs, metrics
// history, settings, trace, top and log. The helpers are in main_test.go, where follower runs the
// commands that stream their output.
package observability

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

func TestMain(m *testing.M) { harness.Main(m) }

const waitTimeout = time.Minute

// keys are the credentials of a caller.
type keys struct{ access, secret string }

var root = keys{harness.RootUser, harness.RootPassword}

func (k keys) env(n *harness.Node) map[string]string {
	return map[string]string{"MINIKV_ENDPOINT": n.REST, "MINIKV_ACCESS_KEY": k.access, "MINIKV_SECRET_KEY": k.secret}
}

func (k keys) run(t *testing.T, n *harness.Node, args ...string) harness.Ran {
	t.Helper()
	return harness.Command(t, k.env(n), args...)
}

// runJSON runs a minikv command with --json, checks its exit code, and returns the decoded output.
func runJSON[A any](t *testing.T, n *harness.Node, code int, args ...string) (a A) {
	t.Helper()
	r := n.CLI(t, append(args, "--json")...)
	require.Equal(t, code, r.Code, "%v: %+v", args, r)
	require.NoError(t, json.Unmarshal([]byte(r.Out), &a), r.Out)
	return a
}

// addUser creates a user in root's account, with an inline policy of the same name, and returns an
// access key of that user.
func addUser(t *testing.T, n *harness.Node, name, statements string) keys {
	t.Helper()
	var created struct {
		AccessKey struct{ AccessKeyId, SecretAccessKey string }
	}
	require.NoError(t, n.Operate("iam/CreateUser", map[string]string{"UserName": name}, new(any)))
	putPolicy(t, n, name, statements)
	require.NoError(t, n.Operate("iam/CreateAccessKey", map[string]string{"UserName": name}, &created))
	return keys{created.AccessKey.AccessKeyId, created.AccessKey.SecretAccessKey}
}

func putPolicy(t *testing.T, n *harness.Node, user, statements string) {
	t.Helper()
	require.NoError(t, n.Operate("iam/PutUserPolicy", map[string]string{
		"UserName": user, "PolicyName": user, "PolicyDocument": `{"Version":"2012-10-17","Statement":[` + statements + `]}`,
	}, new(any)))
}

// follower is a running command, such as `minikv trace`, whose output a test reads while it
// arrives.
type follower struct {
	t        *testing.T
	cmd      *exec.Cmd
	out, err buffer
	ended    chan struct{}
}

type buffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (b *buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

func (b *buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}

func start(t *testing.T, program string, env map[string]string, args ...string) *follower {
	t.Helper()
	f := &follower{t: t, cmd: exec.CommandContext(t.Context(), program, args...), ended: make(chan struct{})}
	f.cmd.Stdout, f.cmd.Stderr, f.cmd.Env = &f.out, &f.err, []string{"HOME=" + t.TempDir()}
	for name, value := range env {
		f.cmd.Env = append(f.cmd.Env, name+"="+value)
	}
	require.NoError(t, f.cmd.Start())
	go func() { defer close(f.ended); _ = f.cmd.Wait() }()
	t.Cleanup(func() { <-f.ended })
	return f
}

// follow starts `minikv trace` or `minikv log`, and waits until the command reports that it is
// watching the nodes.
func (k keys) follow(t *testing.T, n *harness.Node, args ...string) *follower {
	t.Helper()
	f := start(t, harness.Binary(t), k.env(n), args...)
	f.await(&f.err, "watching")
	return f
}

func (f *follower) await(b *buffer, text string) {
	f.t.Helper()
	harness.Eventually(f.t, waitTimeout, text, func() error {
		if !strings.Contains(b.String(), text) {
			return fmt.Errorf("output:\n%s\nerrors:\n%s", f.out.String(), f.err.String())
		}
		return nil
	})
}

// wait waits for the command to exit, and returns its exit code.
func (f *follower) wait() int {
	f.t.Helper()
	select {
	case <-f.ended:
	case <-time.After(waitTimeout):
		f.t.Fatalf("the command did not end: %s", f.err.String())
	}
	return f.cmd.ProcessState.ExitCode()
}

// interrupt sends SIGINT to the command, as Ctrl-C does, and returns its exit code.
func (f *follower) interrupt() int {
	f.t.Helper()
	require.NoError(f.t, f.cmd.Process.Signal(syscall.SIGINT))
	return f.wait()
}

func decodeLines[L any](t *testing.T, out string) (all []L) {
	t.Helper()
	for text := range strings.Lines(out) {
		var l L
		require.NoError(t, json.Unmarshal([]byte(text), &l), text)
		all = append(all, l)
	}
	return all
}

func nodeNames(missing []ops.MissingNode) (all []string) {
	for _, m := range missing {
		all = append(all, m.Node)
	}
	return all
}

// slowJob starts a job that reads at one byte per second, so it runs until something stops it.
func slowJob(t *testing.T, n *harness.Node, args ...string) ops.JobInfo {
	t.Helper()
	job := runJSON[ops.JobInfo](t, n, 0, append(append([]string{"job", "start"}, args...), "--limit", "1")...)
	require.Equal(t, ops.JobRunning, job.State)
	return job
}
