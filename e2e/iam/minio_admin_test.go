//go:build !e2e

package iam

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/internal/minio/minioadmin"
	"minikv/sigv4"
)

// minioAdmin calls MinIO's admin API as mc does: it signs the request without a region, and
// encrypts bodies that may contain secrets. It returns the error code, or "" on success. If into is
// not nil, it receives the decoded response.
func minioAdmin(p *inproc.Store, at string, who inproc.Caller, method, path, body string, into any) string {
	p.T.Helper()
	sent := []byte(body)
	var err error
	if method == "POST" || bytes.Contains(sent, []byte("ecretKey")) {
		sent, err = minioKey(p.T, who.Secret).Seal(sent)
		require.NoError(p.T, err)
	}
	req, err := http.NewRequestWithContext(p.T.Context(), method, at+"/minio/admin/v3/"+path, bytes.NewReader(sent))
	require.NoError(p.T, err)
	sum := sha256.Sum256(sent)
	_, err = sigv4.Signer{AccessKey: who.Key, SecretKey: who.Secret, Service: "s3"}.Sign(req, hex.EncodeToString(sum[:]), time.Now())
	require.NoError(p.T, err)
	a, err := inproc.Transport.RoundTrip(req)
	require.NoError(p.T, err)
	defer a.Body.Close()
	text, err := io.ReadAll(a.Body)
	require.NoError(p.T, err)
	if a.StatusCode >= 300 {
		var e struct{ Code, Message string }
		require.NoError(p.T, json.Unmarshal(text, &e), "%s", text)
		require.NotEmpty(p.T, e.Message)
		return e.Code
	}
	if len(text) > 0 && !json.Valid(text) {
		text, _, err = minioadmin.Open(p.T.Context(), who.Secret, minioKey(p.T, who.Secret), text)
		require.NoError(p.T, err)
	}
	if into != nil {
		require.NoError(p.T, json.Unmarshal(text, into), "%s", text)
	}
	return ""
}

// TestMinIOAdmin checks that the users, groups, policies and access keys of `mc admin` are the same
// as those of IAM, and that changes take effect immediately.
func TestMinIOAdmin(t *testing.T) {
	p := inproc.Start(t)
	root := inproc.Root
	p.Bucket()
	x := &inproc.Sender{Store: p, T: t}
	require.Equal(t, "200", x.Send(p.URL, root, "PUT", "/bucket/k", "v", "x-amz-meta-color", "blue"))
	do := func(want, method, path, body string) {
		t.Helper()
		require.Equal(t, want, minioAdmin(p, p.URL, root, method, path, body, nil), "%s %s", path, body)
	}
	alice := inproc.Caller{Name: "alice", Key: "alice", Secret: "alice-secret"}
	can := func(want string, who inproc.Caller) {
		t.Helper()
		got := x.Send(p.URL, who, "GET", "/bucket/k", "")
		require.Equal(t, want, got[:len(want)], got)
	}
	do("ValidationError", "PUT", "add-user?accessKey=alice", `{"secretKey":"short","status":"enabled"}`)
	do("ValidationError", "PUT", "add-user?accessKey=a,b", `{"secretKey":"alice-secret","status":"enabled"}`)
	do("EntityAlreadyExists", "PUT", "add-user?accessKey="+inproc.OtherKey, `{"secretKey":"alice-secret","status":"enabled"}`)
	do("", "PUT", "add-user?accessKey=alice", `{"secretKey":"alice-secret","status":"enabled"}`)
	can(inproc.Denied, alice)
	do("XMinioAdminNoSuchPolicy", "POST", "idp/builtin/policy/attach", `{"policies":["none"],"user":"alice"}`)
	do("", "POST", "idp/builtin/policy/attach", `{"policies":["readonly"],"user":"alice"}`)
	do("XMinioAdminPolicyChangeAlreadyApplied", "POST", "idp/builtin/policy/attach", `{"policies":["readonly"],"user":"alice"}`)
	can("200", alice)
	require.Equal(t, "200", x.Send(p.AnotherGateway(), alice, "GET", "/bucket/k", ""))
	var attached struct {
		Names []string `xml:"ListAttachedUserPoliciesResult>AttachedPolicies>member>PolicyName"`
	}
	require.Empty(t, p.IAM(root, &attached, "ListAttachedUserPolicies", "UserName", "alice"))
	require.Equal(t, []string{"AmazonS3ReadOnlyAccess"}, attached.Names)
	do("", "PUT", "set-user-status?accessKey=alice&status=disabled", "")
	can("403", alice)
	do("", "PUT", "add-user?accessKey=alice", `{"secretKey":"alice-secret2","status":"enabled"}`)
	can("403", alice)
	alice.Secret = "alice-secret2"
	can("200", alice)
	do("", "PUT", "add-user?accessKey=alice", `{"secretKey":"alice-secret2","status":"enabled"}`) // Startup scripts repeat this call on every run.
	can("200", alice)
	do("", "POST", "idp/builtin/policy/detach", `{"policies":["readonly"],"user":"alice"}`)
	can(inproc.Denied, alice)

	do("MalformedPolicy", "PUT", "add-canned-policy?name=get", `{"Version":`)
	do("", "PUT", "add-canned-policy?name=get", inproc.Allows("s3:GetObject", "arn:aws:s3:::*"))
	// A listing with metadata, as `mc find` requests it, includes the metadata only of objects that
	// the caller may read.
	do("", "PUT", "add-canned-policy?name=list", inproc.Allows("s3:ListBucket", "arn:aws:s3:::bucket"))
	do("", "POST", "idp/builtin/policy/attach", `{"policies":["list"],"user":"alice"}`)
	for who, sees := range map[inproc.Caller]bool{root: true, alice: false} {
		a, body := x.Do(p.URL, who, "GET", "/bucket?list-type=2&metadata=true", "")
		require.Equal(t, http.StatusOK, a.StatusCode)
		require.Equal(t, sees, bytes.Contains(body, []byte("<X-Amz-Meta-Color>blue</X-Amz-Meta-Color>")), "%s", body)
	}
	do("", "POST", "idp/builtin/policy/detach", `{"policies":["list"],"user":"alice"}`)
	do("XMinioAdminNoSuchUser", "PUT", "update-group-members", `{"group":"team","members":["alice","none"]}`)
	do("", "PUT", "update-group-members", `{"group":"team","members":["alice"]}`)
	do("", "PUT", "set-user-or-group-policy?policyName=get&userOrGroup=team&isGroup=true", "")
	can("200", alice)
	do("DeleteConflict", "DELETE", "remove-canned-policy?name=get", "")
	do("", "PUT", "set-group-status?group=team&status=disabled", "")
	can(inproc.Denied, alice)
	do("", "PUT", "set-group-status?group=team&status=enabled", "")
	can("200", alice)
	do("XMinioAdminGroupNotEmpty", "PUT", "update-group-members", `{"group":"team","isRemove":true}`)
	do("", "DELETE", "remove-user?accessKey=alice", "")
	do("", "PUT", "add-user?accessKey=alice", `{"secretKey":"alice-secret2","status":"enabled"}`)
	do("", "PUT", "update-group-members", `{"group":"team","members":["alice"]}`)
	can("200", alice)

	var made struct {
		Credentials struct{ AccessKey, SecretKey string }
	}
	service := `{"targetUser":"alice","accessKey":"","secretKey":"","policy":` + inproc.Allows("s3:PutObject", "*") + `}`
	require.Empty(t, minioAdmin(p, p.URL, root, "PUT", "add-service-account", service, &made))
	key := inproc.Caller{Name: "key", Key: made.Credentials.AccessKey, Secret: made.Credentials.SecretKey}
	can(inproc.Denied, key)
	do("", "POST", "update-service-account?accessKey="+key.Key, `{"newPolicy":`+inproc.Allows("s3:*", "*")+`}`)
	can("200", key)
	do("", "POST", "update-service-account?accessKey="+key.Key, `{"newStatus":"off"}`)
	can("403", key)
	var keys map[string]struct {
		ServiceAccounts []struct{ AccessKey, AccountStatus string }
	}
	require.Empty(t, minioAdmin(p, p.URL, root, "GET", "list-access-keys-bulk?all=true", "", &keys))
	require.Len(t, keys["alice"].ServiceAccounts, 1)
	require.Equal(t, "off", keys["alice"].ServiceAccounts[0].AccountStatus)
	do("", "DELETE", "delete-service-account?accessKey="+key.Key, "")
	do("XMinioInvalidIAMCredentials", "DELETE", "delete-service-account?accessKey=alice", "")

	var users map[string]struct {
		PolicyName, Status string
		MemberOf           []string
	}
	require.Empty(t, minioAdmin(p, p.URL, root, "GET", "list-users", "", &users))
	require.Equal(t, []string{"team"}, users["alice"].MemberOf)
	var entities struct {
		PolicyMappings []struct {
			Policy string
			Groups []string
		}
	}
	require.Empty(t, minioAdmin(p, p.URL, root, "GET", "idp/builtin/policy-entities?policy=get", "", &entities))
	require.Len(t, entities.PolicyMappings, 1)
	require.Equal(t, []string{"team"}, entities.PolicyMappings[0].Groups)
	do("", "DELETE", "remove-user?accessKey=alice", "")
	do("XMinioAdminNoSuchUser", "DELETE", "remove-user?accessKey=alice", "")
	can("403", alice)
	do("", "PUT", "update-group-members", `{"group":"team","isRemove":true}`)
	do("", "PUT", "set-bucket-quota?bucket=bucket", `{"quota":2,"quotatype":"hard"}`)
	var quota struct{ Quota int }
	require.Empty(t, minioAdmin(p, p.URL, root, "GET", "get-bucket-quota?bucket=bucket", "", &quota))
	require.Equal(t, 2, quota.Quota)
	require.Equal(t, "403 QuotaExceeded", x.Send(p.URL, root, "PUT", "/bucket/new", "text"))
	do("NoSuchBucket", "GET", "get-bucket-quota?bucket=buck", "")
	var usage struct {
		ObjectsCount     int
		BucketsUsageInfo map[string]struct{ Size, VersionsCount int }
	}
	require.Empty(t, minioAdmin(p, p.URL, root, "GET", "datausageinfo?capacity=true", "", &usage))
	require.NotZero(t, usage.ObjectsCount)
	require.Equal(t, usage.ObjectsCount, usage.BucketsUsageInfo["bucket"].VersionsCount)
	require.NotZero(t, usage.BucketsUsageInfo["bucket"].Size)
	do("NotImplemented", "GET", "top/locks", "")
	do("MethodNotAllowed", "GET", "remove-user?accessKey=alice", "")
}

// TestMinIOAdminRights checks that both MinIO's admin actions and IAM actions control access to
// MinIO's admin API, and that no user can read or change the access keys of root.
func TestMinIOAdminRights(t *testing.T) {
	p := inproc.Start(t)
	root := inproc.Root
	add := func(who inproc.Caller, name string) string {
		return minioAdmin(p, p.URL, who, "PUT", "add-user?accessKey="+name, `{"secretKey":"long-secret"}`, nil)
	}
	var made struct {
		Credentials struct{ AccessKey, SecretKey string }
	}
	require.Empty(t, minioAdmin(p, p.URL, root, "PUT", "add-service-account", `{"secretKey":"root-secret2"}`, &made))
	second := made.Credentials.AccessKey
	for name, c := range map[string]struct{ policy, want string }{
		"minio":   {`{"Effect":"Allow","Action":["admin:*"]}`, ""},
		"iam":     {`{"Effect":"Allow","Action":["iam:*"],"Resource":"*"}`, ""},
		"creates": {`{"Effect":"Allow","Action":["iam:CreateUser"],"Resource":"*"}`, "AccessDenied"},
		"buckets": {`{"Effect":"Allow","Action":["*"],"Resource":"arn:aws:s3:::*"}`, "AccessDenied"},
		"power":   {`{"Effect":"Allow","NotAction":["iam:*"],"Resource":"*"}`, "AccessDenied"},
		"denied":  {`{"Effect":"Allow","Action":["admin:*"]},{"Effect":"Deny","Action":"iam:*","Resource":"*"}`, "AccessDenied"},
		"other":   {`{"Effect":"Allow","Action":["admin:ListUsers"]}`, "AccessDenied"},
	} {
		who := p.CreateUser(root, name, `{"Version":"2012-10-17","Statement":[`+c.policy+`]}`)
		require.Equal(t, c.want, add(who, "by-"+name), name)
		if c.want != "" {
			continue
		}
		for _, try := range []struct{ method, path, body string }{
			{"POST", "update-service-account?accessKey=" + second, `{"newSecretKey":"mine-by-now"}`},
			{"DELETE", "delete-service-account?accessKey=" + second, ""},
			{"GET", "info-service-account?accessKey=" + second, ""},
			{"PUT", "add-service-account", `{"targetUser":"` + inproc.RootKey + `","secretKey":"mine-by-now"}`},
			{"PUT", "add-user?accessKey=" + second, `{"secretKey":"mine-by-now"}`},
			{"PUT", "add-user?accessKey=" + inproc.RootKey, `{"secretKey":"mine-by-now"}`},
		} {
			require.NotEmpty(t, minioAdmin(p, p.URL, who, try.method, try.path, try.body, nil), "%s %s", name, try.path)
		}
	}
	other := inproc.Caller{Name: "other", Key: inproc.OtherKey, Secret: inproc.OtherSecret}
	require.Empty(t, add(other, "others"))
	require.Equal(t, "EntityAlreadyExists", add(root, "others"), "access keys are unique among accounts")
	require.Equal(t, "XMinioAdminNoSuchUser", minioAdmin(p, p.URL, root, "GET", "user-info?accessKey=others", "", nil))
	require.Equal(t, "AccessDenied", minioAdmin(p, p.URL, other, "GET", "info", "", nil))
	require.Empty(t, minioAdmin(p, p.URL, root, "GET", "info", "", nil))
	require.Equal(t, "SignatureDoesNotMatch", add(inproc.Caller{Name: "", Key: inproc.RootKey, Secret: "wrong"}, "x"))
}

func TestMinIOGroupsKeepLetterCase(t *testing.T) {
	p := inproc.Start(t)
	do := func(method, path, body string, into any) {
		require.Empty(t, minioAdmin(p, p.URL, inproc.Root, method, path, body, into))
	}
	do("PUT", "add-user?accessKey=Ann", `{"secretKey":"ann-secret","status":"enabled"}`, nil)
	do("PUT", "update-group-members", `{"group":"Devs","members":["Ann"]}`, nil)
	var groups []string
	do("GET", "groups", "", &groups)
	require.Equal(t, []string{"Devs"}, groups)
	var group struct{ Members []string }
	do("GET", "group?group=Devs", "", &group)
	require.Equal(t, []string{"Ann"}, group.Members)
}
