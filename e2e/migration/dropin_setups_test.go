//go:build e2e

package migration

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

const objectPolicy = `{"Version": "2012-10-17", "Statement": [{"Effect": "Allow",
  "Action": ["s3:GetObject", "s3:PutObject", "s3:ListBucket"], "Resource": ["arn:aws:s3:::app", "arn:aws:s3:::app/*"]}]}`

// deployments are the cases of TestDropInReplacementForMinIO.
var deployments = []deployment{
	{name: "compose: the entry point makes the bucket",
		env:     "MINIO_ROOT_USER=minio MINIO_ROOT_PASSWORD=miniosecret",
		command: `sh -c 'mkdir -p /data/langfuse && minio server --address ":9000" --console-address ":9001" /data'`,
		health:  "mc ready local", bucket: "langfuse", key: "minio", secret: "miniosecret",
		check: func(t *testing.T, _ *s3.Client, r *sandbox) {
			require.Contains(t, fetch(t, "http://"+r.console), "<!doctype html>")
		}},
	{name: "compose: MinIO's other paths",
		env:     "MINIO_BROWSER_REDIRECT=off MINIO_PROMETHEUS_AUTH_TYPE=public MINIO_DEFAULT_BUCKETS=app",
		command: `minio server /data --console-address ":9001"`, bucket: "app", wantLog: "the metrics are at /metrics", check: checkMinIOPaths},
	{name: "compose: a second container makes buckets",
		env:     "MINIO_ROOT_USER=app MINIO_ROOT_PASSWORD=app-secret",
		command: `docker-entrypoint.sh server /data --console-address ":9001"`, health: "mc ready local",
		setup: `mc alias set local http://minio:9000 app app-secret;
			mc mb local/uploads --ignore-existing; mc mb local/uploads --ignore-existing;
			mc mb local/bundles --ignore-existing; mc anonymous set download local/bundles; mc anonymous set download local/uploads`,
		bucket: "uploads", key: "app", secret: "app-secret", check: checkAnonymousRead},
	{name: "compose: an older mc, and a public folder",
		env: "MINIO_ROOT_USER=minio MINIO_ROOT_PASSWORD=minio123", command: "docker-entrypoint.sh server /data",
		setup: `sleep 0; /usr/bin/mc config host add minio http://minio:9000 minio minio123 --api S3v4;
			/usr/bin/mc mb minio/typebot; /usr/bin/mc anonymous set public "minio/typebot/a folder"; exit 0`,
		bucket: "typebot", key: "minio", secret: "minio123", check: checkAnonymousRead},
	{name: "compose: the setup starts before the server and waits",
		env: "MINIO_ROOT_USER=minio MINIO_ROOT_PASSWORD=minio12345", command: `docker-entrypoint.sh server /data --console-address ":9001"`, health: "true",
		setup: `until mc alias set m http://minio:9000 minio minio12345; do sleep 0.1; done;
			mc mb -p m/hwptopdf; mc anonymous set none m/hwptopdf; exit 0`,
		bucket: "hwptopdf", key: "minio", secret: "minio12345"},
	{name: "compose: a script that looks before it makes",
		command: "docker-entrypoint.sh server /data", health: "curl -f http://localhost:9000/minio/health/live", setupEnv: "BUCKETS=one-bucket,two-bucket",
		setup: `set -e; until (/usr/bin/mc config host add minio http://minio:9000 minioadmin minioadmin); do echo '...waiting...' && sleep 1; done
			for again in 1 2; do for bucket in $(echo "$BUCKETS" | tr ',' ' '); do
				if ! /usr/bin/mc ls minio/$bucket; then /usr/bin/mc mb minio/$bucket; /usr/bin/mc policy set public minio/$bucket; fi
			done; done`,
		bucket: "two-bucket", check: checkAnonymousRead, wantLog: "work only from this machine"},
	{name: "compose: warehouse of a data engine, emptied first",
		env:     "MINIO_ROOT_USER=admin MINIO_ROOT_PASSWORD=password MINIO_DOMAIN=minio",
		command: `docker-entrypoint.sh server /data --console-address ":9001"`,
		setup: `/usr/bin/mc alias set minio http://minio:9000 admin password; /usr/bin/mc rm -r --force minio/warehouse;
			/usr/bin/mc mb minio/warehouse; /usr/bin/mc policy set public minio/warehouse`,
		bucket: "warehouse", key: "admin", secret: "password"},
	{name: "compose: seeds are copied",
		files:   map[string]string{"/seed/a.csv": "1,2\n", "/seed/deep/b.json": "{}"},
		command: "docker-entrypoint.sh server /data",
		setup: `set -e; mc alias set minio http://minio:9000 minioadmin minioadmin; mc mb --ignore-existing minio/app
			mc cp --recursive /seed/ minio/app; printf hello | mc pipe minio/app/hello.txt; mc cp /seed/a.csv minio/app/copy.csv
			[ "$(mc cat minio/app/hello.txt)" = hello ]; mc mirror --overwrite minio/app /tmp/back; [ "$(cat /tmp/back/deep/b.json)" = "{}" ]
			[ "$(mc ls --recursive minio/app | wc -l)" = 4 ]; mc stat minio/app/copy.csv; mc rm minio/app/copy.csv; ! mc stat minio/app/copy.csv`,
		bucket: "app",
		check: func(t *testing.T, app *s3.Client, _ *sandbox) {
			require.Equal(t, "{}", string(harness.Get(t, app, "app", "deep/b.json")))
			head, err := app.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: aws.String("app"), Key: aws.String("deep/b.json")})
			require.NoError(t, err)
			require.Equal(t, "application/json", *head.ContentType)
		}},
	{name: "compose: a webhook for events",
		env: "MINIO_CONFIG_ENV_FILE=/config/env", command: "docker-entrypoint.sh server /data",
		files: map[string]string{"/config/env": "MINIO_NOTIFY_WEBHOOK_ENABLE_APP=on\nMINIO_NOTIFY_WEBHOOK_ENDPOINT_APP=http://minio:9000/events\nMINIO_NOTIFY_WEBHOOK_QUEUE_DIR_APP=/q\n"},
		setup: `set -e; mc alias set minio http://minio:9000 minioadmin minioadmin; mc mb minio/app
			mc admin config set minio notify_webhook:APP endpoint=http://minio:9000/events; mc admin service restart minio
			mc event add minio/app arn:minio:sqs::APP:webhook --event put --prefix unused/; mc event ls minio/app | grep APP:webhook`,
		bucket: "app", wantLog: "ignoring MINIO_NOTIFY_WEBHOOK_QUEUE_DIR_APP"},
	{name: "compose: credentials in files of Docker",
		env:     "MINIO_ROOT_USER_FILE=/secrets/user MINIO_ROOT_PASSWORD_FILE=/secrets/password",
		files:   map[string]string{"/secrets/user": "from-file\n", "/secrets/password": "secret/of+file\n"},
		command: `docker-entrypoint.sh server /data`, health: "mc ls local", execScript: "mc mb local/app",
		bucket: "app", key: "from-file", secret: "secret/of+file"},
	{name: "compose: four folders for erasure coding",
		command: "docker-entrypoint.sh server /data{1...4}", execScript: "mc mb local/app", bucket: "app", wantLog: "only "},
	{name: "compose: a file of settings",
		env: "MINIO_CONFIG_ENV_FILE=/config/env", command: `docker-entrypoint.sh minio server --console-address ":9001"`, execScript: "mc mb local/app",
		files:  map[string]string{"/config/env": "# settings\nMINIO_ROOT_USER=myminioadmin\nexport MINIO_ROOT_PASSWORD=\"minio-secret-key\"\nMINIO_VOLUMES=\"/data\"\n"},
		bucket: "app", key: "myminioadmin", secret: "minio-secret-key"},
	{name: "run: the older names of variables, and a region",
		env:     "MINIO_ACCESS_KEY=AKIAIOSFODNN7EXAMPLE MINIO_SECRET_KEY=wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY MINIO_REGION=eu-central-1",
		command: "sh -c 'mkdir -p /data/my-bucket && minio server /data'",
		bucket:  "my-bucket", key: "AKIAIOSFODNN7EXAMPLE", secret: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"},
	{name: "run: buckets by mkdir while it serves",
		command: "docker-entrypoint.sh server /data", execScript: "mkdir -p /data/my-bucket", bucket: "my-bucket"},
	{name: "run: one command of mc, with the alias in its environment",
		command: "docker-entrypoint.sh server /data", setupEnv: "MC_HOST_there=http://minioadmin:minioadmin@minio:9000",
		setup: "docker-entrypoint.sh mb --ignore-existing there/app", bucket: "app"},
	{name: "workflow: a service container has no command",
		env:     "MINIO_ROOT_USER=test-access-key MINIO_ROOT_PASSWORD=test-secret-key MINIO_VOLUMES=/data MINIO_CONSOLE_ADDRESS=:9001",
		command: "docker-entrypoint.sh", health: "curl -f http://localhost:9000/minio/health/live || exit 1", execScript: "mc mb local/app",
		bucket: "app", key: "test-access-key", secret: "test-secret-key"},
	{name: "workflow: bitnami makes the buckets",
		env: "MINIO_ROOT_USER=minio MINIO_ROOT_PASSWORD=ClickHouse_Minio_P@ssw0rd MINIO_DEFAULT_BUCKETS=warehouse-rest,open-bucket:download MINIO_VOLUMES=/data " +
			"MINIO_CONSOLE_ADDRESS=:9001 MINIO_SCHEME=http MINIO_SKIP_CLIENT=yes BITNAMI_DEBUG=false",
		command: "docker-entrypoint.sh", health: "mc ls local/warehouse-rest", bucket: "open-bucket", key: "minio", secret: "ClickHouse_Minio_P@ssw0rd",
		check: checkAnonymousRead, wantLog: "MINIO_SKIP_CLIENT"},
	{name: "chart: stable/minio",
		env:     "MINIO_ACCESS_KEY=chart-access MINIO_SECRET_KEY=chart-secret MINIO_PORT=tcp://10.0.0.1:80 MINIO_SERVICE_HOST=10.0.0.1 MINIO_BROWSER=off",
		command: `sh -ce "/usr/bin/docker-entrypoint.sh minio -C /config/ server /export"`,
		setup: `set -e; MC_COMMAND="mc config host add myminio http://minio:9000 chart-access chart-secret"; until $MC_COMMAND; do sleep 1; done
			if /usr/bin/mc ls myminio/app > /dev/null 2>&1; then exit 1; fi
			/usr/bin/mc mb myminio/app; /usr/bin/mc policy none myminio/app; /usr/bin/mc policy download myminio/app`,
		bucket: "app", key: "chart-access", secret: "chart-secret", check: checkAnonymousRead},
	{name: "chart: jobs of bitnami/minio",
		env: "MINIO_ROOT_USER=admin MINIO_ROOT_PASSWORD=admin-secret MINIO_PROMETHEUS_AUTH_TYPE=public MINIO_FORCE_NEW_KEYS=no",
		files: map[string]string{"/config/policy.json": objectPolicy,
			"/config/rules.json": `{"Rules": [{"ID": "old", "Status": "Enabled", "Expiration": {"Days": 7}, "NoncurrentVersionExpiration": {"NoncurrentDays": 3}, "Filter": {"Prefix": "tmp/"}}]}`},
		command: "docker-entrypoint.sh server /data",
		setup: `set -e; mc alias set provisioning http://minio:9000 admin admin-secret; mc admin service restart provisioning --wait --json
			mc admin policy create provisioning objects /config/policy.json; mc admin user add provisioning ann ann-secret-1
			tmp=$(mc admin user info provisioning ann | sed -n -e 's/^Policy.*: \(.*\)$/\1/p'); [ "$tmp" = "" ]
			mc admin policy attach provisioning objects --user=ann; mc admin user enable provisioning ann
			tmp=$(mc admin user info provisioning ann | sed -n -e 's/^Policy.*: \(.*\)$/\1/p'); [ "$tmp" = objects ]
			mc admin group add provisioning team ann; mc admin group enable provisioning team
			mc mb provisioning/app --ignore-existing --region=us-east-1; mc ilm import provisioning/app < /config/rules.json
			mc quota set provisioning/app --size 10GiB; mc version suspend provisioning/app; mc tag set provisioning/app "a=b&c=d"`,
		bucket: "app", key: "ann", secret: "ann-secret-1"},
	{name: "job: velero", command: "docker-entrypoint.sh server /storage --config-dir=/config", env: "MINIO_ACCESS_KEY=minio MINIO_SECRET_KEY=minio123",
		setup:  "mc --config-dir=/config config host add velero http://minio:9000 minio minio123 && mc --config-dir=/config mb -p velero/velero",
		bucket: "velero", key: "minio", secret: "minio123"},
	{name: "job: versions, users and policies",
		env: "MINIO_ROOT_USER=admin MINIO_ROOT_PASSWORD=admin-secret", files: map[string]string{"/policies/app.json": objectPolicy},
		command: "docker-entrypoint.sh server /data",
		setup: `set -eu; export MC_CONFIG_DIR=/tmp/.mc
			until mc --insecure alias set prod http://minio:9000 admin admin-secret >/dev/null 2>&1; do sleep 1; done
			for again in 1 2; do
				mc --insecure mb --ignore-existing prod/app; mc version enable prod/app; mc admin user add prod writer writer-secret
				mc admin policy create prod writer /policies/app.json; mc admin policy attach prod writer --user writer
			done
			mc ilm rule add --id f24 --expire-days 7 prod/app; mc ilm rule remove --id f24 prod/app; mc ilm rule add prod/app --prefix tmp/ --expire-days 1
			! mc event add prod/app arn:minio:sqs::PRIMARY:webhook --event put 2>/dev/null`,
		bucket: "app", key: "writer", secret: "writer-secret",
		check: func(t *testing.T, _ *s3.Client, r *sandbox) {
			root := (&harness.Node{S3: "http://" + r.s3}).AWSAs("admin", "admin-secret")
			v, err := root.GetBucketVersioning(t.Context(), &s3.GetBucketVersioningInput{Bucket: aws.String("app")})
			require.NoError(t, err)
			require.Equal(t, types.BucketVersioningStatusEnabled, v.Status)
			l, err := root.GetBucketLifecycleConfiguration(t.Context(), &s3.GetBucketLifecycleConfigurationInput{Bucket: aws.String("app")})
			require.NoError(t, err)
			require.Len(t, l.Rules, 1)
		}},
	{name: "job: a key for an application, and a locked bucket",
		command: "docker-entrypoint.sh server /data", files: map[string]string{"/policies/app.json": objectPolicy},
		setupEnv: "MC_HOST_offsite=http://minioadmin:minioadmin@minio:9000",
		setup: `set -e; mcx() { mc --config-dir /tmp/.mc --quiet --no-color "$@"; }; mcx ready offsite >/dev/null
			if mcx ls "offsite/locked" >/dev/null 2>&1; then exit 1; else mcx mb --with-lock offsite/locked; fi
			mcx retention set --default compliance 30d offsite/locked; mcx mb offsite/app
			mcx admin user svcacct add offsite minioadmin --access-key app-key --secret-key app-key-secret --policy /policies/app.json
			mcx admin user svcacct info offsite app-key; mcx admin info offsite`,
		bucket: "app", key: "app-key", secret: "app-key-secret"},
	{name: "script: reads the JSON of mc",
		command: "docker-entrypoint.sh server /data", execScript: `mc --json mb local/app >/tmp/mb; mc ls --json local >/tmp/ls; ! mc --json mb local/app >/tmp/error`, bucket: "app",
		check: func(t *testing.T, _ *s3.Client, r *sandbox) {
			for name, want := range map[string]string{"mb": "success", "ls": "success", "error": "error"} {
				var line struct{ Status string }
				f, err := os.Open(r.dir + "/tmp/" + name)
				require.NoError(t, err)
				defer f.Close()
				require.NoError(t, json.NewDecoder(f).Decode(&line))
				require.Equal(t, want, line.Status)
			}
		}},
	{name: "run: flags before the command of mc",
		command: "docker-entrypoint.sh --quiet -C config server /data",
		setup:   "docker-entrypoint.sh --insecure config host add m http://minio:9000 minioadmin minioadmin && docker-entrypoint.sh --json mb m/app",
		bucket:  "app"},
	{name: "compose: a passphrase, and a user with punctuation",
		env: "MINIO_CONFIG_ENV_FILE=/config/env", command: "docker-entrypoint.sh server /data", execScript: "mc mb local/app",
		files:  map[string]string{"/config/env": "MINIO_ROOT_USER = a=b!#$%&*?^~\r\nMINIO_ROOT_PASSWORD=Grüße aus Köln\r\n"},
		bucket: "app", key: "a=b!#$%&*?^~", secret: "Grüße aus Köln"},
	{name: "a file that stands in the folder", files: map[string]string{"/data/.gitkeep": ""},
		command: "docker-entrypoint.sh server /data", execScript: "mc mb local/app", bucket: "app"},

	{name: "refused: unreadable data of MinIO", files: map[string]string{"/data/.minio.sys/format.json": "{}"},
		command: "docker-entrypoint.sh server /data", refused: true, wantLog: "cannot take over MinIO's data"},
	{name: "refused: several servers", command: "docker-entrypoint.sh server http://minio{1...4}/data", refused: true, wantLog: "docs/guides/cluster.md"},
	{name: "refused: a user without a password", env: "MINIO_ROOT_USER=admin", command: "docker-entrypoint.sh server /data", refused: true, wantLog: "MINIO_ROOT_PASSWORD is missing"},
	{name: "refused: a short password", env: "MINIO_ROOT_USER=admin MINIO_ROOT_PASSWORD=short", command: "docker-entrypoint.sh server /data", refused: true, wantLog: "MINIO_ROOT_PASSWORD"},
}

func checkAnonymousRead(t *testing.T, _ *s3.Client, r *sandbox) {
	require.Equal(t, "text", fetch(t, "http://"+r.s3+"/"+r.bucket+"/a%20folder/first.txt"))
}

// checkMinIOPaths sends the MinIO-specific requests of health checks, links to the console,
// Prometheus and MinIO's replication, and checks the responses.
func checkMinIOPaths(t *testing.T, app *s3.Client, r *sandbox) {
	for address, want := range map[string]string{
		r.console + "/minio/health/live": "200", r.console + "/minio/health/cluster": "200", r.console + "/login": "200 <!doctype html>",
		r.console + "/browser/app/a": "200 <!doctype html>", r.s3 + "/": "403", r.s3 + "/minio/v2/metrics/cluster": "501 MINIKV_REST",
	} {
		q, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address, nil)
		require.NoError(t, err)
		q.Header = http.Header{"Accept": {"text/html"}, "User-Agent": {"Mozilla/5.0"}}
		a, err := http.DefaultClient.Do(q)
		require.NoError(t, err)
		body, err := io.ReadAll(a.Body)
		require.NoError(t, errors.Join(err, a.Body.Close()))
		status, text, _ := strings.Cut(want, " ")
		require.Equal(t, status, a.Status[:3], address)
		require.Contains(t, string(body), text, address)
	}
	_, err := app.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: aws.String("app"), Key: aws.String("k"), VersionId: aws.String("5a1d7c0e-0b5e-4c53-9d38-6f1f3c2b7a10")},
		s3.WithAPIOptions(smithyhttp.SetHeaderValue("X-Minio-Source-Replication-Request", "true")))
	require.ErrorContains(t, err, "minikv import --follow")
}
