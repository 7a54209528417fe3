//go:build e2e

package encryption

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/gateway/keyring"
)

// TestKeyringAndAccounts exercises the keyring and account commands. It creates an account, which
// is locked out when ring.key is lost, regains access when the key ring is unlocked with a copy of
// that file, and is finally removed.
func TestKeyringAndAccounts(t *testing.T) {
	t.Parallel()
	if harness.Tiers() {
		t.Skip("looks into the data directory of a single process")
	}
	n := harness.Start(t, harness.Options{})
	run := func(args ...string) string {
		t.Helper()
		r := n.CLI(t, args...)
		require.Zero(t, r.Code, "%v: %s", args, r.Err)
		return r.Out
	}
	refused := func(text string, args ...string) {
		t.Helper()
		r := n.CLI(t, args...)
		require.Equal(t, 1, r.Code, "%+v", r)
		require.Contains(t, r.Err, text)
	}
	require.Contains(t, run("keyring", "status"), "no keys yet")
	// The output has the form "access key ID secret key SECRET".
	words := strings.Fields(run("account", "add", "acme"))
	tenant := n.AWSAs(words[2], words[5])
	_, err := tenant.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: new("acme-files")})
	require.NoError(t, err)
	require.Contains(t, run("account", "list"), "acme ")
	refused("bucket", "account", "remove", "acme")
	require.Contains(t, run("keyring", "status"), "ring.key unlocks 1 of 1 keys")

	require.NoError(t, n.Stop())
	kept := filepath.Join(t.TempDir(), "kept")
	require.NoError(t, os.Rename(filepath.Join(n.Data, "ring.key"), kept))
	n.Run()
	n.WaitReady()
	require.Contains(t, n.CLI(t, "status").Out, "cannot unlock the key ring", "the first status is not healthy")
	_, err = tenant.ListBuckets(t.Context(), nil)
	harness.RequireStatus(t, err, 503, "")
	require.Contains(t, run("keyring", "status"), "trouble:")
	other := filepath.Join(t.TempDir(), "other")
	require.NoError(t, os.WriteFile(other, []byte(strings.Repeat("0", 64)), 0o600))
	refused("does not unlock the key ring", "keyring", "unlock", other)
	require.Equal(t, "1 keys unlocked\n", run("keyring", "unlock", kept))
	_, err = tenant.DeleteBucket(t.Context(), &s3.DeleteBucketInput{Bucket: new("acme-files")})
	require.NoError(t, err)

	run("keyring", "rotate")
	require.Contains(t, run("keyring", "status"), "ring.key unlocks 2 of 2 keys")

	// If ring.key is deleted while the server runs, minikv status reports it, and a rotation of the
	// key ring lets the store survive the next restart.
	require.NoError(t, os.Remove(filepath.Join(n.Data, "ring.key")))
	require.Contains(t, n.CLI(t, "status").Out, "ring.key no longer unlocks the key ring: it is missing")
	run("keyring", "rotate")
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		var ring keyring.Status
		require.NoError(c, json.Unmarshal([]byte(run("keyring", "status", "--json")), &ring))
		require.Equal(c, 1, ring.Keys[2].Secrets)
	}, time.Minute, 50*time.Millisecond)
	require.NoError(t, n.Stop())
	n.Run()
	n.WaitReady()
	run("status")
	_, err = tenant.ListBuckets(t.Context(), nil)
	require.NoError(t, err)

	run("account", "remove", "acme")
	require.NotContains(t, run("account", "list"), "acme ")
}
