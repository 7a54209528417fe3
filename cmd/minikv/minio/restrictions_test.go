package minio

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/minio/minioenv"
	"minikv/internal/testutil/foldertest"
)

const annIsRoot = "MINIO_ROOT_USER=ann MINIO_ROOT_PASSWORD=long-secret "

func writeFile(t *testing.T, name, text string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o700))
	require.NoError(t, os.WriteFile(name, []byte(text), 0o600))
}

func writeLegacyStore(t *testing.T, dir string) {
	t.Helper()
	writeFile(t, dir+"/minikv.json", "")
	writeFile(t, dir+"/FOUNDED", "")
}

// writeDrives creates the drives disk1 to disk4, with a stored configuration unless it is empty.
func writeDrives(t *testing.T, config string) {
	t.Helper()
	folder := foldertest.New(foldertest.Layout{Data: 2, Parity: 2})
	if config != "" {
		folder.System("config/config.json", []byte(config))
	}
	_, err := folder.Write(".")
	require.NoError(t, err)
}

func mustPlan(t *testing.T, args, environ string) *plan {
	t.Helper()
	p, err := newPlan(strings.Fields(args), strings.Fields(environ))
	require.NoError(t, err)
	return p
}

func TestRestrictionsAreRefused(t *testing.T) {
	const rootOff = `{"api":{"_":[{"key":"root_access","value":"off"}]}}`
	for _, c := range []struct{ flags, env, stored, named, lift string }{
		{env: "MINIO_API_ROOT_ACCESS=off", named: rootAccess},
		{env: "MINIO_API_ROOT_ACCESS=true MINIO_ROOT_USER=minioadmin MINIO_ROOT_PASSWORD=minioadmin", named: rootAccess},
		{env: annIsRoot + "MINIO_API_ROOT_ACCESS=off", named: rootAccess},
		{env: "MINIO_POLICY_PLUGIN_URL=http://127.0.0.1:9", named: "MINIO_POLICY_PLUGIN_URL"},
		{env: "MINIO_POLICY_OPA_URL=http://127.0.0.1:9", named: "MINIO_POLICY_OPA_URL"},
		{env: "MINIO_IAM_OPA_URL=http://127.0.0.1:9", named: "MINIO_IAM_OPA_URL"},
		{env: "MINIO_STS_DURATION=15m", named: "MINIO_STS_DURATION", lift: "MINIO_STS_DURATION=off"},
		{env: "MINIO_IDENTITY_LDAP_STS_EXPIRY=15m", named: "MINIO_IDENTITY_LDAP_STS_EXPIRY"},
		{env: "MINIO_ROOT_USER=ann MINIO_ACCESS_KEY=bob MINIO_SECRET_KEY=long-secret", named: "MINIO_ROOT_PASSWORD"},
		{env: "MINIO_ROOT_PASSWORD=long-secret MINIO_ACCESS_KEY=bob", named: "MINIO_ROOT_USER"},
		{env: "MINIO_WORM=on", named: "MINIO_WORM", lift: "MINIO_WORM=off"},
		{env: "MINIO_SCHEME=https", named: "MINIO_SCHEME"},
		{flags: "--interface lo", named: "--interface"},
		{flags: "--config absent", env: annIsRoot, named: "absent"},
		{stored: rootOff, named: "api_root_access", lift: "MINIO_API_ROOT_ACCESS=on"},
		{
			stored: `{"policy_plugin":{"_":[{"key":"url","value":"http://127.0.0.1:9"}]}}`,
			named:  "policy_plugin_url", lift: "MINIO_POLICY_PLUGIN_URL=off",
		},
		{
			stored: `{"version":"33","policy":{"opa":{"url":"http://127.0.0.1:9"}}}`,
			named:  "policy_opa_url", lift: "MINIO_POLICY_OPA_URL=off",
		},
		{
			stored: `{"identity_ldap":{"_":[{"key":"sts_expiry","value":"15m"}]}}`,
			named:  "identity_ldap_sts_expiry", lift: "MINIO_IDENTITY_LDAP_STS_EXPIRY=off",
		},
		{stored: `{"version":"33","credential":{"secretKey":"long-secret"}}`, named: "root's credentials", lift: annIsRoot},
		{stored: `{"credentials":{"_":[{"key":"secret_key","value":"long-secret"}]}}`, named: "root's credentials", lift: annIsRoot},
	} {
		t.Run(c.named, func(t *testing.T) {
			t.Chdir(t.TempDir())
			writeDrives(t, c.stored)
			args := strings.Fields("server disk{1...4} " + c.flags)
			_, err := newPlan(args, strings.Fields(c.env))
			require.ErrorContains(t, err, c.named)
			_, err = newPlan(args[:2], strings.Fields(c.lift))
			require.NoError(t, err)

			writeLegacyStore(t, "disk1/.minikv")
			_, err = newPlan(args, strings.Fields(c.env))
			require.ErrorContains(t, err, c.named)
		})
	}
}

func TestAnOldStoreKeepsItsDirectoryAndRootOrIsRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	writeLegacyStore(t, "old")
	writeFile(t, "password", "from-a-file")
	writeFile(t, "c/config.json", `{"credential":{"accessKey":"bob","secretKey":"from-json"}}`)
	for _, c := range []struct{ flags, env, password, named string }{
		{password: "minioadmin"},
		{env: annIsRoot + "MINIO_ARGS=new", named: "MINIO_ARGS"},
		{env: annIsRoot + "MINIO_VOLUMES=new", named: "MINIO_VOLUMES"},
		{env: annIsRoot + "MINIO_ROOT_PASSWORD_FILE=password", named: "MINIO_ROOT_PASSWORD_FILE"},
		{env: "MINIO_ROOT_USER=minioadmin MINIO_ROOT_PASSWORD=minioadmin MINIO_ROOT_PASSWORD_FILE=password", password: "from-a-file"},
		{env: annIsRoot + "MINIO_ROOT_USER_FILE=password", named: "MINIO_ROOT_USER_FILE"},
		{env: annIsRoot + "MINIO_VOLUMES=./old/", password: "long-secret"},
		{flags: "-C c", password: "from-json"},
	} {
		p, err := newPlan(strings.Fields("server old "+c.flags), strings.Fields(c.env))
		if c.named != "" {
			require.ErrorContains(t, err, c.named)
			require.ErrorContains(t, err, "old/"+minioenv.RulesFile)
			continue
		}
		require.NoError(t, err, c)
		require.Equal(t, "old", filepath.Clean(p.data), c)
		require.Equal(t, c.password, p.settings[rootPassword], c)
	}
}

func TestGeneratedRootOutlivesMinIOsFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	writeLegacyStore(t, "d/.minikv")
	writeFile(t, "d/.minikv/credentials.json", "")
	p, err := newPlan([]string{"server", "d"}, nil)
	require.NoError(t, err)
	require.NotContains(t, p.settings, rootPassword)
}

func TestBrokenFilesNeverGiveTheDefaultCredentials(t *testing.T) {
	t.Chdir(t.TempDir())
	for text, flags := range map[string]string{
		`{"credential":`: "-C .",
		`{"credential":{"secretKey":"long-secret"}}`: "-C .",
		"rootPassword: long-secret":                  "--config config.json",
		"rootPassword: [long-secret":                 "--config config.json",
		"rootuser: ann\nrootpassword: long-secret":   "--config config.json",
	} {
		writeFile(t, "config.json", text)
		_, err := newPlan(strings.Fields("server d "+flags), nil)
		require.ErrorContains(t, err, "config.json", text)
		require.NotContains(t, err.Error(), "long-secret")
	}
}

func TestAddressesAndCertificatesOfTheConfigFile(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFile(t, "tls/"+minioenv.CertFile, "")
	writeFile(t, "tls/"+minioenv.KeyFile, "")
	writeFile(t, "yaml", "address: 127.0.0.1:1\nconsole-address: 127.0.0.1:2\ncerts-dir: tls\n")
	const args = "server d --config yaml --address :3 --console-address :4 --certs-dir none"
	require.Subset(t, mustPlan(t, args, "").settings, map[string]string{
		"MINIKV_S3": "127.0.0.1:1", "MINIKV_CONSOLE_ADDRESS": "127.0.0.1:2", "MINIKV_TLS_CERT": "tls/" + minioenv.CertFile,
	})

	writeLegacyStore(t, "d")
	_, err := newPlan(strings.Fields(args), nil)
	require.ErrorContains(t, err, "the addresses and certs-dir in yaml")
}

func TestStoredCORSApplies(t *testing.T) {
	t.Chdir(t.TempDir())
	writeDrives(t, `{"api":{"_":[{"key":"cors_allow_origin","value":"https://a.example"}]}}`)
	const args = "server disk{1...4}"
	require.Equal(t, "https://a.example", mustPlan(t, args, "").settings["MINIKV_CORS"])
	require.Equal(t, "https://b.example", mustPlan(t, args, "MINIO_API_CORS_ALLOW_ORIGIN=https://b.example").settings["MINIKV_CORS"])

	writeLegacyStore(t, "disk1/.minikv")
	require.Equal(t, "https://a.example", mustPlan(t, args, "").settings["MINIKV_CORS"])
}

func TestUnreadableStoredConfigIsRefusedOrNamed(t *testing.T) {
	t.Chdir(t.TempDir())
	writeDrives(t, `{"api":`)
	const args = "server disk{1...4}"
	_, err := newPlan(strings.Fields(args), nil)
	require.ErrorContains(t, err, "cannot tell whether MinIO's configuration restricts access")

	writeLegacyStore(t, "disk1/.minikv")
	require.Contains(t, strings.Join(mustPlan(t, args, "").notes, "\n"), "config/config.json")
}
