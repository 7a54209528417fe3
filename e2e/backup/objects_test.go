//go:build e2e

package backup

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// withoutTime removes the time of the write from the result of describeObject.
func withoutTime(description string) string {
	return regexp.MustCompile(`"20[^"]*Z"`).ReplaceAllStringFunc(description, func(quoted string) string {
		if at, _ := time.Parse(`"`+time.RFC3339+`"`, quoted); at.Before(time.Now()) {
			return ""
		}
		return quoted
	})
}

func TestRestoredObjectsKeepTheirPropertiesAndProtection(t *testing.T) {
	t.Parallel()
	n := inDirectory(t).newStore()
	c, ok := n.AWS(), succeeds(t)
	createBucket(t, c, "data", true)
	createBucket(t, c, "unlockable", false)
	run(t, n, 0, "kms", "add", "invoices")
	for i, key := range []string{"empty", "small", "plain", "sse-s3", "sse-kms", "sse-c"} {
		put(t, n, "data", "2026/"+key, harness.Noise(uint64(i), i*i*i*i*900))
	}
	put(t, n, "data", "2026-private/other", []byte("other"))
	put(t, n, "data", "2026-private", []byte("like its folder"))
	ok(c.PutObject(t.Context(), &s3.PutObjectInput{
		Bucket: new("data"), Key: new("2026/locked"), Body: strings.NewReader("locked"), ChecksumAlgorithm: types.ChecksumAlgorithmSha256,
		ObjectLockMode: types.ObjectLockModeGovernance, ObjectLockRetainUntilDate: new(time.Now().Add(time.Hour)),
	}))
	parts := harness.NewUpload(t, c, new("data"), "2026/parts")
	parts.Must(2, harness.Noise(1, 5<<20+1))
	parts.Must(7, harness.Noise(2, 100))
	ok(parts.Complete())
	backUp(t, n)

	ran := run(t, n, 8, "repo", "restore", "data/2026", "data/back")
	require.Contains(t, ran.Err, "data/2026/sse-c: it needs its SSE-C key")
	require.Contains(t, ran.Out, "restored 7 objects")
	for _, key := range []string{"empty", "small", "plain", "sse-s3", "locked", "parts"} {
		require.Equal(t, withoutTime(describeObject(t, c, "data", "2026/"+key, nil)), withoutTime(describeObject(t, c, "data", "back/"+key, nil)), key)
	}
	require.Contains(t, describeObject(t, c, "data", "back/sse-kms", nil), `"aws:kms","arn:`)
	require.Equal(t, harness.Get(t, c, "data", "2026/sse-kms"), harness.Get(t, c, "data", "back/sse-kms"))

	require.Contains(t, run(t, n, 8, "repo", "restore", "data/2026", "data/back").Out, "restored 0 objects")
	other := harness.Get(t, c, "data", "back/sse-kms")
	other[len(other)-1]++
	put(t, n, "data", "2026/sse-kms", other)
	run(t, n, 2, "repo", "restore", "data/2026/sse-kms")
	run(t, n, 0, "repo", "restore", "data/2026/sse-kms", "--yes")
	require.Contains(t, run(t, n, 0, "repo", "restore", "data/2026-private").Err, "also has a folder")
	require.Contains(t, run(t, n, 0, "repo", "restore", "data").Out, "restored 0 objects")

	require.Contains(t, run(t, n, 8, "repo", "restore", "data/2026/locked", "unlockable").Err, "has no object lock")
	run(t, n, 0, "kms", "disable", "invoices")
	run(t, n, 8, "repo", "restore", "data/2026/sse-kms", "unlockable")
	require.Empty(t, harness.ListKeys(t, c, "unlockable"))
	run(t, n, 3, "repo", "restore", "data/202")
	run(t, n, 3, "repo", "restore", "data/2026/plain", "absent")
	require.NoDirExists(t, filepath.Join(n.Data, "backup.tmp"))
}

func TestObjectsOfATenantAreRestoredOnlyForItAndWithConsent(t *testing.T) {
	t.Parallel()
	t.Run("server", func(t *testing.T) { restoreForTenant(t, inDirectory(t).newStore()) })
	t.Run("cluster", func(t *testing.T) {
		plan := harness.Plan{Coordinators: 1, Volumes: 1, Gateways: 1, Args: inDirectory(t).serveFlags(harness.StableLeader, "--replication", "1")}
		gateway := harness.StartFleet(t, plan).Gateways()[0]
		run(t, gateway, 0, "repo", "init")
		restoreForTenant(t, gateway)
	})
}

func restoreForTenant(t *testing.T, n *harness.Node) {
	key := answer[struct{ AccessKey accessKey }](t, n, 0, "account", "add", "acme").AccessKey
	acme, old := key.at(n), harness.Noise(1, 100_000)
	createBucket(t, acme, "files", false)
	createBucket(t, n.AWS(), "roots", false)
	for _, name := range []string{"changed", "deleted", "same"} {
		require.NoError(t, harness.PutKey(t.Context(), acme, "files", name, old))
	}
	first := backUp(t, n).Backup.ID
	require.NoError(t, harness.PutKey(t.Context(), acme, "files", "changed", []byte("new")))
	succeeds(t)(acme.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: new("files"), Key: new("deleted")}))
	backUp(t, n)

	restore := func(code int, args ...string) harness.Ran {
		t.Helper()
		return run(t, n, code, append([]string{"repo", "restore", "--backup", first}, args...)...)
	}
	require.Contains(t, restore(6, "files").Err, "--all-accounts")
	require.Contains(t, restore(6, "files", "roots", "--all-accounts").Err, "another account")
	restore(6, "files", "--all-accounts", "--access-key", key.AccessKeyID, "--secret-key", key.SecretAccessKey)
	require.Contains(t, restore(2, "files", "--all-accounts").Err, "--yes")
	require.Contains(t, restore(0, "files", "--all-accounts", "--dry-run").Out, "would restore files/changed, over another object")
	require.Equal(t, []string{"changed", "same"}, harness.ListKeys(t, acme, "files"))
	require.Empty(t, harness.ListKeys(t, n.AWS(), "roots"))

	restore(0, "files/deleted", "--all-accounts")
	require.Equal(t, "new", string(harness.Get(t, acme, "files", "changed")))
	lines := strings.Split(strings.TrimSpace(restore(0, "files", "--all-accounts", "--yes", "--json").Out), "\n")
	totals := decode[ops.RepoRestoreAnswer](t, lines[len(lines)-1])
	require.Equal(t, []uint64{1, 2}, []uint64{totals.Restored, totals.Unchanged})
	for _, name := range []string{"changed", "deleted"} {
		require.Equal(t, old, harness.Get(t, acme, "files", name))
	}
	_, err := n.AWS().GetObject(t.Context(), &s3.GetObjectInput{Bucket: new("files"), Key: new("deleted")})
	harness.RequireStatus(t, err, 403, "AccessDenied")
}

func TestClusterIsRestoredOnItsFirstNodeAndGrows(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	e := backUpEverything(t, r)
	data := t.TempDir()
	require.Empty(t, r.offline(0, "restore", "--data", data).Err)
	nodes := harness.GrowCluster(t, &harness.Node{Data: data}, 3, r.serveFlags(harness.StableLeader)...).Nodes
	e.requireIn(t, nodes[1])
	run(t, nodes[1], 0, "resume", "--yes")
	run(t, nodes[1], 0, "repo", "adopt")
	harness.StatusShows(t, nodes[1], "the cluster is healthy", func(a ops.StatusAnswer) bool { return a.Health == ops.Healthy })
	require.Contains(t, run(t, nodes[1], 0, "status").Out, "1 node")
}
