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

// minioRow is a request for MinIO's admin API. It must succeed for the account's root and for a
// user with admin:*. The field others is the error code for the root of another account, who cannot
// see this account's resources. An empty code means success.
type minioRow struct{ method, path, body, others string }

const (
	noMinIOUser   = "XMinioAdminNoSuchUser"
	noMinIOGroup  = "XMinioAdminNoSuchGroup"
	noMinIOPolicy = "XMinioAdminNoSuchPolicy"
	noMinIOKey    = "XMinioInvalidIAMCredentials"
)

var minioRows = map[string]minioRow{
	"add-canned-policy":           {"PUT", "?name=NEW", inproc.Allows("s3:*", "*"), ""},
	"add-service-account":         {"PUT", "", `{"targetUser":"uma","accessKey":"NEW","secretKey":"long-secret"}`, noMinIOUser},
	"add-user":                    {"PUT", "?accessKey=NEW", `{"secretKey":"long-secret"}`, ""},
	"datausageinfo":               {"GET", "", "", ""},
	"delete-service-account":      {"DELETE", "?accessKey=key-of-uma", "", noMinIOKey},
	"get-bucket-quota":            {"GET", "?bucket=bucket", "", "NoSuchBucket"},
	"group":                       {"GET", "?group=team", "", noMinIOGroup},
	"groups":                      {"GET", "", "", ""},
	"idp/builtin/policy-entities": {"GET", "", "", ""},
	"idp/builtin/policy/attach":   {"POST", "", `{"policies":["spare"],"user":"uma"}`, noMinIOUser},
	"idp/builtin/policy/detach":   {"POST", "", `{"policies":["used"],"user":"uma"}`, noMinIOUser},
	"info":                        {"GET", "", "", noAccess},
	"info-access-key":             {"GET", "?accessKey=key-of-uma", "", noMinIOKey},
	"info-canned-policy":          {"GET", "?name=used", "", noMinIOPolicy},
	"info-service-account":        {"GET", "?accessKey=key-of-uma", "", noMinIOKey},
	"list-access-keys-bulk":       {"GET", "?all=true", "", ""},
	"list-canned-policies":        {"GET", "", "", ""},
	"list-service-accounts":       {"GET", "?user=uma", "", noMinIOUser},
	"list-users":                  {"GET", "", "", ""},
	"remove-canned-policy":        {"DELETE", "?name=spare", "", noMinIOPolicy},
	"remove-user":                 {"DELETE", "?accessKey=tom", "", noMinIOUser},
	"set-bucket-quota":            {"PUT", "?bucket=bucket", `{"quota":1000000000,"quotatype":"hard"}`, noAccess},
	"set-group-status":            {"PUT", "?group=team&status=enabled", "", noMinIOGroup},
	"set-user-or-group-policy":    {"PUT", "?policyName=used&userOrGroup=uma&isGroup=false", "", noMinIOUser},
	"set-user-status":             {"PUT", "?accessKey=uma&status=enabled", "", noMinIOUser},
	"update-group-members":        {"PUT", "", `{"group":"team","members":["uma"]}`, noMinIOUser},
	"update-service-account":      {"POST", "?accessKey=key-of-uma", `{"newStatus":"on"}`, noMinIOKey},
	"user-info":                   {"GET", "?accessKey=uma", "", noMinIOUser},

	"idp/ldap/policy/attach":         {"POST", "", `{"policies":["readwrite"],"user":"uma"}`, noMinIOUser},
	"idp/ldap/policy/detach":         {"POST", "", `{"policies":["used"],"user":"uma"}`, noMinIOUser},
	"idp/ldap/policy-entities":       {"GET", "", "", ""},
	"idp/ldap/add-service-account":   {"PUT", "", `{"targetUser":"uma","accessKey":"NEW","secretKey":"long-secret"}`, noMinIOUser},
	"idp/ldap/list-access-keys-bulk": {"GET", "?all=true", "", ""},
}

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
		for _, c := range []struct {
			who  inproc.Caller
			want string
		}{{plain, noAccess}, {inproc.Caller{Name: "other", Key: inproc.OtherKey, Secret: inproc.OtherSecret}, row.others}, {admin, ""}, {root, ""}} {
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
