//go:build !e2e

package iam

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

const bucketOwnerFull = "bucket-owner-full-control"

// otherAccountWritePolicy is a bucket policy that lets the account of inproc.Callers[1] write to
// bkt and list it.
const otherAccountWritePolicy = `{"Statement":[{"Effect":"Allow","Principal":{"AWS":"333333333333"},
	"Action":["s3:PutObject","s3:ListBucket","s3:ListBucketVersions"],"Resource":["arn:aws:s3:::bkt","arn:aws:s3:::bkt/*"]}]}`

// TestObjectOwnership writes objects as another account, with every combination of object
// ownership, write operation and ACL. It checks which account owns each object, which accounts may
// read it, and which owner the listings show.
func TestObjectOwnership(t *testing.T) {
	x := &inproc.Sender{Store: inproc.Start(t), T: t}
	owner, writer := inproc.Callers[0], inproc.Callers[1]
	x.Reset()
	x.ServeREST()
	require.Equal(t, "204", x.Send(x.URL, owner, "PUT", "/bkt?policy", otherAccountWritePolicy))
	require.Equal(t, "200", x.Send(x.URL, writer, "PUT", "/his", ""))
	require.Equal(t, "200", x.Send(x.URL, writer, "PUT", "/his/k", "text"))
	ways := map[string]func(acl ...string) string{
		"put": func(acl ...string) string { return x.Send(x.URL, writer, "PUT", "/bkt/put", "text", acl...) },
		"copy": func(acl ...string) string {
			return x.Send(x.URL, writer, "PUT", "/bkt/copy", "", append(acl, "x-amz-copy-source", "/his/k")...)
		},
		"parts": func(acl ...string) string {
			return x.CompleteUpload(writer, "/bkt/parts", x.BeginUpload(writer, "/bkt/parts", acl...))
		},
		"k": func(acl ...string) string { // A form upload always writes the key k.
			if len(acl) > 0 {
				acl[0] = "acl"
			}
			return x.Send(x.URL, inproc.Caller{}, "POST", "/bkt", inproc.FormOf(writer, acl...), "Content-Type", "multipart/form-data; boundary=x")
		},
		"rest": func(...string) string { return x.Send(x.REST, writer, "PUT", "/kv/rest", "text") },
		"batch": func(...string) string {
			return x.Send(x.REST, writer, "POST", "/batch", `[{"op":"put","key":"batch","value":"text"}]`)
		},
	}
	for _, o := range []string{"", "BucketOwnerEnforced", "BucketOwnerPreferred", "ObjectWriter"} {
		x.SetOwnership("/bkt", o)
		for _, acl := range []string{"", bucketOwnerFull} {
			var owners []string // the expected owner of each key, in listing order
			for _, key := range []string{"batch", "copy", "k", "parts", "put", "rest"} {
				var header []string
				rest := key == "batch" || key == "rest"
				if acl != "" && !rest {
					header = []string{"x-amz-acl", acl}
				}
				status := ways[key](header...)
				require.Contains(t, []string{"200", "204"}, status, "%s of %s, %s", key, o, acl)
				grantedToOwner := acl != "" && !rest
				writerOwns := o == "" || o == "ObjectWriter" || o == "BucketOwnerPreferred" && !grantedToOwner
				id := "other-id"
				if writerOwns {
					id = "third-id"
				}
				owners = append(owners, id)
				may := func(who inproc.Caller, allowed bool) {
					want := inproc.Denied
					if allowed {
						want = "200"
					}
					for _, query := range []string{"", "?acl", "?attributes"} {
						got := x.Send(x.URL, who, "GET", "/bkt/"+key+query, "", "x-amz-object-attributes", "ETag")
						assert.Equal(t, want, got, "%s: GET %s%s, %s, %s", who.Name, key, query, o, acl)
					}
				}
				may(writer, writerOwns)
				may(owner, !writerOwns || grantedToOwner)
				_, body := x.Do(x.URL, writer, "GET", "/bkt/"+key+"?acl", "")
				if writerOwns {
					assert.Contains(t, string(body), "<Owner><ID>third-id</ID>")
					assert.Equal(t, grantedToOwner, strings.Contains(string(body), "<ID>other-id</ID>"), "%s", body)
				}
			}
			for _, query := range []string{"", "?list-type=2&fetch-owner=true", "?versions"} {
				_, body := x.Do(x.URL, owner, "GET", "/bkt"+query, "")
				var got []string
				for _, m := range regexp.MustCompile(`<Owner><ID>([^<]*)`).FindAllStringSubmatch(string(body), -1) {
					got = append(got, m[1])
				}
				assert.Equal(t, owners, got, "%s of %s, %s", query, o, acl)
			}
		}
	}
	// An existing object belongs to its writer, except while the bucket has BucketOwnerEnforced.
	for _, o := range []string{"BucketOwnerEnforced", "ObjectWriter", ""} {
		x.SetOwnership("/bkt", o)
		want := map[bool]string{true: "200", false: inproc.Denied}
		assert.Equal(t, want[o != "BucketOwnerEnforced"], x.Send(x.URL, writer, "GET", "/bkt/rest", ""), o)
		assert.Equal(t, want[o == "BucketOwnerEnforced"], x.Send(x.URL, owner, "GET", "/bkt/rest", ""), o)
	}
}

// TestAccessToObjectsOfAnotherAccount checks what the object's owner, the bucket's owner and
// anonymous callers may do with an object that does not belong to the bucket's owner.
func TestAccessToObjectsOfAnotherAccount(t *testing.T) {
	x := &inproc.Sender{Store: inproc.Start(t), T: t}
	owner, writer, anonymous := inproc.Callers[0], inproc.Callers[1], inproc.Callers[2]
	x.Reset()
	x.ServeREST()
	want := func(want string, who inproc.Caller, method, target, body string, header ...string) {
		t.Helper()
		require.Equal(t, want, x.Send(x.URL, who, method, target, body, header...), "%s: %s %s %v", who.Name, method, target, header)
	}
	want("200", owner, "PUT", "/open", "", "x-amz-object-ownership", "ObjectWriter")
	_, controls := x.Do(x.URL, owner, "GET", "/open?ownershipControls", "")
	require.Contains(t, string(controls), "ObjectWriter")
	x.SetOwnership("/bkt", "ObjectWriter")
	everybody := strings.Replace(otherAccountWritePolicy, "]}]}", `]},{"Effect":"Allow","Principal":"*","Action":["s3:GetObject","s3:GetObjectAcl"],"Resource":"arn:aws:s3:::bkt/*"}]}`, 1)
	want("204", owner, "PUT", "/bkt?policy", everybody)
	want("200", writer, "PUT", "/bkt/his", "text")
	want("200", anonymous, "GET", "/bkt/k", "")
	// A bucket policy grants access only to objects that the bucket's owner owns.
	want(inproc.Denied, anonymous, "GET", "/bkt/his", "")
	want("200", writer, "HEAD", "/bkt/his", "")

	// The bucket's owner cannot read the object through a copy, a rename, an ACL change or the REST
	// API either.
	for _, directive := range []string{"COPY", "REPLACE"} {
		want(inproc.Denied, owner, "PUT", "/bkt/copy", "", "x-amz-copy-source", "/bkt/his", "x-amz-metadata-directive", directive)
	}
	id := x.BeginUpload(owner, "/bkt/copy")
	want(inproc.Denied, owner, "PUT", "/bkt/copy?partNumber=1&uploadId="+id, "", "x-amz-copy-source", "/bkt/his")
	want(inproc.Denied, owner, "PUT", "/bkt/moved?renameObject", "", "x-amz-rename-source", "his")
	want(inproc.Denied, owner, "PUT", "/bkt/his?acl", "", "x-amz-acl", "private")
	require.Equal(t, inproc.Denied, x.Send(x.REST, owner, "POST", "/batch", `[{"op":"get","key":"his"}]`))
	require.Equal(t, inproc.Denied, x.Send(x.REST, owner, "GET", "/kv/his", ""))
	_, values := x.Do(x.REST, owner, "GET", "/range?include_values=true", "")
	require.Contains(t, string(values), `"kept"`)
	require.NotContains(t, string(values), `"text"`)
	want("200", writer, "PUT", "/bkt/his", "text", "If-Match", `"1cb251ec0d568de6a929b520c4aed8d1"`)
	want("200", writer, "PUT", "/his", "")
	want("200", writer, "PUT", "/his/copy", "", "x-amz-copy-source", "/bkt/his")

	// The object's owner can grant access with an ACL, but is still subject to a Deny in the bucket
	// policy.
	want("200", writer, "PUT", "/bkt/his?acl", "", "x-amz-acl", "bucket-owner-read")
	want("200", owner, "GET", "/bkt/his", "")
	want(inproc.Denied, owner, "GET", "/bkt/his?acl", "")
	want("200", owner, "PUT", "/bkt/copy", "", "x-amz-copy-source", "/bkt/his")
	want("200", writer, "PUT", "/bkt/his", "text", "x-amz-acl", "public-read")
	want("200", anonymous, "GET", "/bkt/his", "")
	want("204", owner, "PUT", "/bkt?policy", strings.ReplaceAll(strings.Replace(everybody, `"Effect":"Allow","Principal":"*"`, `"Effect":"Deny","Principal":"*"`, 1), "bkt/*", "bkt/h*"))
	want(inproc.Denied, writer, "GET", "/bkt/his", "")
	want("204", owner, "PUT", "/bkt?policy", otherAccountWritePolicy)
	want("204", owner, "DELETE", "/bkt/his", "")

	// The account that started an upload may list and abort it, regardless of which account will own
	// the object.
	for _, o := range []string{"ObjectWriter", "BucketOwnerPreferred"} {
		x.SetOwnership("/bkt", o)
		id := x.BeginUpload(writer, "/bkt/up", "x-amz-acl", bucketOwnerFull)
		_, parts := x.Do(x.URL, writer, "GET", "/bkt/up?uploadId="+id, "")
		require.Contains(t, string(parts), "<Initiator><ID>third-id</ID>")
		_, uploads := x.Do(x.URL, owner, "GET", "/bkt?uploads", "")
		require.Contains(t, string(uploads), "<Initiator><ID>third-id</ID>")
		want("200", owner, "GET", "/bkt/up?uploadId="+id, "")
		want("204", writer, "DELETE", "/bkt/up?uploadId="+id, "")
		id = x.BeginUpload(owner, "/bkt/up")
		want(inproc.Denied, writer, "GET", "/bkt/up?uploadId="+id, "")
		want(inproc.Denied, writer, "DELETE", "/bkt/up?uploadId="+id, "")
	}

	// An object that an anonymous caller wrote belongs to the bucket's owner.
	want("200", owner, "PUT", "/open?acl", "", "x-amz-acl", "public-read-write")
	want("200", anonymous, "PUT", "/open/k", "text")
	want("200", owner, "GET", "/open/k", "")
	want(inproc.Denied, anonymous, "GET", "/open/k", "")
}
