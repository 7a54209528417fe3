//go:build e2e && long

package miniofolder

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/minio/minioadmin"
)

func secretOf(key string) string { return key + "-secret-1" }

// as returns a client with another access key, or an anonymous one.
func (c client) as(key string) client {
	c.key, c.secret = key, secretOf(key)
	return c
}

func policy(effect, action, resource string) json.RawMessage {
	return fmt.Appendf(nil, `{"Version":"2012-10-17","Statement":[{"Effect":%q,"Action":[%q],"Resource":["arn:aws:s3:::%s"]}]}`, effect, action, resource)
}

var (
	userPolicies = map[string]string{
		"ann": "readwrite,no-secret,no-policy", "bob": "readonly", "carl": "readwrite", "dora": "", "emil": "", "fred": "writeonly", "disabled": "readwrite",
	}
	keyOwners = map[string]string{
		"anns-key": "ann", "restricted": "carl", "switched-off": "carl", "roots-key": harness.RootUser, "roots-restricted": harness.RootUser,
	}
)

func fillIdentities(c client) {
	all := &minioadmin.Identities{
		Policies: map[string]json.RawMessage{
			"no-secret": policy("Deny", "s3:*", "photos/secret"), "no-policy": policy("Deny", "s3:PutBucketPolicy", "photos"),
			"photos": policy("Allow", "s3:*", "photos/*"),
		},
		Groups: map[string]minioadmin.Group{
			"team": {Version: 1, Status: "enabled", Members: []string{"dora"}}, "former": {Version: 1, Status: "enabled", Members: []string{"emil"}},
		},
		GroupPolicies: map[string]minioadmin.Mapping{"team": {Version: 1, Policy: "photos"}, "former": {Version: 1, Policy: "photos"}},
		Users:         map[string]minioadmin.User{}, UserPolicies: map[string]minioadmin.Mapping{}, Keys: map[string]minioadmin.ServiceAccount{},
	}
	for user, policies := range userPolicies {
		all.Users[user] = minioadmin.User{SecretKey: secretOf(user), Status: "enabled"}
		if policies != "" {
			all.UserPolicies[user] = minioadmin.Mapping{Version: 1, Policy: policies}
		}
	}
	for key, owner := range keyOwners {
		account := minioadmin.ServiceAccount{Parent: owner, AccessKey: key, SecretKey: secretOf(key), Status: "on", Claims: map[string]any{}}
		if strings.HasSuffix(key, "restricted") {
			account.SessionPolicy = policy("Allow", "s3:GetObject", "photos/a")
			all.Keys[key] = account
		}
	}
	archive, err := all.Archive()
	require.NoError(c.t, err)
	c.admin("PUT", "import-iam", nil, archive, nil)
	for key, owner := range keyOwners {
		if _, imported := all.Keys[key]; !imported {
			c.mc("admin", "user", "svcacct", "add", "m", owner, "--access-key", key, "--secret-key", secretOf(key))
		}
	}
	c.admin("PUT", "set-user-status", url.Values{"accessKey": {"disabled"}, "status": {"disabled"}}, nil, nil)
	c.admin("PUT", "set-group-status", url.Values{"group": {"former"}, "status": {"disabled"}}, nil, nil)
	c.mc("admin", "user", "svcacct", "disable", "m", "switched-off")
	c.put("photos", "")
	for _, key := range []string{"a", "secret", "public"} {
		c.put("photos/"+key, key)
	}
	c.put("photos?policy", strings.Replace(string(policy("Allow", "s3:GetObject", "photos/public")), `"Effect"`, `"Principal":"*","Effect"`, 1))
	for bucket, statements := range closedBuckets {
		c.put(bucket, "")
		c.put(bucket+"/emil", "secret")
		statements = strings.ReplaceAll(statements, `"Resource":"`, `"Action":"s3:GetObject","Resource":"arn:aws:s3:::`+bucket+"/")
		c.put(bucket+"?policy", `{"Version":"2012-10-17","Statement":[`+statements+"]}")
	}
}

// closedBuckets have policies that open the key emil to nobody, because MinIO applies them only to
// anonymous requests.
var closedBuckets = map[string]string{
	"excepted": `{"Effect":"Allow","Principal":"*","Resource":"*"},{"Effect":"Deny","Principal":"*","Resource":"e*"}`,
	"by-name":  `{"Effect":"Allow","Principal":"*","Resource":"*","Condition":{"StringEquals":{"aws:username":"emil"}}}`,
	"by-type":  `{"Effect":"Allow","Principal":"*","Resource":"*","Condition":{"StringEquals":{"aws:principaltype":"User"}}}`,
	"variable": `{"Effect":"Allow","Principal":"*","Resource":"${aws:username}"}`,
}

// rights returns the status that each access key gets for some requests.
func (c client) rights() map[string]int {
	all := map[string]int{"anonymous": c.as("").send("GET", "photos/public", nil).status}
	for _, key := range slices.Concat(slices.Collect(maps.Keys(userPolicies)), slices.Collect(maps.Keys(keyOwners)), []string{""}) {
		for _, request := range []string{"GET photos/a", "GET photos/secret", "GET photos", "PUT photos/probe", "DELETE photos/probe"} {
			method, target, _ := strings.Cut(request, " ")
			all[key+" "+request] = c.as(key).send(method, target, nil).status
		}
		for bucket := range closedBuckets {
			all[key+" GET "+bucket] = c.as(key).send("GET", bucket+"/emil", nil).status
		}
	}
	ann := c.as("ann")
	ann.send("DELETE", "photos?publicAccessBlock", nil)
	ann.send("PUT", "photos?acl", nil, "X-Amz-Acl: public-read")
	all["upload with an ACL"] = ann.send("PUT", "photos/probe", nil, "X-Amz-Acl: public-read").status
	for _, target := range []string{"photos", "photos/probe"} {
		all["after the ACLs: "+target] = c.as("").send("GET", target, nil).status
	}
	c.send("DELETE", "photos/probe", nil)
	return all
}

func TestIdentitiesNeverGainRights(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		for name, key := range map[string]string{"plain": "", "encrypted": kmsKey} {
			t.Run(name, func(t *testing.T) {
				f := newFolder(t, release, oneDrive)
				f.kmsKey = key
				testIdentities(t, f)
			})
		}
	})
}

func testIdentities(t *testing.T, f folder) {
	minio, stop := f.startMinIO(t)
	fillIdentities(minio)
	want := minio.rights()
	stop()
	for _, key := range []string{"ann", "anns-key", "emil", "disabled", "restricted", "switched-off"} {
		require.Equal(t, http.StatusForbidden, want[key+" GET photos/secret"], key)
	}

	n := startMinikv(t)
	requireCode(t, 0, f.importInto(t, n, "--users"))
	assertSame(t, want, rootClient(t, n).rights())
	assertSame(t, want, rootClient(t, f.clone(t).startImage(t)).rights())

	for _, dir := range []string{"policies/no-secret", "service-accounts/restricted"} {
		damaged := f.damaged(t, 1, func(drive string) { corrupt(t, drive+"/.minio.sys/config/iam/"+dir, "xl.meta") })
		n := startMinikv(t)
		require.Contains(t, requireCode(t, codeLosses, damaged.importInto(t, n, "--users")), filepath.Base(dir))
		for request, status := range rootClient(t, n).rights() {
			require.Contains(t, []int{want[request], http.StatusForbidden}, status, request)
		}
		if strings.HasPrefix(dir, "policies") {
			require.Contains(t, damaged.imageFails(t), dir)
		} else {
			require.Equal(t, http.StatusForbidden, rootClient(t, damaged.startImage(t)).rights()["restricted GET photos/a"])
		}
	}
}
