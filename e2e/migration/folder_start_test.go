//go:build e2e

package migration

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/testutil/foldertest"
)

func TestStartOnFolderTakesItOverOnce(t *testing.T) {
	t.Parallel()
	r, f, rest := newSandbox(t), sampleFolder(), harness.FreePort(t)
	f.Bucket("empty", miniofolder.Settings{})
	f.Bucket("Old_Name", miniofolder.Settings{})
	f.User("bob", "secret-of-bob")
	drives, err := f.Write(r.dir + "/data")
	require.NoError(t, err)
	env := "MINIO_DEFAULT_BUCKETS=photos:public,new:public MINIO_KMS_SECRET_KEY=" + foldertest.KMSKey +
		" MINIO_ROOT_USER=admin MINIO_ROOT_PASSWORD=secret-of-admin MINIKV_REST=" + rest + " MINIKV_ENDPOINT=http://" + rest
	require.NoError(t, os.Symlink("minio", r.dir+"/bin/minikv"))
	// serve starts the server, runs a script and kills the server.
	serve := func(script string) {
		t.Helper()
		server, log := r.container(t.Context(), env, "exec minio server '/data/disk{1...4}'"), new(syncBuffer)
		server.Stdout, server.Stderr = log, log
		require.NoError(t, server.Start())
		defer func() { _, _ = server.Process.Kill(), server.Wait(); t.Log(log.String()) }()
		r.do(env, "mc ready local")
		r.do(env, `set -ex; test "$(MC_HOST_ann=http://ann:secret-of-ann@minio:9000 mc cat 'ann/photos/a &é+' ann/minikv/k)" = currentpart
			mc anonymous get local/photos | grep private; mc anonymous get local/new | grep public
			while minikv origin list | grep -q folder; do sleep 0.1; done
			`+script)
	}

	serve("mc rb local/empty; mc admin user remove local bob")
	require.DirExists(t, filepath.Join(drives[0], "empty"))
	require.NoFileExists(t, filepath.Join(drives[0], ".minikv/ring.key"))
	serve(`test -z "$( (mc ls local; mc admin user list local) | grep -e empty -e bob)"
		minikv status --json | grep takeover-losses
		(minikv origin losses || echo exit $?) | grep -z 'Old_Name.*exit 8'
		minikv origin update --yes --accept-loss damaged 2>&1 | grep 'allowed: changes'
		minikv origin update --yes --accept-loss changes | grep 'kept: empty: '
		test -z "$( (mc ls local; mc admin user list local) | grep -e empty -e bob)"
		minikv origin losses --accept-loss unsupported`)
	for _, drive := range drives {
		require.NoError(t, os.RemoveAll(filepath.Join(drive, ".minio.sys")))
	}
	serve("minikv status")
}

// The default credentials work only for local clients, and the takeover is one of them.
func TestStartOnFolderWorksWithTheDefaultCredentials(t *testing.T) {
	t.Parallel()
	r := newSandbox(t)
	_, err := sampleFolder().Write(r.dir + "/data")
	require.NoError(t, err)
	env := "MINIO_KMS_SECRET_KEY=" + foldertest.KMSKey
	server, log := r.container(t.Context(), env, "exec minio server '/data/disk{1...4}'"), new(syncBuffer)
	server.Stdout, server.Stderr = log, log
	require.NoError(t, server.Start())
	defer func() {
		_, _ = server.Process.Kill(), server.Wait()
		t.Log(log.String())
	}()

	r.do(env, "mc ready local")
	r.do(env, `set -ex; test "$(mc cat 'local/photos/a &é+')" = current; mc admin user list local | grep ann`)
}
