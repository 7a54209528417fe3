//go:build !e2e

package iam

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/fakeldap"
	"minikv/e2e/internal/inproc"
	"minikv/gateway"
	"minikv/gateway/identity"
)

// minioRestoreCalls maps a call of MinIO's admin API to the call and body that undo it.
var minioRestoreCalls = map[string][2]string{
	"delete-service-account":    {"add-service-account", `{"targetUser":"uma","accessKey":"key-of-uma","secretKey":"long-secret"}`},
	"idp/builtin/policy/attach": {"idp/builtin/policy/detach", `{"policies":["spare"],"user":"uma"}`},
	"idp/builtin/policy/detach": {"idp/builtin/policy/attach", `{"policies":["used"],"user":"uma"}`},
	"idp/ldap/policy/attach":    {"idp/ldap/policy/detach", `{"policies":["readwrite"],"user":"uma"}`},
	"idp/ldap/policy/detach":    {"idp/ldap/policy/attach", `{"policies":["used"],"user":"uma"}`},
	"remove-canned-policy":      {"add-canned-policy?name=spare", inproc.Allows("s3:*", "*")},
	"remove-user":               {"add-user?accessKey=tom", `{"secretKey":"long-secret"}`},
}

// TestMinIOAdminCallPermissions sends each call of MinIO's admin API as each kind of caller. It
// fails for a call without a row in minioRows, so add a row that specifies which callers may use
// the call.
func TestMinIOAdminCallPermissions(t *testing.T) {
	directory := fakeldap.Start(t, "uma")
	p := inproc.Start(t, func(o *gateway.Options) { o.LDAP = directory.Config() })
	p.Bucket()
	root := inproc.Root
	must := func(path, body string) {
		t.Helper()
		name, _, _ := strings.Cut(path, "?")
		require.Empty(t, minioAdmin(p, p.URL, root, minioRows[name].method, path, body, nil), path)
	}
	for _, made := range [][2]string{
		{"add-user?accessKey=uma", `{"secretKey":"long-secret"}`}, minioRestoreCalls["remove-user"],
		{"add-canned-policy?name=used", inproc.Allows("s3:*", "*")}, minioRestoreCalls["remove-canned-policy"],
		{"update-group-members", `{"group":"team","members":["uma"]}`},
		minioRestoreCalls["idp/builtin/policy/detach"], minioRestoreCalls["delete-service-account"], minioRestoreCalls["idp/ldap/policy/detach"],
	} {
		must(made[0], made[1])
	}
	admin, plain := p.CreateUser(root, "admin", inproc.Allows("admin:*", "*")), p.CreateUser(root, "plain", inproc.Allows("s3:*", "*"))
	made := 0
	for _, name := range identity.Names(identity.MinIO) {
		row, known := minioRows[name]
		if !assert.True(t, known, "%s has no row", name) {
			continue
		}
		unsigned, body := (&inproc.Sender{Store: p, T: t}).Do(p.URL, inproc.Caller{}, row.method, "/minio/admin/v3/"+name+row.path, row.body)
		assert.GreaterOrEqual(t, unsigned.StatusCode, 400, "%s without a signature: %s", name, body)
		forPlain := noAccess
		if name == "accountinfo" { // It describes only the caller.
			forPlain = ""
		}
		for _, c := range []struct {
			who  inproc.Caller
			want string
		}{{plain, forPlain}, {inproc.Caller{Name: "other", Key: inproc.OtherKey, Secret: inproc.OtherSecret}, row.others}, {admin, ""}, {root, ""}} {
			made++
			fresh := strings.NewReplacer("NEW", fmt.Sprint("new-", made))
			got := minioAdmin(p, p.URL, c.who, row.method, name+fresh.Replace(row.path), fresh.Replace(row.body), nil)
			assert.Equal(t, c.want, got, "%s as %s", name, c.who.Name)
			if again, gone := minioRestoreCalls[name]; gone && got == "" {
				must(again[0], again[1])
			}
		}
	}
}
