//go:build !e2e

package iam

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

const allUsers = "http://acs.amazonaws.com/groups/global/AllUsers"

// TestObjectACLs checks reads and writes for every combination of canned ACL, caller, object
// ownership and public access block setting.
func TestObjectACLs(t *testing.T) {
	x := &inproc.Sender{Store: inproc.Start(t), T: t}
	owner := inproc.Callers[0]
	x.Reset()
	ownership := func(o string) {
		body := "<OwnershipControls><Rule><ObjectOwnership>" + o + "</ObjectOwnership></Rule></OwnershipControls>"
		require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt?ownershipControls", body))
	}
	block := func(name string) {
		if name == "" {
			require.Equal(t, "204", x.Send(x.URL, owner, "DELETE", "/bkt?publicAccessBlock", ""))
			return
		}
		body := "<PublicAccessBlockConfiguration><" + name + ">true</" + name + "></PublicAccessBlockConfiguration>"
		require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt?publicAccessBlock", body))
	}
	// Each array records whether the owner, another account and an anonymous caller may read the
	// object.
	private, keys, all := [3]bool{true}, [3]bool{true, true}, [3]bool{true, true, true}
	readers := map[string][3]bool{
		"private": private, "public-read": all, "public-read-write": all, "authenticated-read": keys,
		"bucket-owner-read": private, "bucket-owner-full-control": private,
	}
	for acl := range readers {
		require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt/"+acl, "text", "x-amz-acl", acl))
	}
	for _, rule := range []string{"", "BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets"} {
		block(rule)
		for _, o := range []string{"ObjectWriter", "BucketOwnerPreferred", "BucketOwnerEnforced"} {
			ownership(o)
			for acl, may := range readers {
				if o == "BucketOwnerEnforced" || rule == "IgnorePublicAcls" {
					may = private
				}
				for i, allowed := range may {
					want := inproc.Denied
					if allowed {
						want = "200"
					}
					assert.Equal(t, want, x.Send(x.URL, inproc.Callers[i], "GET", "/bkt/"+acl, ""), "%s: GET of %s, %s, %s", inproc.Callers[i].Name, acl, o, rule)
				}
				want := "200"
				switch {
				case o == "BucketOwnerEnforced" && acl != "bucket-owner-full-control":
					want = "400 AccessControlListNotSupported"
				case rule == "BlockPublicAcls" && readers[acl] != private:
					want = inproc.Denied
				}
				assert.Equal(t, want, x.Send(x.URL, owner, "PUT", "/bkt/new", "text", "x-amz-acl", acl), "PUT as %s, %s, %s", acl, o, rule)
			}
		}
	}
}

// TestACLRequests checks how ACLs are set, returned and refused, and which operations they grant to
// other callers.
func TestACLRequests(t *testing.T) {
	x := &inproc.Sender{Store: inproc.Start(t), T: t}
	owner, other, anonymous, root := inproc.Callers[0], inproc.Callers[1], inproc.Callers[2], inproc.Callers[3]
	x.Reset()
	ownerID, otherID := x.Directory.ByKey(owner.Key).CanonicalID, x.Directory.ByKey(other.Key).CanonicalID
	want := func(want string, who inproc.Caller, method, target, body string, header ...string) {
		t.Helper()
		require.Equal(t, want, x.Send(x.URL, who, method, target, body, header...), "%s: %s %s %v", who.Name, method, target, header)
	}
	grants := func(who inproc.Caller, target string) string {
		t.Helper()
		a, body := x.Do(x.URL, who, "GET", target+"?acl", "")
		require.Equal(t, 200, a.StatusCode, "%s", body)
		text := ""
		for _, g := range strings.Split(string(body), "<Grant>")[1:] {
			_, who, _ := strings.Cut(g, "<ID>")
			if strings.Contains(g, "<URI>") {
				_, who, _ = strings.Cut(g, "<URI>")
			}
			who, _, _ = strings.Cut(who, "<")
			_, permission, _ := strings.Cut(g, "<Permission>")
			permission, _, _ = strings.Cut(permission, "<")
			text += who + " " + permission + "\n"
		}
		return text
	}
	grant := func(who, permission string) string {
		return "<Grant><Grantee>" + who + "</Grantee><Permission>" + permission + "</Permission></Grant>"
	}
	acl := func(id string, grants ...string) string {
		return "<AccessControlPolicy><Owner><ID>" + id + "</ID></Owner><AccessControlList>" + strings.Join(grants, "") + "</AccessControlList></AccessControlPolicy>"
	}
	full := ownerID + " FULL_CONTROL\n"

	// A PUT or a copy makes the object private unless it sets an ACL. Renaming and tagging keep the
	// ACL.
	want("200", owner, "PUT", "/bkt/k", "text", "x-amz-acl", "public-read")
	require.Equal(t, full+allUsers+" READ\n", grants(owner, "/bkt/k"))
	want("200", anonymous, "HEAD", "/bkt/k", "")
	want(inproc.Denied, anonymous, "GET", "/bkt/k?acl", "")
	want(inproc.Denied, anonymous, "GET", "/bkt/k?tagging", "")
	want(inproc.Denied, anonymous, "PUT", "/bkt/k", "x")
	want(inproc.Denied, anonymous, "DELETE", "/bkt/k", "")
	want(inproc.Denied, anonymous, "GET", "/bkt/none", "")
	want("200", owner, "PUT", "/bkt/copy", "", "x-amz-copy-source", "/bkt/k")
	want(inproc.Denied, anonymous, "GET", "/bkt/copy", "")
	want("200", owner, "PUT", "/bkt/copy", "", "x-amz-copy-source", "/bkt/k", "x-amz-acl", "public-read")
	want("200", anonymous, "GET", "/bkt/copy", "")
	want("200", owner, "PUT", "/bkt/moved?renameObject", "", "x-amz-rename-source", "copy")
	want("200", anonymous, "GET", "/bkt/moved", "")
	want("200", owner, "PUT", "/bkt/k?tagging", inproc.S3Bodies["PutObjectTagging"])
	want("200", anonymous, "GET", "/bkt/k", "")
	want("200", owner, "PUT", "/bkt/k", "text")
	want(inproc.Denied, anonymous, "GET", "/bkt/k", "")
	require.Equal(t, full, grants(owner, "/bkt/k"))

	// Another account can copy only objects that it may read, even if the copy replaces the metadata.
	want("200", other, "PUT", "/hers", "")
	for _, directive := range []string{"COPY", "REPLACE"} {
		want(inproc.Denied, other, "PUT", "/hers/k", "", "x-amz-copy-source", "/bkt/k", "x-amz-metadata-directive", directive)
		want("200", other, "PUT", "/hers/k", "", "x-amz-copy-source", "/bkt/moved", "x-amz-metadata-directive", directive)
	}

	// A grantee with WRITE_ACP may replace the ACL, but may not change the object's owner.
	want("200", owner, "PUT", "/bkt/k?acl", "", "x-amz-grant-write-acp", `id="`+otherID+`", uri=`+allUsers, "x-amz-grant-read-acp", "id="+otherID)
	require.Equal(t, otherID+" READ_ACP\n"+otherID+" WRITE_ACP\n"+allUsers+" WRITE_ACP\n", grants(other, "/bkt/k"))
	want("200", owner, "GET", "/bkt/k", "")
	want(inproc.Denied, other, "GET", "/bkt/k", "")
	want(inproc.Denied, other, "PUT", "/bkt/k?acl", acl(otherID, grant("<ID>"+otherID+"</ID>", "FULL_CONTROL")))
	want("200", other, "PUT", "/bkt/k?acl", acl(ownerID, grant("<ID>"+otherID+"</ID>", "FULL_CONTROL")))
	want("200", other, "GET", "/bkt/k", "")
	want(inproc.Denied, root, "GET", "/bkt/k", "")
	want(inproc.Denied, anonymous, "PUT", "/bkt/k?acl", "", "x-amz-acl", "public-read")
	want("200", owner, "PUT", "/bkt/k?acl", "", "x-amz-grant-read", `emailAddress="third@EXAMPLE.org"`)
	require.Equal(t, otherID+" READ\n", grants(owner, "/bkt/k"), "an address is kept as the account that has it")
	want("200", other, "GET", "/bkt/k", "")
	want("200", owner, "PUT", "/bkt/k?acl", acl(ownerID, grant("<EmailAddress>third@example.org</EmailAddress>", "READ_ACP")))
	require.Equal(t, otherID+" READ_ACP\n", grants(other, "/bkt/k"))
	want("200", owner, "PUT", "/bkt/k?acl", acl(ownerID))
	require.Empty(t, grants(owner, "/bkt/k"))
	want(inproc.Denied, other, "PUT", "/bkt/k?acl", "", "x-amz-acl", "private")

	// Bucket ACLs grant listing and writing, but not the reading of objects.
	want("404 NoSuchKey", owner, "GET", "/bkt/none", "")
	want("200", owner, "PUT", "/bkt?acl", "", "x-amz-acl", "public-read")
	require.Equal(t, full+allUsers+" READ\n", grants(owner, "/bkt"))
	want("200", anonymous, "GET", "/bkt?list-type=2", "")
	want("200", anonymous, "GET", "/bkt?uploads", "")
	want("404 NoSuchKey", anonymous, "GET", "/bkt/none", "")
	want(inproc.Denied, anonymous, "GET", "/bkt/k", "")
	want(inproc.Denied, anonymous, "PUT", "/bkt/new", "x")
	want(inproc.Denied, anonymous, "GET", "/bkt?acl", "")
	_, status := x.Do(x.URL, owner, "GET", "/bkt?policyStatus", "")
	require.Contains(t, string(status), "<IsPublic>true</IsPublic>")
	want("400 InvalidBucketAclWithObjectOwnership", owner, "PUT", "/bkt?ownershipControls",
		"<OwnershipControls><Rule><ObjectOwnership>BucketOwnerEnforced</ObjectOwnership></Rule></OwnershipControls>")
	want("200", owner, "PUT", "/bkt?acl", "", "x-amz-grant-write", "id="+otherID)
	want("200", other, "PUT", "/bkt/new", "x", "x-amz-acl", "bucket-owner-full-control")
	want("200", owner, "GET", "/bkt/new", "")
	want("200", other, "GET", "/bkt/new", "") // the writer owns the object
	want("200", other, "PUT", "/bkt/new", "x", "x-amz-acl", "public-read")
	want(inproc.Denied, other, "GET", "/bkt?list-type=2", "")
	want("204", other, "DELETE", "/bkt/new", "")
	want(inproc.Denied, anonymous, "DELETE", "/bkt/k", "")
	want("200", other, "PUT", "/open", "", "x-amz-acl", "public-read-write")
	want("200", anonymous, "PUT", "/open/k", "x")
	want("400 InvalidBucketAclWithObjectOwnership", other, "PUT", "/not", "", "x-amz-acl", "public-read", "x-amz-object-ownership", "BucketOwnerEnforced")
	want("200", other, "PUT", "/closed", "", "x-amz-acl", "private", "x-amz-object-ownership", "BucketOwnerEnforced")
	// With BucketOwnerEnforced, full control for the owner is still accepted, whether it is sent as a
	// grant, a canned ACL or a body.
	for _, target := range []string{"/closed/k", "/closed/k?acl", "/closed?acl"} {
		want("200", other, "PUT", target, "", "x-amz-grant-full-control", `id="`+otherID+`"`)
		want("200", other, "PUT", target, "", "x-amz-acl", "bucket-owner-full-control")
		want("400 AccessControlListNotSupported", other, "PUT", target, "", "x-amz-grant-read", "id="+otherID)
		if strings.Contains(target, "?") {
			want("200", other, "PUT", target, acl(otherID, grant("<ID>"+otherID+"</ID>", "FULL_CONTROL")))
			want("400 AccessControlListNotSupported", other, "PUT", target, acl(otherID, grant("<ID>"+ownerID+"</ID>", "READ")))
		}
	}

	// A Deny overrides any ACL. RestrictPublicBuckets keeps all other callers out of a public bucket.
	policy := `{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:%s","Resource":"arn:aws:s3:::%s"}}`
	want("200", other, "PUT", "/open/k", "x", "x-amz-acl", "public-read")
	want("204", other, "PUT", "/open?policy", fmt.Sprintf(policy, "GetObject", "open/k"))
	want(inproc.Denied, anonymous, "GET", "/open/k", "")
	want("200", anonymous, "GET", "/open", "")
	want("204", other, "DELETE", "/open?policy", "")
	want("200", anonymous, "GET", "/open/k", "")
	want("200", other, "PUT", "/open?publicAccessBlock", "<PublicAccessBlockConfiguration><RestrictPublicBuckets>true</RestrictPublicBuckets></PublicAccessBlockConfiguration>")
	want(inproc.Denied, anonymous, "GET", "/open/k", "")
	want(inproc.Denied, owner, "GET", "/open", "")

	// A completed upload gets the ACL that it was created with. The completion is refused if the
	// bucket has blocked that ACL in the meantime.
	for _, blocked := range []bool{false, true} {
		_, body := x.Do(x.URL, owner, "POST", "/bkt/parts?uploads", "", "x-amz-acl", "public-read")
		_, id, _ := strings.Cut(string(body), "<UploadId>")
		id, _, _ = strings.Cut(id, "<")
		a, _ := x.Do(x.URL, owner, "PUT", "/bkt/parts?partNumber=1&uploadId="+id, "part")
		part := "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>" + a.Header.Get("ETag") + "</ETag></Part></CompleteMultipartUpload>"
		if blocked {
			want("200", owner, "PUT", "/bkt?publicAccessBlock", inproc.S3Bodies["PutPublicAccessBlock"])
			want(inproc.Denied, owner, "POST", "/bkt/parts?uploadId="+id, part)
			want("204", owner, "DELETE", "/bkt?publicAccessBlock", "")
		}
		want("200", owner, "POST", "/bkt/parts?uploadId="+id, part)
		want("200", anonymous, "GET", "/bkt/parts", "")
	}
	want("200", owner, "PUT", "/bkt?acl", "", "x-amz-acl", "public-read")
	want("200", owner, "PUT", "/bkt?publicAccessBlock", "<PublicAccessBlockConfiguration><IgnorePublicAcls>true</IgnorePublicAcls></PublicAccessBlockConfiguration>")
	require.Equal(t, full, grants(owner, "/bkt"), "what is ignored is not shown")
	require.Equal(t, full, grants(owner, "/bkt/parts"))
	want("204", owner, "DELETE", "/bkt?publicAccessBlock", "")
	require.Equal(t, full+allUsers+" READ\n", grants(owner, "/bkt/parts"))
	want("200", owner, "PUT", "/bkt?acl", "", "x-amz-acl", "private")
	want("200", owner, "PUT", "/bkt?publicAccessBlock", inproc.S3Bodies["PutPublicAccessBlock"])
	want(inproc.Denied, owner, "PUT", "/bkt?acl", "", "x-amz-acl", "public-read")
	want(inproc.Denied, owner, "PUT", "/bkt/k?acl", "", "x-amz-acl", "authenticated-read")
	want("200", owner, "PUT", "/bkt/k?acl", "", "x-amz-grant-read", "id="+otherID)
	want("204", owner, "DELETE", "/bkt?publicAccessBlock", "")
	want("200", owner, "PUT", "/bkt/k?acl", acl(ownerID))

	// Malformed, contradictory and unsupported ACL requests are refused.
	for _, c := range []struct {
		want, body string
		header     []string
	}{
		{"400 InvalidRequest", "", []string{"x-amz-acl", "private", "x-amz-grant-read", "id=" + otherID}},
		{"400 UnexpectedContent", acl(ownerID), []string{"x-amz-acl", "private"}},
		{"400 MissingSecurityHeader", "", nil},
		{"400 InvalidArgument", "", []string{"x-amz-acl", "public"}},
		{"400 InvalidArgument", "", []string{"x-amz-grant-read", "id=nobody"}},
		{"400 InvalidArgument", "", []string{"x-amz-grant-read", "uri=http://example.org"}},
		{"400 InvalidArgument", "", []string{"x-amz-grant-read", `id="` + otherID}},
		{"400 UnresolvableGrantByEmailAddress", "", []string{"x-amz-grant-read", "emailAddress=nobody@example.org"}},
		{"501 NotImplemented", "", []string{"x-amz-acl", "aws-exec-read"}},
		{"400 MalformedACLError", "<AccessControlPolicy>", nil},
		{"400 MalformedACLError", acl(ownerID, grant("<ID>"+otherID+"</ID>", "ALL")), nil},
		{"400 MalformedACLError", acl(ownerID, grant("", "READ")), nil},
		{"400 MalformedACLError", acl(ownerID, strings.Repeat(grant("<ID>"+otherID+"</ID>", "READ"), 101)), nil},
		{"400 InvalidArgument", acl(ownerID, grant("<URI>x</URI>", "READ")), nil},
	} {
		want(c.want, owner, "PUT", "/bkt/k?acl", c.body, c.header...)
		want(c.want, owner, "PUT", "/bkt?acl", c.body, c.header...)
	}
	require.Empty(t, grants(owner, "/bkt/k"))
}
