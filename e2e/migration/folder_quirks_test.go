//go:build e2e && long

package migration

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testutil/foldertest"
)

func TestTakeoverKeepsWhatOnlyMinIOAllows(t *testing.T) {
	t.Parallel()
	const (
		allow = `"Sid":"s","Effect":"Allow","Action":["s3:GetObject"],"Resource":["arn:aws:s3:::app/*"]`
		deny  = `"Sid":"s","Effect":"Deny","Action":["s3:GetObject"],"Resource":["arn:aws:s3:::app/secret"]`
		all   = `,"Principal":{"AWS":["*"]}`
	)
	r, rest := newSandbox(t), harness.FreePort(t)
	f := foldertest.New(foldertest.Layout{Format: foldertest.FS})
	f.Put("app", "open", foldertest.Version{Data: []byte("open"), Metadata: map[string]string{"X-Minio-Meta-Color": "red"}})
	f.Put("app", "secret", foldertest.Version{Data: []byte("secret")})
	f.System("buckets/app/policy.json", []byte(`{"Version":"2012-10-17","Statement":[{`+allow+all+`},{`+deny+all+`}]}`))
	f.Policy("app: read", `{"ID":"x","Version":"2012-10-17","Statement":[{`+allow+`},{`+deny+`}]}`)
	f.User("svc:ci", "long-secret", "app: read")
	f.User("a/b", "long-secret", "readwrite")
	f.ServiceAccount("restored", "long-secret", "svc:ci", `{"Version":"","Statement":null}`)
	f.ServiceAccount("versionless", "long-secret", "ro/ot(1)", `{"Version":"","Statement":[{`+allow+`},{`+deny+`}]}`)
	f.ServiceAccount("powerless", "long-secret", "svc:ci", `{"Version":"","Statement":[]}`)
	_, err := f.Write(r.dir + "/data")
	require.NoError(t, err)
	env := "MINIO_ROOT_USER=ro/ot(1) MINIO_ROOT_PASSWORD=long-secret MINIKV_REST=" + rest + " MINIKV_ENDPOINT=http://" + rest
	defer serveAsRoot(t, r.container(t.Context(), env, "exec minio server /data/disk1"), r.s3, "ro/ot(1)", "long-secret")()

	r.do(env, `set -ex; fails() { ! "$@"; }
		mc admin user add local 'Test!' long-secret; mc admin group add local 'R&D (ci)' 'Test!'
		mc admin policy attach local 'app: read' --group 'R&D (ci)'
		for key in svc:ci restored versionless 'Test!'; do
			mc alias set m http://minio:9000 $key long-secret; mc cat m/app/open; fails mc cat m/app/secret
		done
		fails mc alias set m http://minio:9000 powerless long-secret
		minikv origin losses | grep -z 'user a/b.*key powerless'
		for name in ldap:ann LDAP~ann 'a*b' a/b :lifecycle; do fails mc admin user add local "$name" long-secret; done
		fails minikv user add other:ci; minikv user list | grep svc:ci; mc admin user remove local svc:ci
		while minikv origin list | grep -q folder; do sleep 0.1; done
		curl -fI http://minio:9000/app/open | grep -i '^x-minio-meta-color: red'; fails curl -f http://minio:9000/app/secret
		cd /data/disk1; mc mb -p app added; until mc ls local/added; do sleep 0.1; done`)
}
