//go:build e2e

package migration

import (
	"context"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/client/s3client"
	"minikv/internal/testutil/testenv"
)

func TestMixedCredentialsAreRefusedAsByMinIO(t *testing.T) {
	t.Parallel()
	for half, missing := range map[string]string{
		"MINIO_ROOT_USER=ann":            "MINIO_ROOT_PASSWORD",
		"MINIO_ROOT_PASSWORD=ann-secret": "MINIO_ROOT_USER",
		"MINIO_ACCESS_KEY_FILE=user":     "MINIO_ROOT_PASSWORD",
	} {
		for _, program := range []string{testenv.Need(t, "minio"), "bin/minio"} {
			r := newSandbox(t)
			writeTree(t, r.dir, map[string]string{"user": "ann"})
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			server := r.container(ctx, half+" MINIO_ACCESS_KEY=old MINIO_SECRET_KEY=old-secret", `exec "$SERVER" server drive`)
			server.Env = append(server.Env, "SERVER="+program, "MINIO_UPDATE=off", "MINIO_BROWSER=off")
			out, err := server.CombinedOutput()
			cancel()
			require.Error(t, err)
			require.Regexp(t, missing+`"? is missing`, string(out), program)
			require.NoFileExists(t, r.dir+"/drive/minikv.json")
		}
	}
}

// TestSourcesOfImages checks the sources that have fixed paths, in a changed root directory.
func TestSourcesOfImages(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("needs root, to change the root directory")
	}
	const ann = "MINIO_ROOT_USER=ann\nMINIO_ROOT_PASSWORD=ann-secret\n"
	binary, err := os.ReadFile(harness.Binary(t))
	require.NoError(t, err)
	for name, c := range map[string]struct{ file, text, env, drive, user, password, refusal string }{
		"config.env":      {file: "config.env", text: ann + "MINIO_ARGS=/export", drive: "export", user: "ann", password: "ann-secret"},
		"secret":          {file: "run/secrets/secret_key", text: "a-secret", env: ann, drive: "data", user: "ann", password: "a-secret"},
		"Bitnami":         {file: "bitnami/minio/data/.keep", drive: "bitnami/minio/data", user: "minio", password: "miniosecret"},
		"Bitnami's chart": {file: "v/.keep", env: ann + "MINIO_DATA_DIR=/v", drive: "v", user: "ann", password: "ann-secret"},
		"unnamed volume":  {file: "export/.minio.sys/format.json", refusal: "/export has MinIO's data"},
		"inherited variables": {
			file: "data/.keep", drive: "data", user: "ann", password: "ann-secret",
			env: ann + "MINIO_ACCESS_KEY_FILE=access_key MINIO_KMS_SECRET_KEY_FILE=kms_master_key MINIO_CONFIG_ENV_FILE=config.env",
		},
	} {
		t.Run(name, func(t *testing.T) {
			root, address := t.TempDir(), harness.FreePort(t)
			writeTree(t, root, map[string]string{c.file: c.text, "tmp/.keep": ""})
			syscall.ForkLock.RLock() // A child of another test must not inherit the open file.
			err := os.WriteFile(root+"/minio", binary, 0o700)
			syscall.ForkLock.RUnlock()
			require.NoError(t, err)
			require.NoError(t, os.Symlink("minio", root+"/mc"))
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			inImage := func(program string, args ...string) *exec.Cmd {
				cmd := exec.CommandContext(ctx, program, args...)
				cmd.Env = append(strings.Fields(c.env), "HOME=/tmp", "MINIO_ADDRESS="+address, "MINIKV_REST=127.0.0.1:0")
				cmd.Dir, cmd.SysProcAttr = "/", &syscall.SysProcAttr{Chroot: root}
				return cmd
			}
			if c.refusal != "" {
				out, err := inImage("/minio", "server").CombinedOutput()
				require.Error(t, err)
				require.Contains(t, string(out), c.refusal)
				require.NoDirExists(t, root+"/data")
				return
			}
			defer serveAsRoot(t, inImage("/minio", "server"), address, c.user, c.password)()
			require.FileExists(t, filepath.Join(root, c.drive, "minikv.json"))
			out, err := inImage("/mc", "mb", "local/app").CombinedOutput()
			require.NoError(t, err, "%s", out)
		})
	}
}

func TestALegacyStoreStartsOnlyIfItIgnoresNoSetting(t *testing.T) {
	t.Parallel()
	r := newSandbox(t)
	const ann = "MINIO_ROOT_USER=ann MINIO_ROOT_PASSWORD=ann-secret"
	serveAsRoot(t, r.container(t.Context(), ann, "exec minio server /data"), r.s3, "ann", "ann-secret")()
	require.NoError(t, os.Remove(r.dir+"/data/MINIO-RULES"))

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, setting := range []string{"MINIO_ARGS=/export", "MINIO_API_ROOT_ACCESS=off"} {
		out, err := r.container(ctx, ann+" "+setting, "exec minio server /data").CombinedOutput()
		require.Error(t, err)
		name, _, _ := strings.Cut(setting, "=")
		require.Contains(t, string(out), name)
		require.NoDirExists(t, r.dir+"/export")
		require.NoFileExists(t, r.dir+"/data/MINIO-RULES")
	}
	serveAsRoot(t, r.container(t.Context(), ann, "exec minio server /data"), r.s3, "ann", "ann-secret")()
	require.FileExists(t, r.dir+"/data/MINIO-RULES")
}

// serveAsRoot starts a server, waits until it accepts the credentials, and checks that it refuses
// minioadmin.
func serveAsRoot(t *testing.T, server *exec.Cmd, address, user, password string) (stop func()) {
	t.Helper()
	server.Stdout, server.Stderr = t.Output(), t.Output()
	require.NoError(t, server.Start())
	stop = func() { _, _ = server.Process.Kill(), server.Wait() }
	t.Cleanup(stop)
	list := func(user, password string) error {
		keys := s3client.Static(user, password, "")
		client := s3client.New(s3client.Config{URL: "http://" + address, Credentials: keys, HTTP: http.DefaultClient.Do})
		a, err := client.Send(t.Context(), s3client.Request{Method: http.MethodGet})
		if err != nil {
			return err
		}
		return a.Body.Close()
	}
	harness.Eventually(t, time.Minute, "root's access", func() error { return list(user, password) })
	// MinIO answers 503 until it has loaded its identities.
	refused := func() bool { return s3client.Status(list("minioadmin", "minioadmin")) == http.StatusForbidden }
	require.Eventually(t, refused, time.Minute, 50*time.Millisecond, "minioadmin must get 403")
	return stop
}

func writeTree(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	}
}
