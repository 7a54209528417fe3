//go:build long

package main

// setup is a public deployment of MinIO on one host. The flags, variables and paths are those of
// the original. The scripts are written anew, with the same commands.
type setup struct {
	name    string
	uid     uint32
	volumes string            // the mount points; the first is a drive
	files   map[string]string // mounted files, by path
	certs   string            // where the certificate is mounted, if the server has TLS
	env     string
	command string // the entry point and its arguments
	// minio holds the arguments with which the original image starts the server, and minioEnv the
	// variables that it adds. Without minio, the drive is constructed in FS mode.
	minio, minioEnv string

	url, user, password string
	// job runs against minikv, on MinIO's volume and on an empty one. check runs after it.
	job, check string
}

const bitnamiChartEnv = "BITNAMI_DEBUG=false MINIO_FORCE_NEW_KEYS=no MINIO_BROWSER=on MINIO_PROMETHEUS_AUTH_TYPE=public " +
	"MINIO_API_PORT_NUMBER=9000 MINIO_CONSOLE_PORT_NUMBER=9001 "

var setups = []setup{
	{
		name: "operator tenant-tiny", uid: 1000, volumes: "/export0 /export1 /export2 /export3", certs: "/tmp/certs",
		env: "MINIO_CONFIG_ENV_FILE=/tmp/minio/config.env",
		files: map[string]string{"/tmp/minio/config.env": `export MINIO_ROOT_USER="tenant"
export MINIO_ROOT_PASSWORD="tenant-secret"
export MINIO_ARGS="/export{0...3}"
export MINIO_STORAGE_CLASS_STANDARD="EC:2"
export MINIO_SERVER_URL="https://minio:9000"
export MINIO_PROMETHEUS_JOB_ID="minio-job"
`},
		command: "docker-entrypoint.sh server --certs-dir /tmp/certs --console-address :9443",
		minio:   "server --certs-dir /tmp/certs --console-address :9443",
		url:     "https://minio:9000", user: "tenant", password: "tenant-secret",
	},
	{
		name: "Bitnami chart with another mountPath", uid: 1001, volumes: "/storage",
		env:     bitnamiChartEnv + "MINIO_SCHEME=http MINIO_DATA_DIR=/storage MINIO_ROOT_USER=admin MINIO_ROOT_PASSWORD=chart-secret",
		command: "docker-entrypoint.sh", minio: "server /storage",
		url: "http://minio:9000", user: "admin", password: "chart-secret",
	},
	{
		name: "Bitnami image without variables", uid: 1001, volumes: "/bitnami/minio/data",
		command: "docker-entrypoint.sh",
		minio:   "server /bitnami/minio/data", minioEnv: "MINIO_ROOT_USER=minio MINIO_ROOT_PASSWORD=miniosecret",
		url: "http://localhost:9000", user: "minio", password: "miniosecret",
		check: "mc alias set remote http://minio:9000 minio miniosecret; mc ls remote 2>&1 | grep MINIO_ROOT_USER",
	},
	{
		name: "GitLab chart", uid: 1000, volumes: "/export",
		files: map[string]string{"/tmp/.minio/config.json": `{"version": "20", "region": "us-east-1", "browser": "on", "domain": "",
			"credential": {"accessKey": "gitlab", "secretKey": "gitlab-secret"}, "notify": {"webhook": {"1": {"enable": false}}}}`},
		command: "docker-entrypoint.sh -C /tmp/.minio --quiet server /export",
		url:     "http://minio:9000", user: "gitlab", password: "gitlab-secret",
		job: `until mc config host add job http://minio:9000 gitlab gitlab-secret; do sleep 0.1; done
			for name in app registry git-lfs; do mc ls job/$name || mc mb job/$name; mc policy none job/$name; done`,
		check: "mc ls m/git-lfs",
	},
	{
		name: "Loki sub-chart", uid: 1000, volumes: "/export-0 /export-1 /etc/minio/certs /etc/minio/mc",
		env:     "MINIO_ROOT_USER=enterprise-logs MINIO_ROOT_PASSWORD=loki-secret MINIO_PROMETHEUS_AUTH_TYPE=public",
		command: "/bin/sh -ce '/usr/bin/docker-entrypoint.sh minio " + lokiArguments + "'", minio: lokiArguments,
		url: "http://minio:9000", user: "enterprise-logs", password: "loki-secret",
		job: `client() { /usr/bin/mc --insecure --config-dir /etc/minio/mc/ "$@"; }
			until client alias set job http://minio:9000 enterprise-logs loki-secret; do sleep 0.1; done
			for name in chunks ruler admin; do client stat job/$name || client mb job/$name; client anonymous set none job/$name; done`,
		check: "mc ls m/chunks",
	},
	{
		name: "Bitnami provisioning job", uid: 1001, volumes: "/bitnami/minio/data /opt/bitnami/minio/users/0", certs: "/certs",
		env: bitnamiChartEnv + "MINIO_SCHEME=https MINIO_ROOT_USER_FILE=/opt/bitnami/minio/secrets/root-user " +
			"MINIO_ROOT_PASSWORD_FILE=/opt/bitnami/minio/secrets/root-password",
		files: map[string]string{
			"/opt/bitnami/minio/secrets/root-user":     "admin",
			"/opt/bitnami/minio/secrets/root-password": "chart-secret",
			"/opt/bitnami/minio/users/0/..data/bob":    "username=bob\npassword=bob=secret\ndisabled=false\npolicies=reports\nsetPolicies=true\n",
			"/etc/ilm/policy-reports.json": `{"Version": "2012-10-17", "Statement": [
				{"Effect": "Allow", "Action": ["s3:*"], "Resource": ["arn:aws:s3:::reports/*"]}]}`,
			"/etc/ilm/bucket-reports.json": `{"Rules": [{"ID": "old", "Status": "Enabled", "Filter": {"Prefix": "tmp"},
				"Expiration": {"Days": 7}, "NoncurrentVersionExpiration": {"NoncurrentDays": 3}}]}`,
		},
		command: "docker-entrypoint.sh", minio: "server --certs-dir /certs /bitnami/minio/data",
		url: "https://minio:9000", user: "admin", password: "chart-secret",
		job: bitnamiJob,
		check: `mc alias set bob https://minio:9000 bob bob=secret; echo text | mc pipe bob/reports/a; fails mc pipe bob/vault/a </dev/null
			fails mc alias set ann https://minio:9000 ann ann-secret
			mc admin group info m team | grep -x 'Policy: reports'; mc ilm export m/reports | grep old; mc quota info m/reports | grep 10`,
	},
	{
		name: "Ente", volumes: "/data", env: "MINIO_ROOT_USER=ente MINIO_ROOT_PASSWORD=ente-secret",
		command: "docker-entrypoint.sh server /data --address :3200 --console-address :3201",
		minio:   "server /data --address :3200 --console-address :3201",
		url:     "http://minio:3200", user: "ente", password: "ente-secret",
		job: `until mc alias set h0 http://minio:3200 ente ente-secret; do sleep 0.1; done
			cd /data; for name in app b2-eu-cen scw-eu-fr-v3; do mc mb -p $name; done`,
		check: "until mc ls m/b2-eu-cen && mc ls m/scw-eu-fr-v3; do sleep 0.1; done",
	},
}

const (
	lokiHost      = "loki-minio-0.loki-minio-svc.loki.svc.cluster.local"
	lokiArguments = "server http://loki-minio-{0...0}.loki-minio-svc.loki.svc.cluster.local/export-{0...1} " +
		"-S /etc/minio/certs/ --address :9000 --console-address :9001"
)

// bitnamiJob does not retry, and begins as soon as the port is open.
const bitnamiJob = `ln -sf ..data/bob /opt/bitnami/minio/users/0/bob # as Kubernetes mounts a secret
wait-for-port --host=minio --state=inuse --timeout=120 9000
mc alias set job $MINIO_SCHEME://minio:9000 $(<$MINIO_ROOT_USER_FILE) $(<$MINIO_ROOT_PASSWORD_FILE)
mc admin service restart job --wait --json
mc admin policy create job reports /etc/ilm/policy-reports.json
grant_only() {
	held=$(mc admin $1 info job $2 | sed -n -e 's/^Policy.*: //p')
	[[ $held =~ $3 ]] || mc admin policy attach job $3 --$1=$2
	for other in ${held//,/ }; do [ $other = $3 ] || mc admin policy detach job $other --$1=$2; done
}
mc admin user add job ann ann-secret; grant_only user ann readwrite; mc admin user disable job ann
field() { grep -oP "^$1=\K.+" $secret; }
while read -d '' secret; do
	mc admin user add job "$(field username)" "$(field password)"
	grant_only user $(field username) readwrite; grant_only user $(field username) $(field policies)
	mc admin user enable job $(field username)
done < <(find /opt/bitnami/minio/users/ -type l -not -name ..data -print0)
mc admin group add job team ann bob; grant_only group team reports; mc admin group enable job team
mc mb job/reports --ignore-existing --region=us-east-1; mc mb job/vault --ignore-existing --with-lock
mc ilm import job/reports </etc/ilm/bucket-reports.json
mc quota set job/reports --size 10GiB; mc quota clear job/vault
mc version enable job/reports; mc version suspend job/reports; mc tag set job/reports "owner=ann&tier=1"`
