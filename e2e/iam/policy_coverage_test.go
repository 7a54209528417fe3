//go:build !e2e

package iam

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway/s3"
)

// TestPolicyHasNoGaps denies the bucket's owner an action, and checks that no other S3 or REST
// request achieves the same effect.
func TestPolicyHasNoGaps(t *testing.T) {
	p := inproc.Start(t)
	x := &inproc.Sender{Store: p, T: t}
	x.Reset()
	x.ServeREST()
	owner := inproc.Callers[0]
	const (
		secret   = "Action:s3:GetObject Resource:bkt/k"
		readTags = "Action:s3:GetObjectTagging Resource:bkt/k"
		versions = "Action:s3:*Version Resource:bkt/*"
		copies   = `Action:s3:PutObject Resource:bkt/* Condition:{"StringLike":{"s3:x-amz-copy-source":"bkt/k*"}}`
		once     = `Action:s3:PutObject Resource:bkt/* Condition:{"Null":{"s3:if-none-match":"true"},"Bool":{"s3:ObjectCreationOperation":"true"}}`
		names    = `Action:s3:ListBucket Resource:bkt Condition:{"StringLike":{"s3:prefix":"k*"}}`
		many     = `Action:s3:ListBucket Resource:bkt Condition:{"NumericGreaterThan":{"s3:max-keys":"10"}}`
		forms    = `Action:s3:PutObject Resource:bkt/* Condition:{"StringEquals":{"s3:authType":"POST"}}`
	)
	for _, c := range []struct{ deny, request, want, header, body string }{
		{secret, "GET /bkt/k", inproc.Denied, "", ""},
		{secret, "GET /bkt/k?attributes", inproc.Denied, "x-amz-object-attributes: ETag", ""},
		{secret, "DELETE /bkt/k", inproc.Denied, "x-amz-if-match-size: 1", ""},
		{secret, "DELETE /bkt/k", inproc.Denied, "If-Match: x", ""},
		{secret, "PUT /bkt/copy", inproc.Denied, "x-amz-copy-source: bkt/k", ""},
		{secret, "PUT /bkt/moved?renameObject", inproc.Denied, "x-amz-rename-source: k", ""},
		{secret, "GET REST/k", inproc.Denied, "", ""},
		{secret, "POST REST/batch", inproc.Denied, "", `[{"op":"get","key":"k"}]`},
		{secret, "POST REST/batch", inproc.Denied, "", `[{"op":"move","from":"k","key":"moved"}]`},
		{readTags, "GET /bkt/k?tagging", inproc.Denied, "", ""},
		{readTags, "PUT /bkt/copy", inproc.Denied, "x-amz-copy-source: bkt/k", ""},
		{readTags, "PUT /bkt/copy", "200", "x-amz-copy-source: bkt/k, x-amz-tagging-directive: REPLACE", ""},
		{readTags, "PUT /bkt/copy2", "200", "x-amz-copy-source: bkt/copy", ""},
		{readTags, "PUT /bkt/moved?renameObject", inproc.Denied, "x-amz-rename-source: k", ""},
		{readTags, "POST REST/batch", inproc.Denied, "", `[{"op":"move","from":"k","key":"moved"}]`},
		{readTags, "POST REST/batch", "200", "", `[{"op":"move","from":"copy2","key":"moved"}]`},
		{versions, "GET /bkt/k", "200", "", ""},
		{versions, "GET /bkt/k?versionId=null", inproc.Denied, "", ""},
		{versions, "DELETE /bkt/k?versionId=null", inproc.Denied, "", ""},
		{versions, "PUT /bkt/copy", inproc.Denied, "x-amz-copy-source: bkt/k?versionId=null", ""},
		{copies, "PUT /bkt/copy", inproc.Denied, "x-amz-copy-source: /bkt/k", ""},
		{copies, "PUT /bkt/copy", inproc.Denied, "x-amz-copy-source: bkt/%6B", ""},
		{once, "PUT /bkt/k", inproc.Denied, "", "new"},
		{once, "PUT /bkt/k", "412 PreconditionFailed", "If-None-Match: *", "new"},
		{once, "PUT /bkt/k?renameObject", inproc.Denied, "x-amz-rename-source: copy", ""},
		{once, "PUT REST/k", inproc.Denied, "", "new"},
		{once, "PUT REST/k", "412 PreconditionFailed", "If-None-Match: *", "new"},
		{once, "POST REST/batch", inproc.Denied, "", `[{"op":"put","key":"k","value":"new"}]`},
		{once, "POST REST/batch", inproc.Denied, "", `[{"op":"move","from":"copy","key":"k"}]`},
		{once, "POST REST/batch", "400 InvalidArgument", "If-None-Match: *", `[{"op":"put","key":"k","value":"new"}]`},
		{once, "POST REST/batch", "412 PreconditionFailed", "", `[{"op":"put","key":"k","value":"new","if_none_match":"*"}]`},
		{names, "GET /bkt?prefix=k", inproc.Denied, "", ""},
		{names, "GET REST/range?prefix=k", inproc.Denied, "", ""},
		{names, "GET /bkt/kn", inproc.Denied, "", ""},
		{names, "PUT /bkt/copy", inproc.Denied, "x-amz-copy-source: bkt/kn", ""},
		{many, "GET /bkt", inproc.Denied, "", ""},
		{many, "GET /bkt?max-keys=", inproc.Denied, "", ""},
		{many, "GET /bkt?max-keys=" + strings.Repeat("0", 40) + "11", inproc.Denied, "", ""},
		{many, "GET /bkt?max-keys=10", "200", "", ""},
		{many, "HEAD /bkt", "200", "", ""},
		{many, "GET REST/range", inproc.Denied, "", ""},
		{many, "GET REST/range?limit=10", "200", "", ""},
		{forms, "POST /bkt", inproc.Denied, "Content-Type: multipart/form-data; boundary=x", inproc.FormOf(owner)},
	} {
		require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt/k?tagging", inproc.S3Bodies["PutObjectTagging"]))
		deny := `{"Effect":"Deny","Principal":"*"`
		for field := range strings.FieldsSeq(c.deny) {
			name, value, _ := strings.Cut(field, ":")
			if name == "Resource" {
				value = "arn:aws:s3:::" + value
			}
			if name != "Condition" {
				value = `"` + value + `"`
			}
			deny += fmt.Sprintf(`,"%s":%s`, name, value)
		}
		require.Equal(t, "204", x.Send(x.URL, owner, "PUT", "/bkt?policy", `{"Version":"2012-10-17","Statement":`+deny+`}}`))
		method, target, _ := strings.Cut(c.request, " ")
		base, who := x.URL, owner
		if path, rest := strings.CutPrefix(target, "REST"); rest {
			base, target = x.REST, path
		}
		if c.deny == forms {
			who = inproc.Caller{}
		}
		var header []string
		if c.header != "" {
			for pair := range strings.SplitSeq(c.header, ", ") {
				name, value, _ := strings.Cut(pair, ": ")
				header = append(header, name, value)
			}
		}
		got := x.Send(base, who, method, target, c.body, header...)
		if got != c.want {
			t.Errorf("%s\n\t%s %s\n\tgot %s, want %s", c.deny, c.request, c.header, got, c.want)
		}
		x.Send(x.URL, owner, "DELETE", "/bkt?policy", "")
		x.Send(x.URL, owner, "PUT", "/bkt/k", "kept")
	}

	allow := `{"Effect":"Allow","Principal":"*","Action":"s3:PutObject","Resource":"arn:aws:s3:::bkt/*"}`
	require.Equal(t, "204", x.Send(x.URL, owner, "PUT", "/bkt?policy", `{"Statement":`+allow+`}`))
	other := inproc.Callers[1]
	require.Equal(t, "200", x.Send(x.REST, other, "PUT", "/theirs", "new"))
	require.Equal(t, "200", x.Send(x.REST, other, "POST", "/batch", `[{"op":"put","key":"theirs2","value":"new"}]`))
	_, list := x.Do(x.URL, owner, "GET", "/bkt?list-type=2&fetch-owner=true", "")
	require.Contains(t, string(list), "theirs2")
	require.Contains(t, string(list), p.Directory.ByKey(other.Key).CanonicalID, "the writer owns the object")

	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt/k?tagging", inproc.S3Bodies["PutObjectTagging"]))
	a, _ := x.Do(x.URL, owner, "HEAD", "/bkt/k", "")
	require.Equal(t, "1", a.Header.Get("x-amz-tagging-count"))
	allow = strings.Replace(allow, "PutObject", "GetObject", 1)
	require.Equal(t, "204", x.Send(x.URL, owner, "PUT", "/bkt?policy", `{"Statement":`+allow+`}`))
	a, _ = x.Do(x.URL, other, "HEAD", "/bkt/k", "")
	require.Equal(t, 200, a.StatusCode)
	require.Empty(t, a.Header.Get("x-amz-tagging-count"))

	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt/k", "kept", "Content-Type", "text/x-secret"))
	for action, told := range map[string]bool{"s3:ListBucket": false, "s3:*": true} {
		allow := `{"Effect":"Allow","Principal":"*","Action":"` + action + `","Resource":["arn:aws:s3:::bkt","arn:aws:s3:::bkt/*"]}`
		require.Equal(t, "204", x.Send(x.URL, owner, "PUT", "/bkt?policy", `{"Statement":`+allow+`}`))
		_, list = x.Do(x.REST, other, "GET", "/range", "")
		require.Equal(t, told, strings.Contains(string(list), "text/x-secret"), "%s", list)
	}
}

// TestBucketPolicyControlsEachOperation checks that a bucket policy can deny each S3 operation to
// the owner and allow it to another account, using the action that the operation table lists for
// it.
func TestBucketPolicyControlsEachOperation(t *testing.T) {
	p := inproc.Start(t)
	x := &inproc.Sender{Store: p, T: t}
	x.Reset()
	owner, other := inproc.Callers[0], inproc.Callers[1]
	// These operations also read an object, which needs a second permission.
	more := map[string]bool{"CopyObject": true, "UploadPartCopy": true, "RenameObject": true, "GetObjectAttributes": true}
	for _, op := range s3.Operations() {
		if op.Action == "" || op.Level == s3.LevelService || op.Name == "CreateBucket" || op.Query == "policy" { // see TestAccessToBucketPolicy
			continue
		}
		as := func(effect string, who inproc.Caller) string {
			policy := fmt.Sprintf(`{"Statement":{"Effect":"%s","Principal":"*","Action":"%s","Resource":["arn:aws:s3:::bkt","arn:aws:s3:::bkt/*"]}}`, effect, op.Action)
			bucket := "/bkt"
			if op.Name == "DeleteBucket" {
				bucket, policy = "/empty", strings.ReplaceAll(policy, "bkt", "empty")
			}
			require.Equal(t, "204", x.Send(x.URL, owner, "PUT", bucket+"?policy", policy), op.Name)
			got := x.SendOperation(&op, who)
			x.Send(x.URL, owner, "DELETE", bucket+"?policy", "")
			x.Reset()
			return got
		}
		if op.Name != "DeleteObjects" { // DeleteObjects returns 200 with an error for each key.
			require.Equal(t, inproc.Denied, as("Deny", owner), op.Name)
		}
		want := s3Permissions[op.Name].owner
		if more[op.Name] {
			want = inproc.Denied
		}
		if op.Name != "GetBucketPolicyStatus" { // The expected 404 does not apply while the bucket has a policy.
			require.Equal(t, want, as("Allow", other), op.Name)
		}
	}
}

// TestAccessToBucketPolicy checks that a bucket policy controls which users of the owner's account
// may read and change the policy itself. The account's root always may, and other accounts never
// may.
func TestAccessToBucketPolicy(t *testing.T) {
	p := inproc.Start(t)
	x := &inproc.Sender{Store: p, T: t}
	x.Reset()
	owner, other := inproc.Callers[0], inproc.Callers[1]
	all, none := p.CreateUser(owner, "all", inproc.Allows("s3:*", "*")), p.CreateUser(owner, "none", "")
	limited := newAccessKey(p, owner, "PolicyDocument", inproc.Allows("s3:GetObject", "*"))
	for _, c := range []struct {
		effect string
		who    inproc.Caller
		may    bool
	}{
		{"Deny", owner, true}, {"Deny", all, false}, {"Deny", none, false}, {"Deny", limited, false},
		{"Allow", owner, true}, {"Allow", all, true}, {"Allow", none, true}, {"Allow", other, false}, {"Allow", inproc.Caller{}, false},
	} {
		text := `{"Statement":{"Effect":"` + c.effect + `","Principal":"*","Action":"s3:*BucketPolicy","Resource":"arn:aws:s3:::bkt"}}`
		for _, method := range []string{"GET", "PUT", "DELETE"} {
			require.Equal(t, "204", x.Send(x.URL, owner, "PUT", "/bkt?policy", text, "x-amz-confirm-remove-self-bucket-access", "true"))
			want := inproc.Denied
			if c.may {
				want = map[string]string{"GET": "200", "PUT": "204", "DELETE": "204"}[method]
			}
			require.Equal(t, want, x.Send(x.URL, c.who, method, "/bkt?policy", text), "%s %s as %s", c.effect, method, c.who.Name)
		}
	}
	require.Equal(t, "400 InvalidArgument", x.Send(x.URL, owner, "PUT", "/bkt?policy", "{}", "x-amz-confirm-remove-self-bucket-access", "x"))
}

// TestLocationConstraintCondition checks that a policy can restrict the regions in which a user
// creates buckets.
func TestLocationConstraintCondition(t *testing.T) {
	p := inproc.Start(t)
	x := &inproc.Sender{Store: p, T: t}
	ann := p.CreateUser(inproc.Callers[0], "ann", `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"s3:CreateBucket","Resource":"*",
		"Condition":{"StringLike":{"s3:LocationConstraint":"eu-*"}}}}`)
	in := func(region string) string {
		return "<CreateBucketConfiguration><LocationConstraint>" + region + "</LocationConstraint></CreateBucketConfiguration>"
	}
	require.Equal(t, "200", x.Send(p.URL, ann, "PUT", "/in-europe", in("eu-west-1")))
	require.Equal(t, inproc.Denied, x.Send(p.URL, ann, "PUT", "/in-asia", in("ap-east-1")))
	require.Equal(t, inproc.Denied, x.Send(p.URL, ann, "PUT", "/anywhere", ""))
}

// TestBucketConfigChecksOwnerAndDigestHeaders checks that each operation on a bucket's
// configuration verifies x-amz-expected-bucket-owner and the checksums of its body.
func TestBucketConfigChecksOwnerAndDigestHeaders(t *testing.T) {
	p := inproc.Start(t)
	x := &inproc.Sender{Store: p, T: t}
	x.Reset()
	for _, op := range s3.Operations() {
		if op.State == s3.Supported || op.State == s3.NotImplemented || op.Level != s3.LevelBucket {
			continue
		}
		target := "/bkt?" + op.Query
		if op.Query2 != "" {
			target += "&" + op.Query2 + "=x"
		}
		body := inproc.S3Bodies[op.Name]
		assert.Equal(t, inproc.Denied, x.Send(p.URL, inproc.Callers[0], op.Method, target, body, "x-amz-expected-bucket-owner", "999999999999"), op.Name)
		if body != "" {
			assert.Equal(t, "400 BadDigest", x.Send(p.URL, inproc.Callers[0], op.Method, target, body, "Content-MD5", "1B2M2Y8AsgTpgAmY7PhCfg=="), op.Name)
			assert.Equal(t, "400 BadDigest", x.Send(p.URL, inproc.Callers[0], op.Method, target, body, "x-amz-checksum-crc32", "AAAAAA=="), op.Name)
		}
	}
}
