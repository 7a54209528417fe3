//go:build !e2e

package iam

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/xml"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"minikv/e2e/internal/inproc"
	"minikv/gateway"
)

// TestTrustedProxy checks that policy conditions see the address and protocol of the client behind
// a trusted proxy, and not those of the proxy.
func TestTrustedProxy(t *testing.T) {
	p := inproc.Start(t, func(c *gateway.Options) { c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")} })
	x := &inproc.Sender{Store: p, T: t}
	x.Reset()
	policy := `{"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::bkt/*",
		"Condition":{"IpAddress":{"aws:SourceIp":"192.0.2.0/24"},"Bool":{"aws:SecureTransport":true}}}}`
	require.Equal(t, "204", x.Send(x.URL, inproc.Callers[0], "PUT", "/bkt?policy", policy))
	get := func(header ...string) string { return x.Send(x.URL, inproc.Callers[2], "GET", "/bkt/k", "", header...) }
	require.Equal(t, "200", get("X-Forwarded-For", "198.51.100.1, 192.0.2.7", "X-Forwarded-Proto", "https"))
	require.Equal(t, inproc.Denied, get("X-Forwarded-For", "192.0.2.7, 198.51.100.1", "X-Forwarded-Proto", "https"))
	require.Equal(t, inproc.Denied, get("X-Forwarded-For", "192.0.2.7"))
}

// TestBucketPolicy sets a series of bucket policies, and checks that each takes effect with the
// next request.
func TestBucketPolicy(t *testing.T) {
	core, logs := observer.New(zap.InfoLevel)
	p := inproc.Start(t, func(c *gateway.Options) { c.Log = zap.New(core) })
	x := &inproc.Sender{Store: p, T: t}
	owner, other, anonymous, root := inproc.Callers[0], inproc.Callers[1], inproc.Callers[2], inproc.Callers[3]
	x.Reset()
	for _, key := range []string{"secret", "dir/a", "dir/b"} {
		require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt/"+key, key))
	}
	account := p.Directory.ByKey(other.Key).AccountID
	statement := func(effect, who, action, resource, condition string) string {
		if who != "*" {
			who = `{"AWS":"` + who + `"}`
		} else {
			who = `"*"`
		}
		if condition != "" {
			condition = `,"Condition":{` + condition + `}`
		}
		return fmt.Sprintf(`{"Effect":"%s","Principal":%s,"Action":["%s"],"Resource":["arn:aws:s3:::%s"]%s}`, effect, who, action, resource, condition)
	}
	set := func(statements string) {
		t.Helper()
		text := `{"Version":"2012-10-17","Statement":[` + statements + `]}`
		require.Equal(t, "204", x.Send(x.URL, owner, "PUT", "/bkt?policy", text))
		a, body := x.Do(x.URL, owner, "GET", "/bkt?policy", "")
		require.Equal(t, text, string(body))
		require.Equal(t, "application/json", a.Header.Get("Content-Type"))
	}
	type request struct {
		who                inproc.Caller
		method, path, want string
		header             []string
	}
	try := func(requests ...request) {
		t.Helper()
		for _, r := range requests {
			body := ""
			if r.method == "PUT" && !slices.Contains(r.header, "x-amz-copy-source") {
				body = "new"
			}
			require.Equal(t, r.want, x.Send(x.URL, r.who, r.method, r.path, body, r.header...), "%s %s %s", r.who.Name, r.method, r.path)
		}
	}
	h := func(s ...string) []string { return s }

	set(statement("Allow", "*", "s3:GetObject", "bkt/*", ""))
	try(
		request{anonymous, "GET", "/bkt/k", "200", nil},
		request{anonymous, "HEAD", "/bkt/dir/a", "200", nil},
		request{other, "GET", "/bkt/k", "200", nil},
		request{anonymous, "GET", "/bkt/k?response-content-type=a", "400 InvalidRequest", nil},
		// A caller who may not list the bucket gets 403 for a missing key, and so cannot learn which keys
		// exist.
		request{anonymous, "GET", "/bkt/none", inproc.Denied, nil},
		request{anonymous, "GET", "/bkt", inproc.Denied, nil},
		request{anonymous, "PUT", "/bkt/k", inproc.Denied, nil},
		request{anonymous, "DELETE", "/bkt/k", inproc.Denied, nil},
		request{other, "GET", "/bkt/k?tagging", inproc.Denied, nil},
		request{other, "GET", "/bkt?policy", inproc.Denied, nil},
		request{anonymous, "GET", "/empty/k", inproc.Denied, nil}, // The policy does not apply to another bucket.
	)
	_, status := x.Do(x.URL, owner, "GET", "/bkt?policyStatus", "")
	require.Contains(t, string(status), "<IsPublic>true</IsPublic>")

	set(statement("Allow", "*", "s3:GetObject", "bkt/*", "") + "," + statement("Allow", "*", "s3:ListBucket", "bkt", `"StringLike":{"s3:prefix":["dir/*","none"]}`))
	try(
		request{anonymous, "GET", "/bkt/none", "404 NoSuchKey", nil},
		request{anonymous, "GET", "/bkt/other", inproc.Denied, nil},
		request{anonymous, "GET", "/bkt?list-type=2&prefix=dir/", "200", nil},
		request{anonymous, "GET", "/bkt?list-type=2", inproc.Denied, nil},
		request{anonymous, "GET", "/bkt?versions&prefix=dir/", inproc.Denied, nil},
	)

	set(statement("Allow", account, "s3:PutObject", "bkt/*", "") + "," + statement("Allow", account, "s3:DeleteObject", "bkt/dir/*", ""))
	_, status = x.Do(x.URL, owner, "GET", "/bkt?policyStatus", "")
	require.Contains(t, string(status), "<IsPublic>false</IsPublic>")
	try(
		request{other, "PUT", "/bkt/hers", "200", nil},
		request{owner, "GET", "/bkt/hers", inproc.Denied, nil}, // the writer owns the object
		request{other, "GET", "/bkt/hers", "200", nil},
		request{other, "PUT", "/bkt/hers", inproc.Denied, h("x-amz-tagging", "a=b")},
		request{other, "PUT", "/bkt/secret", inproc.Denied, h("If-Match", "x")},
		request{other, "PUT", "/bkt/copy", inproc.Denied, h("x-amz-copy-source", "/bkt/secret")},
		// A rename would let the caller read the source, so it needs s3:GetObject.
		request{other, "PUT", "/bkt/hers?renameObject", inproc.Denied, h("x-amz-rename-source", "dir/b")},
		request{root, "PUT", "/bkt/hers", inproc.Denied, nil},
		request{anonymous, "PUT", "/bkt/hers", inproc.Denied, nil},
	)
	keys := "<Delete><Object><Key>dir/a</Key></Object><Object><Key>k</Key></Object></Delete>"
	sum := md5.Sum([]byte(keys))
	_, body := x.Do(x.URL, other, "POST", "/bkt?delete", keys, "Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	require.Contains(t, string(body), "<Deleted><Key>dir/a</Key></Deleted><Error><Key>k</Key><Code>AccessDenied</Code>")

	set(statement("Allow", account, `s3:PutObject","s3:GetObject`, "bkt/*", "") + "," + statement("Allow", account, "s3:DeleteObject", "bkt/dir/*", ""))
	try(
		request{other, "PUT", "/bkt/moved?renameObject", inproc.Denied, h("x-amz-rename-source", "secret")},
		request{other, "PUT", "/bkt/moved?renameObject", "200", h("x-amz-rename-source", "dir/b")},
		request{other, "PUT", "/bkt/dir/b?renameObject", inproc.Denied, h("x-amz-rename-source", "moved")},
	)

	set(strings.Replace(statement("Deny", "*", "s3:*", "bkt/secret", ""), "{", `{"Sid":"hide",`, 1) + "," + statement("Deny", "*", "s3:*", "bkt", ""))
	try(
		request{owner, "GET", "/bkt/secret", inproc.Denied, nil},
		request{owner, "GET", "/bkt/k", "200", nil},
		request{owner, "GET", "/bkt", inproc.Denied, nil},
		request{owner, "PUT", "/bkt/copy", inproc.Denied, h("x-amz-copy-source", "/bkt/secret")},
		request{owner, "GET", "/bkt?policy", "200", nil}, // The account's root cannot lock itself out of the policy.
	)
	require.Eventually(t, func() bool { return logs.FilterField(zap.String("denied_by", "hide")).Len() > 0 }, time.Minute, 10*time.Millisecond)

	set(statement("Allow", "*", "s3:GetObject", "bkt/*", `"IpAddress":{"aws:SourceIp":"127.0.0.0/8"},"StringLike":{"aws:Referer":"https://example.org/*"},"Bool":{"aws:SecureTransport":"false"}`))
	try(
		request{anonymous, "GET", "/bkt/k", "200", h("Referer", "https://example.org/page")},
		request{anonymous, "GET", "/bkt/k", inproc.Denied, nil},
	)
	set(statement("Allow", "*", "s3:*", "bkt/*", `"IpAddress":{"aws:SourceIp":"192.0.2.0/24"}`))
	try(request{anonymous, "GET", "/bkt/k", inproc.Denied, h("X-Forwarded-For", "192.0.2.1")})
	set(statement("Allow", "*", "s3:PutObject", "bkt/*", ""))
	try(request{anonymous, "PUT", "/bkt/anyone", "200", nil}, request{owner, "GET", "/bkt/anyone", "200", nil})
	field := func(name, value string) string {
		return "--x\r\nContent-Disposition: form-data; name=\"" + name + "\"\r\n\r\n" + value + "\r\n"
	}
	form := field("key", "form") + field("file", "data") + "--x--\r\n"
	require.Equal(t, "204", x.Send(x.URL, anonymous, "POST", "/bkt", form, "Content-Type", "multipart/form-data; boundary=x"))
	try(request{owner, "GET", "/bkt/form", "200", nil})
	set(statement("Allow", "*", "s3:PutObject", "bkt/*", `"StringEquals":{"s3:x-amz-acl":"bucket-owner-full-control"}`))
	require.Equal(t, inproc.Denied, x.Send(x.URL, anonymous, "POST", "/bkt", form, "Content-Type", "multipart/form-data; boundary=x"))
	form = field("acl", "bucket-owner-full-control") + form
	require.Equal(t, "204", x.Send(x.URL, anonymous, "POST", "/bkt", form, "Content-Type", "multipart/form-data; boundary=x"))

	public := statement("Allow", "*", "s3:GetObject", "bkt/*", "")
	block := func(name string) {
		t.Helper()
		body := "<PublicAccessBlockConfiguration><" + name + ">true</" + name + "></PublicAccessBlockConfiguration>"
		require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt?publicAccessBlock", body))
	}
	set(public)
	block("RestrictPublicBuckets")
	try(request{anonymous, "GET", "/bkt/k", inproc.Denied, nil}, request{other, "GET", "/bkt/k", inproc.Denied, nil}, request{owner, "GET", "/bkt/k", "200", nil})
	block("BlockPublicPolicy")
	try(request{anonymous, "GET", "/bkt/k", "200", nil}) // BlockPublicPolicy does not affect the existing policy.
	require.Equal(t, inproc.Denied, x.Send(x.URL, owner, "PUT", "/bkt?policy", `{"Statement":`+public+`}`))
	set(statement("Allow", account, "s3:GetObject", "bkt/*", ""))
	require.Equal(t, "204", x.Send(x.URL, owner, "DELETE", "/bkt?publicAccessBlock", ""))

	for text, want := range map[string]string{
		`{"Version":"2012-10-17"`: "400 MalformedPolicy",
		`{"Version":"2012-10-17","Statement":[` + statement("Allow", "*", "s3:GetObject", "other/*", "") + `]}`:                                                    "400 MalformedPolicy",
		`{"Version":"2012-10-17","Statement":[` + statement("Allow", "*", "s3:GetObject", "bkt/*", `"StringEquals":{"s3:BucketTag/a":"b"}`) + `]}`:                 "501 NotImplemented",
		`{"Version":"2012-10-17","Statement":[` + statement("Deny", "*", "s3:GetObject", "bkt/*", `"StringEquals":{"aws:username":"${aws:ResourceTag/a}"}`) + `]}`: "501 NotImplemented",
		`{"Version":"2012-10-17","Statement":[` + statement("Deny", "*", "s3:GetObject", "bkt/${s3:BucketTag/a}", "") + `]}`:                                       "501 NotImplemented",
	} {
		require.Equal(t, want, x.Send(x.URL, owner, "PUT", "/bkt?policy", text))
	}
	require.Equal(t, "204", x.Send(x.URL, owner, "DELETE", "/bkt?policy", ""))
	try(request{anonymous, "PUT", "/bkt/anyone", inproc.Denied, nil}, request{owner, "GET", "/bkt?policy", "404 NoSuchBucketPolicy", nil})
}

// TestPolicyConditionsApplyAtUploadCreation checks that conditions on an object's headers are
// evaluated when a multipart upload is created, because clients do not repeat the headers with each
// part.
func TestPolicyConditionsApplyAtUploadCreation(t *testing.T) {
	p := inproc.Start(t)
	x := &inproc.Sender{Store: p, T: t}
	x.Reset()
	owner, other := inproc.Callers[0], inproc.Callers[1]
	const wants = `"Principal":"*","Action":"s3:PutObject","Resource":"arn:aws:s3:::bkt/*","Condition":`
	for _, statements := range []string{
		`{"Effect":"Allow",` + wants + `{"StringEquals":{"s3:x-amz-acl":"bucket-owner-full-control"}}}`,
		`{"Effect":"Allow",` + wants + `{}},{"Effect":"Deny",` + wants + `{"StringNotEquals":{"s3:x-amz-acl":"bucket-owner-full-control"}}}`,
	} {
		require.Equal(t, "204", x.Send(p.URL, owner, "PUT", "/bkt?policy", `{"Statement":[`+statements+`]}`))
		require.Equal(t, inproc.Denied, x.Send(p.URL, other, "PUT", "/bkt/new", "text"))
		require.Equal(t, inproc.Denied, x.Send(p.URL, other, "POST", "/bkt/new?uploads", ""))
		_, body := x.Do(p.URL, other, "POST", "/bkt/new?uploads", "", "x-amz-acl", "bucket-owner-full-control")
		var up struct{ UploadId string }
		require.NoError(t, xml.Unmarshal(body, &up), "%s", body)
		part, _ := x.Do(p.URL, other, "PUT", "/bkt/new?partNumber=1&uploadId="+up.UploadId, "text")
		require.Equal(t, 200, part.StatusCode)
		require.Equal(t, "200", x.Send(p.URL, other, "POST", "/bkt/new?uploadId="+up.UploadId,
			"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"+part.Header.Get("ETag")+"</ETag></Part></CompleteMultipartUpload>"))
	}
}
