//go:build e2e

package softdelete

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/e2e/internal/s3test"
	"minikv/internal/object"
	"minikv/internal/ops"
)

// TestPurgeOfAKeyOrPrefix checks that purging a key or a prefix leaves the rest of the soft delete
// history intact, and that the command names the snapshots that still hold purged objects.
func TestPurgeOfAKeyOrPrefix(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	c := n.AWS()
	makeBucket(t, c, "crm", map[string]string{"people/1": "ann"})
	operator.Run(t, n, 0, "snapshot", "add", "crm", "monthly")
	s3test.PutAll(t, c, "crm", map[string]string{"people/2": string(harness.ForVolumes("bob")), "people/22": "cy", "hr/1": "dee", "orders/1": "pen"})
	then := object.Alias("crm", nextSecond(t))
	s3test.DeleteAll(t, c, "crm", harness.ListKeys(t, c, "crm")...)

	require.Contains(t, operator.Run(t, n, 0, "undo", "purge", "crm/people/2", "--exact", "--yes"), "purged 1 objects")
	require.Equal(t, []string{"hr/1", "orders/1", "people/1", "people/22"}, harness.ListKeys(t, c, then))

	operator.Run(t, n, 0, "policy", "add", "privacy", harness.WriteConfig(t,
		`{"Statement":{"Effect":"Allow","Action":"undo:Configure","Resource":"arn:aws:s3:::crm/people/*"}}`))
	key, secret := addUser(t, n, "officer", "privacy")
	officer := map[string]string{"MINIKV_ENDPOINT": n.REST, "MINIKV_ACCESS_KEY": key, "MINIKV_SECRET_KEY": secret}
	for _, other := range []string{"crm", "crm/hr/", "crm/p"} {
		require.Equal(t, 6, harness.Command(t, officer, "undo", "purge", other, "--yes").Code, other)
	}
	partly := harness.Command(t, officer, "undo", "purge", "crm/people/", "--yes")
	require.Contains(t, partly.Out, "1 objects stay, because they are in one of the snapshots monthly")
	require.Equal(t, 8, partly.Code)
	operator.Run(t, n, 0, "snapshot", "rm", "crm", "monthly")
	operator.Run(t, n, 0, "undo", "purge", "s3://crm/people/", "--yes")
	n.Restart()
	operator.Run(t, n, 0, "undelete", "crm", "--yes")
	require.Equal(t, map[string]string{"hr/1": "dee", "orders/1": "pen"}, bodiesOf(t, c, "crm"))

	// When the history of an overwritten key is purged, a point-in-time restore must not mistake the
	// current object for a newly added key and delete it. That also holds after another overwrite.
	moment := nextSecond(t)
	s3test.PutAll(t, c, "crm", map[string]string{"hr/1": "redacted", "new": ""})
	operator.Run(t, n, 0, "undo", "purge", "crm/hr/", "--yes")
	for _, body := range []string{"redacted", "later"} {
		require.Contains(t, operator.Run(t, n, 8, "undo", "restore", "crm", "--to", moment, "--yes"), "left alone: hr/1")
		require.Equal(t, map[string]string{"hr/1": body, "orders/1": "pen"}, bodiesOf(t, c, "crm"))
		s3test.PutAll(t, c, "crm", map[string]string{"hr/1": "later"})
	}
	operator.RequireIntact(t, n)
}

// runOnTerminal runs a minikv command on a pseudo-terminal, and types answer at its confirmation
// prompt. It returns the output up to the prompt, and the exit code.
func runOnTerminal(t *testing.T, n *harness.Node, answer string, args ...string) (string, int) {
	t.Helper()
	screen, terminal := harness.OpenTerminal(t)
	cmd := exec.CommandContext(t.Context(), harness.Binary(t), args...)
	cmd.Env = []string{"HOME=" + t.TempDir(), "MINIKV_ENDPOINT=" + n.REST, "MINIKV_ACCESS_KEY=" + harness.RootUser, "MINIKV_SECRET_KEY=" + harness.RootPassword}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = terminal, terminal, terminal
	require.NoError(t, cmd.Start())
	require.NoError(t, terminal.Close())
	require.NoError(t, screen.SetDeadline(time.Now().Add(time.Minute)))
	// The prompt ends with "]". If there is no prompt, this reads until the command exits.
	text, err := bufio.NewReader(screen).ReadString(']')
	if err == nil {
		_, err = fmt.Fprintln(screen, answer)
		require.NoError(t, err)
	}
	require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
	// The caller checks the exit code, so the error is not needed.
	_ = cmd.Wait()
	return text, cmd.ProcessState.ExitCode()
}

// TestAShorterPeriodNeedsConsent checks that shortening the soft delete period reports how many
// kept objects that erases, and asks for confirmation on a terminal.
func TestAShorterPeriodNeedsConsent(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	c := n.AWS()
	for _, bucket := range []string{"logs", "other", "own"} {
		makeBucket(t, c, bucket, map[string]string{"a": "1234", "b": "1234"})
		s3test.DeleteAll(t, c, bucket, "a", "b")
	}
	text, code := runOnTerminal(t, n, "", "undo", "set", "own", "7d")
	require.Zero(t, code, text)
	require.NotContains(t, text, "Continue?")

	text, code = runOnTerminal(t, n, "", "undo", "set", "--default", "off")
	require.Contains(t, text, "erases 4 kept objects (16 B)")
	require.Equal(t, 1, code)
	text, code = runOnTerminal(t, n, "", "undo", "set", "logs", "1h")
	require.NotContains(t, text, "Continue?", "it erases nothing yet")
	require.Zero(t, code)
	status := operator.RunJSON[ops.UndoStatusAnswer](t, n, "undo", "status", "logs")
	require.Equal(t, []uint32{86400, 3600, 2}, []uint32{status.DefaultSeconds, status.Buckets[0].Seconds, uint32(status.Buckets[0].Objects)})

	nextSecond(t)
	nextSecond(t)
	require.Contains(t, operator.Run(t, n, 2, "undo", "set", "logs", "1s"), "erases 2 kept objects (8 B)")
	require.Equal(t, &ops.UndoErased{Buckets: 1, Objects: 2, Bytes: 8}, operator.RunJSON[ops.UndoStatusAnswer](t, n, "undo", "set", "other", "off", "--yes").Erased)
	text, code = runOnTerminal(t, n, "", "undo", "set", "own", "default", "--yes")
	require.Zero(t, code, text)
}
