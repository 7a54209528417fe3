//go:build e2e

package migration

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/ops"
	"minikv/internal/testutil/foldertest"
)

const (
	withMove   = "MINIKV_TAKEOVER_MOVE=minio-is-stopped-no-way-back"
	withKMSKey = "MINIO_KMS_SECRET_KEY=" + foldertest.KMSKey
)

// asMinIO makes a node run as `minio server drive`, with these variables.
func asMinIO(t *testing.T, drive string, env ...string) func(*exec.Cmd) {
	if harness.Tiers() {
		t.Skip("needs a single process")
	}
	home := t.TempDir()
	return func(cmd *exec.Cmd) {
		value := func(flag string) string { return cmd.Args[slices.Index(cmd.Args, flag)+1] }
		cmd.Env = append([]string{
			"HOME=" + home, "MINIKV_REST=" + value("--rest"), "MINIO_BROWSER=off", "MINIKV_SHUTDOWN_DELAY=0s",
			"MINIO_ROOT_USER=" + harness.RootUser, "MINIO_ROOT_PASSWORD=" + harness.RootPassword,
		}, env...)
		cmd.Args = []string{"minio", "server", "--address", value("--s3"), drive}
	}
}

// filesOfMinIO returns the contents of a drive's files, without those of the store.
func filesOfMinIO(t *testing.T, drive string) map[string]string {
	files := map[string]string{}
	require.NoError(t, fs.WalkDir(os.DirFS(drive), ".", func(name string, entry fs.DirEntry, err error) error {
		if name == ".minikv" {
			return fs.SkipDir
		}
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(filepath.Join(drive, name))
		files[name] = string(content)
		return err
	}))
	return files
}

func awaitNote(t *testing.T, n *harness.Node, text string) {
	t.Helper()
	harness.StatusShows(t, n, text, func(st ops.StatusAnswer) bool { return strings.Contains(strings.Join(st.Notes, "\n"), text) })
}

func awaitNoOrigins(t *testing.T, n *harness.Node) {
	t.Helper()
	require.Eventually(t, func() bool {
		var list ops.OriginListAnswer
		return n.Operate(ops.OriginList.Name, ops.None{}, &list) == nil && len(list.Origins) == 0
	}, time.Minute, 50*time.Millisecond)
}

func awaitRemoval(t *testing.T, path string) {
	t.Helper()
	require.Eventually(t, func() bool {
		_, err := os.Stat(path)
		return os.IsNotExist(err)
	}, time.Minute, 50*time.Millisecond, path)
}

// encryptedDrive returns a drive whose key data/secret stays in the folder without withKMSKey.
func encryptedDrive(t *testing.T, secret []byte, moreBuckets ...string) string {
	f := foldertest.New(foldertest.Layout{})
	for _, bucket := range append(moreBuckets, "data") {
		f.Bucket(bucket, miniofolder.Settings{})
		f.Put(bucket, "plain", foldertest.Version{Data: []byte("plain")})
	}
	f.Put("data", "secret", foldertest.Version{Data: secret, Encrypted: true})
	drives, err := f.Write(t.TempDir())
	require.NoError(t, err)
	return drives[0]
}

func TestMoveWaitsForEveryLoss(t *testing.T) {
	t.Parallel()
	drive := encryptedDrive(t, []byte("secret"), "clean", "Old_Name")
	before := filesOfMinIO(t, drive)
	n := harness.Start(t, harness.Options{Wrap: asMinIO(t, drive, withMove)})
	waiting, _ := operator.AwaitProblem(t, n, ops.ProblemMovePaused)
	require.Contains(t, waiting.Message, "minikv origin losses --accept-loss encryption,unsupported")
	require.NoError(t, harness.PutKey(t.Context(), n.AWS(), "data", "plain", []byte("new")))
	require.Contains(t, operator.Run(t, n, 8, "origin", "losses", "--accept-loss", "encryption"), "bucket data")

	n.Restart()
	waiting, _ = operator.AwaitProblem(t, n, ops.ProblemMovePaused)
	require.Contains(t, waiting.Message, "--accept-loss unsupported")
	require.Equal(t, before, filesOfMinIO(t, drive))

	operator.Run(t, n, 0, "origin", "losses", "--accept-loss", "unsupported")
	awaitNoOrigins(t, n)
	awaitRemoval(t, drive+"/clean/plain")
	awaitRemoval(t, drive+"/data/plain")
	require.DirExists(t, drive+"/data/secret")
	operator.AwaitHealthy(t, n)
}

func testRestoreAroundMove(t *testing.T, fromRepository bool) {
	secret := harness.Noise(1, 200_000)
	drive, repository, passphrase := encryptedDrive(t, secret), t.TempDir(), t.TempDir()+"/passphrase"
	store := drive + "/.minikv"
	require.NoError(t, os.WriteFile(passphrase, []byte("correct horse battery"), 0o600))
	env := []string{"MINIKV_BACKUP_TO=" + repository, "MINIKV_BACKUP_PASSWORD_FILE=" + passphrase, "MINIKV_BACKUP_EVERY=off"}
	n := harness.Start(t, harness.Options{Wrap: asMinIO(t, drive, env...)})
	operator.AwaitProblem(t, n, ops.ProblemOriginLosses)
	require.Contains(t, n.CLI(t, "origin", "losses", "--accept-loss", "encryption").Err, "origin copy data")
	early, replaced := []string{operator.TakeBackup(t, n)}, store+"/coordinator"
	if fromRepository {
		operator.Run(t, n, 0, "repo", "init")
		operator.Run(t, n, 8, "repo", "backup")
		early, replaced = []string{"--repo", repository, "--password-file", passphrase}, store
	}
	n.SetWrap(asMinIO(t, drive, withKMSKey, withMove))
	restore := func(from ...string) string {
		require.NoError(t, n.Stop())
		require.NoError(t, os.RemoveAll(replaced))
		r := harness.Command(t, nil, append([]string{"restore", "--data", store}, from...)...)
		require.Contains(t, r.Out, "restored", r.Err)
		n.Run()
		return r.Err
	}

	before := filesOfMinIO(t, drive)
	require.NotContains(t, restore(early...), "moved")
	operator.Run(t, n, 0, "resume", "--keep-unreferenced")
	require.NoError(t, harness.PutKey(t.Context(), n.AWS(), "data", "plain", nil))
	awaitNoOrigins(t, n)
	require.Equal(t, before, filesOfMinIO(t, drive))
	awaitNote(t, n, "takeover.move removes nothing")
	operator.Run(t, n, 0, "resume", "--yes")
	awaitRemoval(t, drive+"/data/secret")
	late := operator.TakeBackup(t, n)

	const moved = "since the backup"
	require.Contains(t, restore(early...), "MinIO's files have been moved "+moved)
	for _, command := range []string{"resume", "compact --unnamed", "origin end data --force", "origin end data --accept-loss missing-files"} {
		r := n.CLI(t, strings.Fields(command)...)
		require.NotZero(t, r.Code, command)
		require.Regexp(t, moved+".*--discard-moved", r.Err)
	}
	_, st := operator.AwaitProblem(t, n, ops.ProblemMovedSinceBackup)
	require.True(t, st.ExpiryPaused && st.CollectionPaused)
	if fromRepository {
		operator.Run(t, n, 0, "resume", "--discard-moved")
		operator.Run(t, n, 0, "origin", "end", "data", "--accept-loss", "missing-files")
		return
	}
	require.NotContains(t, restore(late), "moved")
	operator.Run(t, n, 0, "resume", "--yes")
	require.Equal(t, secret, harness.Get(t, n.AWS(), "data", "secret"))
}

func TestBackupWithoutOriginsNoticesALaterMove(t *testing.T) {
	t.Parallel()
	drive := encryptedDrive(t, []byte("secret"))
	n := harness.Start(t, harness.Options{Wrap: asMinIO(t, drive, withKMSKey)})
	awaitNoOrigins(t, n)
	backup := operator.TakeBackup(t, n)
	n.SetWrap(asMinIO(t, drive, withKMSKey, withMove))
	n.Restart()
	awaitRemoval(t, drive+"/data/secret")
	require.NoError(t, n.Stop())
	require.NoError(t, os.RemoveAll(drive+"/.minikv/coordinator"))
	require.Contains(t, harness.Command(t, nil, "restore", "--data", drive+"/.minikv", backup).Err, "moved since the backup")
	n.Run()
	operator.AwaitProblem(t, n, ops.ProblemMovedSinceBackup)
	require.Contains(t, n.CLI(t, "resume").Err, "--discard-moved")
	operator.Run(t, n, 0, "resume", "--discard-moved")
}

// The operator puts MinIO's files back after a move, but the copy is cut short.
func TestResumeNeedsWholeFilesInTheFolder(t *testing.T) {
	t.Parallel()
	drive := encryptedDrive(t, harness.Noise(1, 200_000))
	n := harness.Start(t, harness.Options{Wrap: asMinIO(t, drive)})
	operator.AwaitProblem(t, n, ops.ProblemOriginLosses)
	backup, files := operator.TakeBackup(t, n), filesOfMinIO(t, drive)
	require.NoError(t, n.Stop())
	require.NoError(t, os.RemoveAll(drive+"/.minikv/coordinator"))
	require.Contains(t, harness.Command(t, nil, "restore", "--data", drive+"/.minikv", backup).Out, "restored")
	n.Run()

	parts, err := fs.Glob(os.DirFS(drive), "data/secret/*/part.1")
	require.NoError(t, err)
	require.Len(t, parts, 1)
	for _, name := range []string{parts[0], "data/secret/xl.meta"} {
		path := filepath.Join(drive, name)
		require.NoError(t, os.Truncate(path, int64(len(files[name])/2)))
		require.Contains(t, n.CLI(t, "resume").Err, "--discard-moved", "%s is short", name)
		require.NoError(t, os.Remove(path))
		require.Contains(t, n.CLI(t, "resume").Err, "--discard-moved", "%s is missing", name)
		require.NoError(t, os.WriteFile(path, []byte(files[name]), 0o600))
	}
	operator.Run(t, n, 0, "resume", "--yes")
}
