package harness

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
)

// Ran holds the standard output, standard error and exit code of a finished minikv command.
type Ran struct {
	Out, Err string
	Code     int
}

// CLI runs a minikv command against this node with root's credentials, and waits up to two minutes
// for it.
func (n *Node) CLI(t testing.TB, args ...string) Ran {
	t.Helper()
	return Command(t, map[string]string{
		"MINIKV_ENDPOINT": n.REST, "MINIKV_ACCESS_KEY": RootUser, "MINIKV_SECRET_KEY": RootPassword,
	}, args...)
}

// Ask is like CLI, but retries for up to a minute while the cluster is unavailable (exit code 5),
// such as during a leader election. It does not repeat a change that may have taken effect, because
// the second attempt would be refused or applied again.
func (n *Node) Ask(t testing.TB, args ...string) (r Ran) {
	t.Helper()
	Eventually(t, time.Minute, "minikv "+strings.Join(args, " "), func() error {
		if r = n.CLI(t, args...); shouldRepeat(args, r) {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	return r
}

// idempotentVerbs are the commands and subcommands that can run twice, because they only read or
// lead to the same state.
var idempotentVerbs = strings.Fields(`accept backup compact drain jobs list repair set set-replication set-weight
	show stat status transfer usage verify wait watch`)

// shouldRepeat reports whether a command found the cluster unavailable, and can safely run again.
func shouldRepeat(args []string, r Ran) bool {
	if r.Code != codeTryAgain {
		return false
	}
	mayHaveRun := strings.Contains(r.Out+r.Err, "IndeterminateResult")
	isIdempotent := func(word string) bool { return slices.Contains(idempotentVerbs, word) }
	return !mayHaveRun || slices.ContainsFunc(args[:min(2, len(args))], isIdempotent)
}

// codeTryAgain is minikv's exit code when the server is unavailable.
const codeTryAgain = 5

// Command runs the minikv binary with the given arguments. Its environment contains only env and a
// temporary HOME.
func Command(t testing.TB, env map[string]string, args ...string) Ran {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, Binary(t), args...)
	var out, errOut bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errOut
	cmd.Env = []string{"HOME=" + t.TempDir()}
	for k, v := range env {
		cmd.Env = append(cmd.Env, k+"="+v)
	}
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatalf("minikv %s: %v", strings.Join(args, " "), err)
	}
	return Ran{out.String(), errOut.String(), cmd.ProcessState.ExitCode()}
}

// Join creates an additional node with the given roles, which will join the cluster when it is
// started. It returns the node, not yet started, and its RPC address.
func (c *Cluster) Join(name, roles string, args ...string) (n *Node, rpc string) {
	c.t.Helper()
	rpc = freePort(c.t)
	var join []string
	for _, n := range c.Nodes {
		join = append(join, n.flag("--rpc"))
	}
	if slices.Contains(c.args, StableLeader) {
		args = append([]string{StableLeader}, args...)
	}
	return newNode(c.t, Options{
		ReleaseCommit: c.commit,
		Env:           map[string]string{"MINIKV_CLUSTER_SECRET": ClusterSecret},
		Args: append([]string{
			"--node", name, "--join", strings.Join(join, ","), "--roles", roles, "--rpc", rpc, "--raft", freePort(c.t),
			"--shutdown-timeout", "30s",
		}, args...),
	}), rpc
}

// flag returns the value of one of the node's command-line flags, or "".
func (n *Node) flag(name string) string {
	for i, a := range n.args {
		if a == name && i+1 < len(n.args) {
			return n.args[i+1]
		}
	}
	return ""
}
