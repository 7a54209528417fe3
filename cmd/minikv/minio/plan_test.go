package minio

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/minio/minioenv"
)

func TestExpand(t *testing.T) {
	for arg, want := range map[string]string{
		"/data": "/data", "/data{1...4}": "/data1 /data2 /data3 /data4", "/d{08...10}": "/d08 /d09 /d10", "/{a...c}": "/a /b /c",
		"/{1..2}/x{1...2}": "/1/x1 /1/x2 /2/x1 /2/x2", "/{4...1}": "/{4...1}", "/{x}": "/{x}",
	} {
		require.Equal(t, want, strings.Join(minioenv.Expand(arg), " "), arg)
	}
}

func TestPlan(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("HOME", dir)
	certs := filepath.Join(dir, "certs")
	require.NoError(t, os.Mkdir(certs, 0o755))
	for _, name := range []string{"public.crt", "private.key"} {
		require.NoError(t, os.WriteFile(filepath.Join(certs, name), nil, 0o600))
	}
	for _, c := range []struct{ args, env, want, fails string }{
		{args: "server /d", want: "MINIKV_S3=:9000 MINIKV_CORS=* MINIKV_ROOT_USER=minioadmin"},
		{args: "server /d --address :9090 --console-address=:1", want: "MINIKV_S3=:9090 MINIKV_CONSOLE_ADDRESS=:1 MINIKV_CONSOLE_PLAINTEXT=true"},
		{args: "server /d --console-address=:1", env: "MINIO_BROWSER=off", want: "MINIKV_CONSOLE_ADDRESS=off"},
		{args: "server /d", env: "MINIO_SERVER_URL=https://s3.example/ MINIO_BROWSER_REDIRECT_URL=https://a.example/ui/", want: "MINIKV_S3_URL=https://s3.example MINIKV_CONSOLE_URL=https://a.example/ui"},
		{args: "server /d", env: "MINIO_SERVER_URL=s3.example MINIO_BROWSER_SESSION_DURATION=1h", want: "MINIKV_S3_URL= MINIKV_CONSOLE_SESSION_DURATION=1h"},
		{args: "server --certs-dir " + certs + " /d", want: "MINIKV_TLS_CERT=" + certs + "/public.crt"},
		{args: "-C " + dir + " server /d", want: "MINIKV_TLS_KEY=" + certs + "/private.key"},
		{args: "--json server /d", env: "MINIO_SITE_REGION=EU-west-1 MINIO_API_CORS_ALLOW_ORIGIN=https://a.example", want: "MINIKV_LOG_FORMAT=json MINIKV_REGION=eu-west-1 MINIKV_CORS=https://a.example"},
		{args: "server /d", env: "MINIO_ROOT_USER=ann MINIO_ACCESS_KEY=bob MINIO_SECRET_KEY=bobs-secret", fails: "_PASSWORD is missing"},
		{args: "", env: "MINIO_VOLUMES=/v MINIO_API_PORT_NUMBER=9100", want: "MINIKV_S3=:9100"},
		{args: "serve /d", fails: "unknown command"},
		{args: "gateway s3", fails: "minikv import"},
		{args: "server /d --nothing", fails: "unknown flag"},
		{args: "server /d --address 9000", fails: "HOST:PORT"},
		{args: "server /d --ftp address=:21", fails: "rclone"},
		{args: "server http://a/d{1...2} http://a:9001/d", fails: "several servers"},
		{args: "server http://a:9100/d{1...2}", fails: "--address :9100"},
		{args: "server http://a/d /e", fails: "only URLs"},
		{args: "server http://a", fails: "only URLs"},
		{args: "", env: "MINIO_DISTRIBUTED_MODE_ENABLED=yes MINIO_DISTRIBUTED_NODES=a,b", fails: "--from http://a:9000 "},
		{args: "", env: "MINIO_DISTRIBUTED_MODE_ENABLED=yes", fails: "names no server"},
		{args: "server /d", env: "MINIO_CONFIG_ENV_FILE=config.env", fails: "config.env"},
		{args: "server /d", env: "MINIO_CONFIG_ENV_FILE=config.env MINIO_ROOT_USER=a/b(c) MINIO_ROOT_PASSWORD=long-secret", want: "MINIKV_ROOT_USER=a/b(c)"},
		{args: "server http://a/d http://b/d", fails: "docs/guides/cluster.md"},
		{args: "server /d", env: "MINIO_ROOT_USER=ab MINIO_ROOT_PASSWORD=long-secret", fails: "MINIO_ROOT_USER"},
	} {
		p, err := newPlan(strings.Fields(c.args), strings.Fields(c.env))
		if c.fails != "" {
			require.ErrorContains(t, err, c.fails, c.args)
			continue
		}
		require.NoError(t, err, c.args)
		for _, pair := range strings.Fields(c.want) {
			name, value, _ := strings.Cut(pair, "=")
			require.Equal(t, value, p.settings[name], "%s %s: %s", c.args, c.env, name)
		}
	}
}

func TestURLsOfOneServerNameItsDirectories(t *testing.T) {
	file := filepath.Join(t.TempDir(), "config.yaml")
	yaml := "version: v2\naddress: ':9100'\npools:\n- args: ['https://a:9100/d{1...2}']\n- args: ['https://a/d{3...4}']\n"
	require.NoError(t, os.WriteFile(file, []byte(yaml), 0o600))
	for _, c := range []struct{ args, env string }{
		{args: "server http://a-{0...0}.svc/d{1...4}"},
		{args: "server http://a/d{1...2} http://A:9000/d{3...4}"},
		{args: "server --address :9100 https://[::1]:9100/d{1...4}"},
		{args: "server --config " + file},
		{args: "server", env: "MINIO_VOLUMES=http://a:9100/d{1...4} MINIO_ADDRESS=:9100"},
		{args: "server", env: "MINIO_ARGS=https://a/d{1...4}"},
		{env: "MINIO_DISTRIBUTED_MODE_ENABLED=yes MINIO_DISTRIBUTED_NODES=a-{0...0}:9000/d{1...4}"},
	} {
		p, err := newPlan(strings.Fields(c.args), strings.Fields(c.env+" MINIKV_DISKS_SHARED=true"))
		require.NoError(t, err, c)
		require.Equal(t, []string{"/d1", "/d2", "/d3", "/d4"}, p.disks, c)
	}
}

// TestNotesListIgnoredVariables checks that each ignored variable is named once in the notes, and
// that used variables and service links are not named.
func TestNotesListIgnoredVariables(t *testing.T) {
	p, err := newPlan([]string{"server", "/d"}, strings.Fields("MINIO_ROOT_USER=ann MINIO_ROOT_PASSWORD=long-secret MINIO_UPDATE=off MINIO_NOTIFY_WEBHOOK_ENABLE=on MINIO_SOMETHING=1 "+
		"MINIO_PORT=tcp://10.0.0.1:9000 MINIO_PORT_9000_TCP_ADDR=10.0.0.1 MINIO_SERVICE_PORT_API=9000 MINIO_DOMAIN= OTHER=1"))
	require.NoError(t, err)
	require.Equal(t, []string{
		"ignoring MinIO settings that do not apply to minikv: MINIO_UPDATE",
		"ignoring unknown variables: MINIO_SOMETHING",
	}, p.notes)
}

func TestDefaultBuckets(t *testing.T) {
	p := &plan{vars: map[string]string{"MINIO_DEFAULT_BUCKETS": "one:download, two;three:none four:odd"}}
	names, all, err := p.defaultBuckets()
	require.NoError(t, err)
	require.Equal(t, "one two three four", strings.Join(names, " "))
	require.Equal(t, "one:download:list two three four", strings.Join(all, " "))
	require.Len(t, p.notes, 1)
	p.vars["MINIO_DEFAULT_BUCKETS"] = "Not_a_name"
	_, _, err = p.defaultBuckets()
	require.Error(t, err)
}

// TestClaimRefusesOnlyWhatAStoreHasLeft checks which entries a new data directory may have, and
// which of them request buckets.
func TestClaimRefusesOnlyWhatAStoreHasLeft(t *testing.T) {
	for _, c := range []struct {
		there string // the entries to create; a directory ends with a slash
		want  string
		fails string
	}{
		{there: "photos/ .gitkeep lost+found/ Not_a_bucket/ b/", want: "photos"},
		{there: "photos/a.jpg uploads/.gitkeep notes.txt", want: "photos uploads"},
		{there: "photos/2024/a.jpg/xl.meta", fails: "no .minio.sys"},
		{there: "disk1/.minio.sys/", fails: "disk1 has the data of another store"},
		{there: "store/minikv.json", fails: "store has the data of another store"},
		{there: "notes.txt coordinator/", fails: `contains "coordinator"`},
		{there: "volume-1/a", fails: `contains "volume-1"`},
		{there: "credentials.json", fails: "credentials.json"},
		{there: "ring.key", fails: "ring.key"},
		{there: ""},
	} {
		p := &plan{data: t.TempDir()}
		p.storeSettings.IsNew = true
		for _, name := range strings.Fields(c.there) {
			path := filepath.Join(p.data, name)
			require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
			if strings.HasSuffix(name, "/") {
				require.NoError(t, os.MkdirAll(path, 0o755))
			} else {
				require.NoError(t, os.WriteFile(path, nil, 0o600))
			}
		}
		buckets, err := p.claim()
		if c.fails != "" {
			require.ErrorContains(t, err, c.fails, c.there)
			require.False(t, exists(filepath.Join(p.data, "minikv.json")), c.there)
			continue
		}
		require.NoError(t, err, c.there)
		require.Equal(t, c.want, strings.Join(buckets, " "))
		again, err := p.claim()
		require.NoError(t, err)
		require.Equal(t, buckets, again)
	}
}

func TestParity(t *testing.T) {
	for _, c := range []struct {
		disks       int
		value, want string
	}{
		{4, "EC:2", "2+2"}, {4, "EC:1", "2+1"}, {8, "EC:2", "5+2"}, {8, "EC:4", "4+4"}, {16, "EC:4", "6+4"}, {16, "EC:8", "6+4"},
		{4, "EC:0", "off"}, {2, "EC:1", "off"}, {0, "EC:2", ""}, {4, "EC:3", "refused"}, {4, "2", "refused"},
	} {
		p := &plan{vars: map[string]string{parityVariable: c.value}, disks: make([]string, c.disks), settings: map[string]string{}}
		if p.translateParity() != nil {
			p.settings["MINIKV_CODE"] = "refused"
		}
		require.Equal(t, c.want, p.settings["MINIKV_CODE"], "%+v", c)
	}
}
