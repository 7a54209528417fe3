//go:build e2e && long

package space

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func TestCommandsNeedRoomForOneCopyOfTheMetadata(t *testing.T) {
	t.Parallel()
	const metadata = 24 * mib
	dir := t.TempDir()
	repo, passphrase, backup := filepath.Join(dir, "repo"), filepath.Join(dir, "passphrase"), filepath.Join(dir, "backup")
	require.NoError(t, os.WriteFile(passphrase, []byte("a passphrase that is long enough"), 0o600))
	n := harness.Start(t, harness.Options{Data: smallDisk(t, "300m"), Args: []string{"--backup.to", repo, "--backup.password-file", passphrase}})
	growMetadata(t, n, 0, metadata/mib)
	for _, args := range [][]string{{"repo", "init"}, {"repo", "backup"}, {"backup", backup}} {
		r := n.CLI(t, args...)
		require.Zero(t, r.Code, r.Err)
	}
	disk := filepath.Dir(smallDisk(t, "1m"))
	data := filepath.Join(disk, "data")
	env := map[string]string{
		"TMPDIR": disk, "MINIKV_ACCESS_KEY": harness.RootUser, "MINIKV_SECRET_KEY": harness.RootPassword,
		"MINIKV_VOLUME_RESERVE": "2MiB", "MINIKV_BALLAST_SIZE": "1MiB",
	}
	// The command is refused with room for less than one copy, and works with less than two.
	try := func(args ...string) {
		t.Helper()
		require.NoError(t, os.RemoveAll(data))
		leaveFree(t, disk, metadata*3/4)
		r := harness.Command(t, env, args...)
		require.NotZero(t, r.Code, args)
		require.Regexp(t, `\d+ MiB more must be free`, r.Err, args)
		require.Less(t, usageOf(t, disk).UsedBytes, uint64(metadata/3), args)
		leaveFree(t, disk, metadata*7/4)
		r = harness.Command(t, env, args...)
		require.Zero(t, r.Code, "%s: %s", args, r.Err)
	}

	killed := exec.CommandContext(t.Context(), harness.Binary(t), "repo", "serve", repo, "--password-file", passphrase)
	killed.Env = []string{"TMPDIR=" + disk}
	leaveFree(t, disk, 3*metadata)
	out, err := killed.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, killed.Start())
	_, err = out.Read(make([]byte, 1))
	require.NoError(t, err)
	require.Zero(t, harness.Command(t, env, "repo", "verify", repo, "--password-file", passphrase).Code)
	require.Greater(t, usageOf(t, disk).UsedBytes, uint64(metadata/2), "a running command keeps its files")
	require.NoError(t, killed.Process.Kill())
	require.Error(t, killed.Wait())
	require.Zero(t, harness.Command(t, env, "repo", "verify", repo, "--password-file", passphrase).Code)
	requireNoFiles(t, disk)

	try("repo", "verify", repo, "--password-file", passphrase, "--deep")
	try("metadata", "rows", backup, "--table", "buckets")
	requireNoFiles(t, disk)
	try("backup", data, "--endpoint", n.REST)
	require.NoError(t, n.Stop())
	try("restore", backup, "--data", data)
	try("restore", "--from-coordinator", n.Data, "--data", data, "--yes")
	try("restore", "--repo", repo, "--password-file", passphrase, "--data", data)
	st, _ := harness.StatusOf(t, harness.Start(t, harness.Options{Data: data, Args: smallReserve}))
	require.EqualValues(t, metadata/mib*keysPerMiB, st.Counts.Objects)
}

func TestRestoreWorksWithTheSpaceThatItNames(t *testing.T) {
	t.Parallel()
	repo, passphrase := filepath.Join(t.TempDir(), "repo"), filepath.Join(t.TempDir(), "passphrase")
	require.NoError(t, os.WriteFile(passphrase, []byte("a passphrase that is long enough"), 0o600))
	n := harness.Start(t, harness.Options{Args: []string{"--backup.to", repo, "--backup.password-file", passphrase}})
	growMetadata(t, n, 0, 12)
	require.NoError(t, harness.PutKey(t.Context(), n.AWS(harness.Retries), "minikv", "large", harness.Noise(1, 30*mib)))
	for _, verb := range []string{"init", "backup"} {
		require.Zero(t, n.CLI(t, "repo", verb).Code)
	}
	for _, c := range []struct {
		free     uint64
		twoDisks bool
	}{{45 * mib, false}, {10 * mib, false}, {10 * mib, true}} {
		data := smallDisk(t, "1m")
		disk := filepath.Dir(data)
		require.NoError(t, os.MkdirAll(data, 0o700))
		args := []string{"restore", "--repo", repo, "--password-file", passphrase, "--data", data}
		if c.twoDisks {
			args = append(args, "--data", filepath.Dir(smallDisk(t, "300m")))
		}
		env := map[string]string{"MINIKV_ACCESS_KEY": harness.RootUser, "MINIKV_SECRET_KEY": harness.RootPassword}
		leaveFree(t, disk, c.free)
		r := harness.Command(t, env, args...)
		named := regexp.MustCompile(regexp.QuoteMeta(data) + ` needs about \d+ MiB, so (\d+) MiB more`).FindStringSubmatch(r.Err)
		require.NotNil(t, named, r.Err)
		lacking, err := strconv.ParseUint(named[1], 10, 64)
		require.NoError(t, err)
		leaveFree(t, disk, usageOf(t, disk).AvailBytes+lacking*mib)
		r = harness.Command(t, env, args...)
		require.Zero(t, r.Code, r.Err)
	}
}

func requireNoFiles(t *testing.T, dir string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, entries)
}
