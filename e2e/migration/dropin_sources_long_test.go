//go:build e2e && long

package migration

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/testutil/testenv"
)

// TestSourcesMatchMinIO gives a real MinIO and minikv the same conflicting settings. Each source
// names its own drive and root user.
func TestSourcesMatchMinIO(t *testing.T) {
	t.Parallel()
	const (
		current  = " MINIO_ROOT_USER=current MINIO_ROOT_PASSWORD=current-secret"
		old      = " MINIO_ACCESS_KEY=old MINIO_SECRET_KEY=old-secret"
		files    = " MINIO_ROOT_USER_FILE=user MINIO_ROOT_PASSWORD_FILE=password"
		oldFiles = " MINIO_ACCESS_KEY_FILE=access MINIO_SECRET_KEY_FILE=secret"
	)
	for _, c := range []struct{ flags, env, drive, user string }{
		{"--config yaml", "MINIO_ARGS=args" + old, "pool1", "old"},
		{"-C dir", "MINIO_CONFIG=yaml", "pool1", "yaml"},
		{"", "MINIO_ARGS=args MINIO_VOLUMES=volumes" + files + oldFiles, "args", "file"},
		{"", "MINIO_VOLUMES=volumes MINIO_ENDPOINTS=endpoints" + oldFiles + current, "volumes", "oldfile"},
		{"", "MINIO_ENDPOINTS=endpoints MINIO_ROOT_USER_FILE=absent" + current + old, "endpoints", "current"},
		{"", "MINIO_CONFIG_ENV_FILE=variables MINIO_VOLUMES=volumes" + current, "listed", "listed"},
		{"-C dir", "MINIO_DATA_DIR=bitnami", "line", "json"},
		{"", "", "line", "home"},
	} {
		t.Run(c.user, func(t *testing.T) {
			t.Parallel()
			for program, made := range map[string]string{testenv.Need(t, "minio"): ".minio.sys", "bin/minio": "minikv.json"} {
				r := newSandbox(t)
				writeTree(t, r.dir, map[string]string{
					"user": "file", "password": "file-secret\n", "access": "oldfile", "secret": "oldfile-secret",
					"yaml": "version: v2\nrootUser: yaml\nrootPassword: yaml-secret\n" +
						"pools:\n- args: ['" + r.dir + "/pool{1...2}']\n",
					"variables":               "MINIO_ROOT_USER=listed\nMINIO_ROOT_PASSWORD=listed-secret\nMINIO_VOLUMES=listed\n",
					"dir/config.json":         `{"version":"20","credential":{"accessKey":"json","secretKey":"json-secret"}}`,
					"home/.minio/config.json": `{"version":"33","credential":{"accessKey":"home","secretKey":"home-secret"}}`,
				})
				for range 2 { // A restart must come to the same result.
					server := r.container(t.Context(), c.env, `exec "$SERVER" server `+c.flags+" line")
					server.Env = append(server.Env, "SERVER="+program,
						"MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CI_CD=1", "HTTPS_PROXY=http://127.0.0.1:9")
					serveAsRoot(t, server, r.s3, c.user, c.user+"-secret")()
					_, err := os.Stat(filepath.Join(r.dir, c.drive, made))
					require.NoError(t, err)
				}
			}
		})
	}
}
