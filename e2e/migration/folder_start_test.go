//go:build e2e

package migration

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/testutil/foldertest"
)

// serveFolder starts the server on four drives, runs a script and kills the server.
func (r *sandbox) serveFolder(env, script string) {
	r.t.Helper()
	rest := harness.FreePort(r.t)
	env += " MINIKV_REST=" + rest + " MINIKV_ENDPOINT=http://" + rest
	server, log := r.container(r.t.Context(), env, "exec minio server '/data/disk{1...4}'"), new(syncBuffer)
	server.Stdout, server.Stderr = log, log
	require.NoError(r.t, server.Start())
	defer func() {
		_, _ = server.Process.Kill(), server.Wait()
		r.t.Log(log.String())
	}()
	r.do(env, "mc ready local")
	r.do(env, "set -ex; "+script)
}

func TestStartOnFolderTakesItOverOnce(t *testing.T) {
	t.Parallel()
	r, f := newSandbox(t), sampleFolder()
	f.Bucket("empty", miniofolder.Settings{})
	f.Bucket("Old_Name", miniofolder.Settings{})
	f.User("bob", "secret-of-bob")
	drives, err := f.Write(r.dir + "/data")
	require.NoError(t, err)
	env := "MINIO_DEFAULT_BUCKETS=photos:public,new:public MINIO_KMS_SECRET_KEY=" + foldertest.KMSKey +
		" MINIO_ROOT_USER=admin MINIO_ROOT_PASSWORD=secret-of-admin"
	serve := func(script string) {
		t.Helper()
		r.serveFolder(env, `test "$(MC_HOST_ann=http://ann:secret-of-ann@minio:9000 mc cat 'ann/photos/a &é+' ann/minikv/k)" = currentpart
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
	r.serveFolder("MINIO_KMS_SECRET_KEY="+foldertest.KMSKey,
		`test "$(mc cat 'local/photos/a &é+')" = current; mc admin user list local | grep ann`)
}

func TestUpdatePublishesNothingThatIsPrivateOnMinIO(t *testing.T) {
	t.Parallel()
	const env = "MINIO_ROOT_USER=admin MINIO_ROOT_PASSWORD=secret-of-admin"
	r, f := newSandbox(t), foldertest.New(foldertest.Layout{Data: 2, Parity: 2})
	writeAll := func(key string, v foldertest.Version) {
		f.Put("closed", key, v)
		f.Put("open", key, v)
		_, err := f.Write(r.dir + "/data")
		require.NoError(t, err)
	}
	admit := func(bucket, network string) {
		policy := []byte(`{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": {"AWS": ["*"]},
			"Action": ["s3:GetObject"], "Resource": ["arn:aws:s3:::` + bucket + `/*"],
			"Condition": {"IpAddress": {"aws:SourceIp": ["` + network + `"]}}}]}`)
		f.Bucket(bucket, miniofolder.Settings{Policy: policy})
		require.NoError(t, os.WriteFile(filepath.Join(r.dir, bucket+".json"), policy, 0o600))
	}
	admit("closed", "127.0.0.0/8")
	admit("open", "127.0.0.0/8")
	writeAll("old", foldertest.Version{Data: []byte("public")})
	r.serveFolder(env, "while minikv origin list | grep -q folder; do sleep 0.1; done")

	admit("closed", "192.0.2.0/24")
	later := foldertest.Version{Data: []byte("later"), Modified: time.Now().Add(time.Hour)}
	writeAll("old", later)
	writeAll("new", later)
	r.serveFolder(env, `visit() { curl -f http://minio:9000/$1 || echo missing; }
		(minikv origin update --yes || echo exit $?) | grep -z 'kept: closed/new: .*policy.*exit 8'
		test "$(visit closed/old) $(visit closed/new) $(visit open/old) $(visit open/new)" = "public missing later later"
		mc anonymous set-json closed.json local/closed
		minikv origin update --yes
		test "$(visit closed/old) $(visit closed/new)" = "missing missing"
		test "$(mc cat local/closed/old local/closed/new)" = laterlater`)
}

func TestUpdateChangesTheKeysOfARootThatHasAnotherNameNow(t *testing.T) {
	t.Parallel()
	r, f := newSandbox(t), foldertest.New(foldertest.Layout{Data: 2, Parity: 2})
	setKey := func(key, secret string) {
		f.ServiceAccount(key, secret, "minioadmin", "")
		_, err := f.Write(r.dir + "/data")
		require.NoError(t, err)
	}
	const works = `works() { MC_HOST_app=http://$1@minio:9000 mc ls app || return 1; }; `
	setKey("app", "leaked-secret")
	r.serveFolder("", works+"works app:leaked-secret")

	setKey("app", "second-secret")
	setKey("added", "added-secret")
	r.serveFolder("MINIO_ROOT_USER=admin MINIO_ROOT_PASSWORD=secret-of-admin", works+`
		minikv origin update --yes --accept-loss changes | grep 'changed: access key app'
		if works app:leaked-secret || works added:added-secret; then exit 1; fi
		works app:second-secret
		minikv origin update --yes | grep 'kept: access key app: .* works here as a key of root'`)
}
