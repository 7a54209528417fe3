//go:build e2e

package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// TestBackupUnderLoadIsOneState tries to break I35. A client overwrites keys in turn with rising
// numbers, so every state of the bucket has consecutive numbers.
func TestBackupUnderLoadIsOneState(t *testing.T) {
	t.Parallel()
	const keys = 16
	r := inDirectory(t)
	n := r.newStore("--queue.delay=0s", "--collect.interval=100ms", "--soft-delete.period=off", "--backup.limit=1MiB")
	body := func(i int) []byte {
		return append(fmt.Appendf(nil, "%08d", i), harness.Noise(uint64(i), []int{10, 2000, 200_000}[i%3])...)
	}
	c := n.AWS(harness.Retries)
	createBucket(t, c, "data", false)
	var written atomic.Int64
	var writer sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	t.Cleanup(writer.Wait)
	writer.Go(func() {
		for i := 0; ctx.Err() == nil && assert.NoError(t, harness.PutMixed(t.Context(), c, "data", strconv.Itoa(i%keys), i, body(i))); i++ {
			written.Store(int64(i))
		}
	})
	await(t, "all keys", func() bool { return written.Load() > keys })
	run(t, n, 0, "snapshot", "add", "data", "before")
	acknowledged := int(written.Load())
	backUp(t, n)
	stop()
	writer.Wait()

	restored := r.serve(r.restore())
	require.Equal(t, objectsIn(t, n, "data--before-s3alias"), objectsIn(t, restored, "data--before-s3alias"))
	var numbers []int
	for key := range keys {
		got := harness.Get(t, restored.AWS(), "data", strconv.Itoa(key))
		i, err := strconv.Atoi(string(got[:8]))
		require.NoError(t, err)
		require.Equal(t, body(i), got)
		numbers = append(numbers, i)
	}
	require.Equal(t, keys-1, slices.Max(numbers)-slices.Min(numbers), numbers)
	require.GreaterOrEqual(t, slices.Max(numbers), acknowledged)
	require.Less(t, slices.Max(numbers), int(written.Load()), "the writes continued during the backup")
	run(t, restored, 0, "verify", "--deep")
}

func repoStatus(n *harness.Node) (a ops.RepoStatusAnswer) {
	_ = n.Operate("repo/status", ops.None{}, &a) // the callers poll
	return a
}

func TestScheduledBackupsExpire(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	n := r.newStore("--backup.every=1s", "--backup.keep=last=2")
	putMany(t, n, "data", 1, 5000)
	var seen []string
	await(t, "three backups", func() bool {
		if b := repoStatus(n).LastGood; b != nil {
			seen = slices.Compact(append(seen, b.ID))
		}
		return len(seen) == 3
	})
	require.Equal(t, 2, repoStatus(n).Backups)
	require.NoError(t, n.Stop())
	require.NoFileExists(t, filepath.Join(r.url, "manifests", seen[0]))
	kept := r.list()
	require.GreaterOrEqual(t, kept[1].Time.Sub(kept[0].Time), time.Second)
	r.offline(0, "repo", "verify", "--deep")
}

// TestCopiesOfStoreCannotExpireItsBackups tries to break I36.
func TestCopiesOfStoreCannotExpireItsBackups(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	n := r.newStore("--backup.keep=last=1")
	putMany(t, n, "data", 2, 5000)
	require.NoError(t, n.Stop())
	old, twin := copyOf(t, n.Data), r.serve(copyOf(t, n.Data), "--backup.keep=last=1")
	n.Run()
	backUp(t, n)
	before, rolledBack := filesIn(t, r.url), r.serve(old, "--backup.keep=last=1")
	for _, other := range []*harness.Node{twin, rolledBack} {
		putMany(t, other, "more", 20, 5000) // its log index passes that of the backup
		require.Contains(t, run(t, other, 1, "repo", "backup").Err, "rolled back, or a copy")
		awaitProblem(t, other, ops.ProblemBackupNotAdopted)
	}
	require.True(t, maps.Equal(before, filesIn(t, r.url)))

	require.Contains(t, run(t, rolledBack, 1, "repo", "adopt").Err, "--force")
	run(t, rolledBack, 0, "repo", "adopt", "--force")
	require.EqualValues(t, 20, backUp(t, rolledBack).CopiedBlobs)
	run(t, n, 1, "repo", "backup")
	require.Equal(t, objectsIn(t, rolledBack, "more"), objectsIn(t, r.serve(r.restore()), "more"))
}

// The store of a forgotten test restore must not take the repository from the original store.
func TestAdoptionOfNewerBackupsNeedsForce(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	n := r.newStore()
	backUp(t, n)
	trial := r.serve(r.restore())
	putMany(t, n, "data", 1, 5000)
	newer := backUp(t, n).Backup
	require.Contains(t, run(t, trial, 1, "repo", "adopt").Err, newer.ID)
	backUp(t, n)
}

func TestAdoptionOfUnreadableBackupsNeedsForce(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	backUp(t, r.newStore())
	for _, folder := range []string{"heads", "manifests"} {
		require.NoError(t, flipByte(filepath.Join(r.url, r.largestIn(folder))))
	}
	for range 2 { // The second store finds the unreadable manifest in a good head.
		other := r.serve(t.TempDir())
		require.Contains(t, run(t, other, 1, "repo", "adopt").Err, "no manifest")
		run(t, other, 0, "repo", "adopt", "--force")
	}
}

func TestFullTargetKeepsItsBackups(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	r := onServer(t, server, false)
	n := r.newStore("--backup.keep=last=1")
	putMany(t, n, "data", 2, 5000)
	first := backUp(t, n).Backup
	run(t, server, 0, "quota", "set", targetBucket, "1MiB")
	putMany(t, n, "more", 2, 1<<20)
	failed := n.CLI(t, "repo", "backup")
	require.NotZero(t, failed.Code)
	require.Contains(t, failed.Err, "quota")
	awaitProblem(t, n, ops.ProblemBackupFailing)
	r.offline(0, "repo", "verify", "--deep", "--backup", first.ID)

	run(t, server, 0, "quota", "remove", targetBucket)
	require.EqualValues(t, 2, backUp(t, n).CopiedBlobs)
	run(t, n, 0, "status")
}

func TestWrongLocationOrPassphraseChangesNothing(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	n := r.newStore()
	backUp(t, n)
	refused := func(message string, commands ...string) {
		t.Helper()
		before, data := filesIn(t, r.url), filepath.Join(t.TempDir(), "data")
		results := []harness.Ran{harness.Command(t, nil, "restore", "--data", data, "--repo", r.url, "--password-file", r.passwordFile),
			harness.Command(t, nil, "repo", "verify", r.url, "--password-file", r.passwordFile)}
		for _, command := range commands {
			results = append(results, n.CLI(t, "repo", command))
		}
		for _, ran := range results {
			require.NotZero(t, ran.Code)
			require.Contains(t, ran.Err, message)
		}
		require.NoDirExists(t, data)
		require.True(t, maps.Equal(before, filesIn(t, r.url)))
	}
	require.Contains(t, run(t, n, 1, "repo", "init").Err, "a repository already")
	require.NoError(t, os.WriteFile(r.passwordFile, []byte("another passphrase"), 0o600))
	refused("the passphrase does not open", "backup", "init")
	require.NoError(t, errors.Join(os.RemoveAll(r.url), os.Mkdir(r.url, 0o700)))
	refused("its disk is mounted", "backup", "adopt")
	awaitProblem(t, n, ops.ProblemBackupFailing)
	require.NoError(t, os.WriteFile(filepath.Join(r.url, "letter.txt"), nil, 0o600))
	refused("neither a minikv repository nor empty", "backup", "adopt", "init")
}

// An unset variable in a script must not select the newest backup.
func TestEmptyBackupIDIsRefused(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	n := r.newStore()
	backUp(t, n)
	const message = "--backup is empty"
	require.Contains(t, r.offline(2, "restore", "--data", t.TempDir(), "--backup=").Err, message)
	require.Contains(t, r.offline(2, "repo", "verify", "--backup=").Err, message)
	require.Contains(t, r.offline(2, "repo", "serve", "--backup=").Err, message)
	require.Contains(t, run(t, n, 2, "repo", "load", t.TempDir()+"/loaded", "--backup=").Err, message)
}

func TestTargetInsideTheStoreIsRefused(t *testing.T) {
	t.Parallel()
	n := startServer(t)
	r, link := onServer(t, n, false), filepath.Join(t.TempDir(), "link")
	require.NoError(t, os.Symlink(n.Data, link))
	for name, value := range r.env {
		n.SetEnv(name, value)
	}
	for _, r.url = range []string{filepath.Join(link, "backups"), startProxy(t, n).url + "/" + targetBucket} {
		n.Set(r.serveFlags()...)
		n.Restart()
		ran := n.CLI(t, "repo", "init")
		require.NotZero(t, ran.Code)
		require.Contains(t, ran.Err, "inside this store")
	}
	require.NoDirExists(t, filepath.Join(n.Data, "backups"))
	require.Empty(t, harness.ListKeys(t, n.AWS(), targetBucket))
}

func TestSecretsAppearNowhere(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	r, key := onServer(t, server, false), answer[accessKey](t, server, 0, "user", "add", "writer", "--policy", "readwrite")
	r.env = map[string]string{"MINIKV_BACKUP_ACCESS_KEY": key.AccessKeyID, "MINIKV_BACKUP_SECRET_KEY": key.SecretAccessKey}
	n := r.newStore()
	createBucket(t, n.AWS(), "confidential", false)
	put(t, n, "confidential", "confidential", append(harness.Noise(1, 50_000), "confidential"...))
	backUp(t, n)
	texts := []string{fmt.Sprint(run(t, n, 0, "status", "--json"), r.offline(0, "restore", "--data", t.TempDir(), "--json"))}
	for _, name := range harness.ListKeys(t, server.AWS(), targetBucket) {
		file := name + string(harness.Get(t, server.AWS(), targetBucket, name))
		require.NotContains(t, file, "confidential")
		texts = append(texts, file)
	}
	run(t, server, 0, "key", "disable", key.AccessKeyID)
	denied := n.CLI(t, "repo", "backup").Err
	require.Contains(t, denied, "check backup.access-key")
	const inURL = "secret-in-the-url"
	for _, credentials := range []string{"user:" + inURL, "user:a/" + inURL, "user:a@b#" + inURL} {
		bad := r
		bad.url = strings.Replace(r.url, "://", "://"+credentials+"@", 1)
		texts = append(texts, bad.offline(2, "repo", "list").Err, harness.ServeFails(t, nil,
			bad.serveFlags("--data", t.TempDir(), "--s3", harness.FreePort(t), "--rest", harness.FreePort(t))...))
	}
	for _, text := range append(texts, denied, n.Log()) {
		for _, secret := range []string{passphrase, key.SecretAccessKey, harness.RootPassword, inURL} {
			assert.NotContains(t, text, secret)
		}
	}
}
