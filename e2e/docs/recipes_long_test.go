//go:build e2e && long

package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

// TestRecipes runs the recipes that need no other server. TestPgBackRestRecipe and the long tests
// of e2e/s3 run the others.
func TestRecipes(t *testing.T) {
	t.Parallel()
	testenv.NeedAll(t, "gcc", "pyiceberg-python")
	binary, err := filepath.Abs(harness.Binary(t))
	require.NoError(t, err)
	commands := scriptsOf(t, recipes)[0]
	runCommands(t, binary, strings.ReplaceAll(commands, "python3 ", "pyiceberg-python "), false)
}

// withPostgreSQL surrounds the recipe's commands. It stores a row before them, and afterwards reads
// it from a database that was restored from the bucket alone.
const withPostgreSQL = `
start() { pg_ctl -D db -w -l postgres.log -o "-k $PWD -c listen_addresses=" start; }
trap 'pg_ctl -D db -m immediate stop || :; cat postgres.log' EXIT
initdb -D db --no-sync
cat archive.conf >>db/postgresql.conf
start
psql -h "$PWD" postgres -c "create table notes as select 'kept' as note"
COMMANDS
pg_ctl -D db -w stop
rm -r db
pgbackrest --stanza=main restore
start
test "$(psql -h "$PWD" postgres -Atc 'select note from notes')" = kept
`

func TestPgBackRestRecipe(t *testing.T) {
	t.Parallel()
	testenv.NeedAll(t, "bash", "pgbackrest")
	installed, err := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	require.NoError(t, err)
	programs := filepath.Dir(testenv.Need(t, "initdb", installed...))
	page, err := os.ReadFile(recipes)
	require.NoError(t, err)
	node := harness.Start(t, harness.Options{TLS: true})
	bucket := node.Bucket(t)
	certificate, err := os.ReadFile(node.CertFile())
	require.NoError(t, err)

	dir, err := os.MkdirTemp("", "pg") // another user cannot enter t.TempDir, and a socket's path is short
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	local := strings.NewReplacer(":9000", strings.TrimPrefix(node.S3, "https://127.0.0.1"), "=apps", "="+bucket,
		"=admin", "="+harness.RootUser, "change-me-please", harness.RootPassword, "/etc/", dir+"/",
		"/var/lib/postgresql/15/main", dir+"/db\npg1-socket-path="+dir, "sudo -u postgres ", "")
	for name, content := range map[string]string{
		"pgbackrest.conf": local.Replace(blockWith(t, page, "repo1-type")),
		"archive.conf":    blockWith(t, page, "archive_mode"),
		"minikv-ca.crt":   string(certificate),
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644))
	}

	script := strings.Replace(withPostgreSQL, "COMMANDS", local.Replace(blockWith(t, page, "stanza-create")), 1)
	bash := exec.CommandContext(t.Context(), "bash", "-exc", script)
	bash.Dir = dir
	bash.Env = []string{"PATH=" + programs + ":" + os.Getenv("PATH"), "HOME=" + dir,
		"PGBACKREST_CONFIG=" + dir + "/pgbackrest.conf", "PGBACKREST_LOCK_PATH=" + dir + "/lock", "PGBACKREST_LOG_LEVEL_FILE=off",
		"PGBACKREST_SPOOL_PATH=" + dir + "/spool"}
	if os.Geteuid() == 0 { // PostgreSQL refuses to run as root
		const nobody = 65534
		require.NoError(t, os.Chown(dir, nobody, nobody))
		bash.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	}
	out, err := bash.CombinedOutput()
	require.NoError(t, err, "%s", out)
}
