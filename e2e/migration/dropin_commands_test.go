//go:build e2e

package migration

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestMinikvCommandsInMinIOContainer runs minikv commands in the container of a server that was
// started as minio. They must find root's credentials in MinIO's variables. The REST API's bucket
// must be created only at its first use, and health probes must not be logged.
func TestMinikvCommandsInMinIOContainer(t *testing.T) {
	t.Parallel()
	r, rest := newSandbox(t), harness.FreePort(t)
	env := "MINIO_ROOT_USER=admin MINIO_ROOT_PASSWORD=admin-secret MINIKV_REST=" + rest + " MINIKV_ENDPOINT=http://" + rest
	var log syncBuffer
	server := r.container(t.Context(), env, "exec minio server /data")
	server.Stdout, server.Stderr = &log, &log
	require.NoError(t, server.Start())
	// The end of the test's context kills the server.
	t.Cleanup(func() { _ = server.Wait() })
	harness.Eventually(t, time.Minute, "the server", func() error {
		return r.container(t.Context(), env, "curl -fsS http://localhost:9000/minio/health/ready").Run()
	})

	a, err := http.Get("http://" + rest + "/key")
	require.NoError(t, err)
	require.NoError(t, a.Body.Close())
	require.Equal(t, http.StatusUnauthorized, a.StatusCode)
	r.do(env, `set -e; mc ready local; minikv status; [ -z "$(mc ls local)" ]`)
	r.do(env, `minikv get key; [ $? = 3 ]`)
	r.do(env, `set -e; echo text | minikv put key; [ "$(mc cat local/minikv/key)" = text ]`)
	harness.AwaitText(t, log.String, "GetObject")
	require.NotContains(t, log.String(), "Health")

	// The commands accept a policy file in UTF-16, as PowerShell saves it, and a duration with days.
	// An authentication error names the source of the credentials.
	policy := []byte{0xff, 0xfe}
	for _, c := range []byte("\r\n" + objectPolicy) {
		policy = append(policy, c, 0)
	}
	require.NoError(t, os.WriteFile(filepath.Join(r.dir, "policy.json"), policy, 0o600))
	r.do(env, `set -e; minikv policy add objects policy.json; minikv user add ann; minikv key add ann --expires 1D12h`)
	r.do(env, `printf 'access_key: admin\nsecret_key: another-secret\n' >client.yaml
		minikv status --config client.yaml 2>&1 | grep 'credentials from access_key and secret_key in client.yaml'`)
}

// TestMCFindsAliasesInHomeOrFallbackDir checks that mc reads its aliases from ~/.mc if that
// directory exists, and otherwise from the container image's fallback directory,
// MC_SPARE_CONFIG_DIR.
func TestMCFindsAliasesInHomeOrFallbackDir(t *testing.T) {
	t.Parallel()
	r := newSandbox(t)
	r.do("MC_SPARE_CONFIG_DIR=/tmp/.mc", `set -e
		keep() { mkdir -p "$1"; echo '{"aliases": {"'$2'": {"url": "http://127.0.0.1:1"}}}' >"$1/"config.json; }
		keep "$MC_SPARE_CONFIG_DIR" spare; mc alias list | grep spare
		keep ~/.mc home; mc alias list | grep home`)
}
