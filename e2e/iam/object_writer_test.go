//go:build !e2e

package iam

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

// publicWritePolicy returns a bucket policy that lets anyone write to bkt. The string more holds
// additional statements, each preceded by a comma.
func publicWritePolicy(more string) string {
	return `{"Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:PutObject","Resource":"arn:aws:s3:::bkt/*"}` + more + `]}`
}

// TestNewBucketsAreObjectWriter checks that in a bucket without ownership controls, another account
// owns the objects that it writes, whether an ACL or a policy allowed the write. The bucket's owner
// can still delete them or take them over.
func TestNewBucketsAreObjectWriter(t *testing.T) {
	x := &inproc.Sender{Store: inproc.Start(t), T: t}
	owner, writer, anonymous, root := inproc.Callers[0], inproc.Callers[1], inproc.Callers[2], inproc.Callers[3]
	x.Expect("200", owner, "PUT", "/acl", "", "x-amz-acl", "public-read-write")
	x.Expect("200", owner, "PUT", "/bkt", "")
	x.Expect("204", owner, "PUT", "/bkt?policy", publicWritePolicy(""))
	for _, b := range []string{"/acl", "/bkt"} {
		x.Expect("404 OwnershipControlsNotFoundError", owner, "GET", b+"?ownershipControls", "")
		x.Expect("200", writer, "PUT", b+"/public", "text", "x-amz-acl", "public-read")
		x.Expect("200", anonymous, "GET", b+"/public", "")
		x.Expect("200", writer, "PUT", b+"/private", "text")
		x.Expect("200", writer, "GET", b+"/private", "")
		x.Expect(inproc.Denied, owner, "GET", b+"/private", "")
		x.Expect(inproc.Denied, owner, "GET", b+"/private?acl", "")
		x.Expect(inproc.Denied, root, "GET", b+"/private", "")

		// Making the bucket private does not transfer the objects to the bucket's owner, but
		// BucketOwnerEnforced does.
		x.Expect("200", owner, "PUT", b+"?acl", "", "x-amz-acl", "private")
		x.Expect("204", owner, "DELETE", b+"?policy", "")
		x.Expect(inproc.Denied, owner, "GET", b+"/private", "")
		x.SetOwnership(b, "BucketOwnerEnforced")
		x.Expect("200", owner, "GET", b+"/private", "")
		x.Expect(inproc.Denied, writer, "GET", b+"/private", "")
		x.SetOwnership(b, "")
		x.Expect("200", writer, "GET", b+"/private", "")

		x.Expect("200", owner, "PUT", b+"/public", "overwritten")
		x.Expect(inproc.Denied, writer, "GET", b+"/public", "")
		for _, target := range []string{b + "/public", b + "/private", b} {
			x.Expect("204", owner, "DELETE", target, "")
		}
	}
}

// TestAnonymousWritesWithACL checks that an anonymous writer may set the ACL if the policy names
// that, while the bucket's owner still owns the object. A public access block refuses the ACL.
func TestAnonymousWritesWithACL(t *testing.T) {
	x := &inproc.Sender{Store: inproc.Start(t), T: t}
	owner, anonymous := inproc.Callers[0], inproc.Callers[2]
	x.Expect("200", owner, "PUT", "/bkt", "")
	x.Expect(inproc.Denied, anonymous, "PUT", "/bkt/k", "text", "x-amz-acl", "public-read")
	x.Expect("204", owner, "PUT", "/bkt?policy", publicWritePolicy(""))
	form := func(acl string) string {
		return x.Send(x.URL, anonymous, "POST", "/bkt", inproc.FormOf(anonymous, "acl", acl), "Content-Type", "multipart/form-data; boundary=x")
	}
	ways := map[string]func(acl string) string{
		"form": form,
		"put":  func(acl string) string { return x.Send(x.URL, anonymous, "PUT", "/bkt/k", "text", "x-amz-acl", acl) },
		"parts": func(acl string) string {
			return x.CompleteUpload(anonymous, "/bkt/k", x.BeginUpload(anonymous, "/bkt/k", "x-amz-acl", acl))
		},
	}
	require.Equal(t, inproc.Denied, form("public-read"), "s3:PutObject does not let a visitor publish")
	require.Contains(t, []string{"200", "204"}, form("bucket-owner-full-control"))
	withACLs := publicWritePolicy(`,{"Effect":"Allow","Principal":"*","Action":"s3:PutObjectAcl","Resource":"arn:aws:s3:::bkt/*"}`)
	x.Expect("204", owner, "PUT", "/bkt?policy", withACLs)
	for _, o := range []string{"ObjectWriter", "BucketOwnerPreferred", ""} {
		x.SetOwnership("/bkt", o)
		for name, write := range ways {
			for acl, read := range map[string]string{"public-read": "200", "private": inproc.Denied} {
				require.Contains(t, []string{"200", "204"}, write(acl), "%s, %s, %s", name, acl, o)
				x.Expect(read, anonymous, "GET", "/bkt/k", "")
				x.Expect("200", owner, "GET", "/bkt/k", "")
				x.Expect("200", owner, "PUT", "/bkt/k?acl", "", "x-amz-acl", "private")
			}
		}
	}
	x.Expect("200", owner, "PUT", "/bkt?publicAccessBlock", inproc.S3Bodies["PutPublicAccessBlock"])
	require.Equal(t, inproc.Denied, form("public-read"))
}

// TestUploadInitiator checks that ListParts and ListMultipartUploads name the account, user or
// session that started an upload.
func TestUploadInitiator(t *testing.T) {
	x := &inproc.Sender{Store: inproc.Start(t), T: t}
	owner := inproc.Callers[0]
	x.Expect("200", owner, "PUT", "/bkt", "")
	x.Expect("204", owner, "PUT", "/bkt?policy", publicWritePolicy(""))
	x.SetOwnership("/bkt", "BucketOwnerEnforced")
	ann := x.Store.CreateUser(owner, "ann", inproc.Allows("sts:AssumeRole", "*"))
	require.Empty(t, x.IAM(owner, nil, "CreateRole", "RoleName", "ci", "AssumeRolePolicyDocument",
		`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"222222222222"}}}`))
	session, _, code := x.STS(ann, "AssumeRole", "RoleArn", "arn:aws:iam::222222222222:role/ci", "RoleSessionName", "job")
	require.Empty(t, code)
	x.Session = session
	c, bucket := x.Client(owner.Key, owner.Secret), aws.String("bkt")
	for who, want := range map[inproc.Caller][2]string{
		owner:             {"other-id", "other"},
		inproc.Callers[1]: {"third-id", "third"},
		inproc.Callers[2]: {"65a011a29cdf8ec533ec3d1ccaae921c", "anonymous"},
		ann:               {"arn:aws:iam::222222222222:user/ann", "ann"},
		session:           {"arn:aws:sts::222222222222:assumed-role/ci/job", "ci/job"},
	} {
		id := x.BeginUpload(who, "/bkt/"+who.Name)
		parts, err := c.ListParts(t.Context(), &s3.ListPartsInput{Bucket: bucket, Key: &who.Name, UploadId: &id})
		require.NoError(t, err)
		require.Equal(t, want, [2]string{*parts.Initiator.ID, *parts.Initiator.DisplayName})
		list, err := c.ListMultipartUploads(t.Context(), &s3.ListMultipartUploadsInput{Bucket: bucket, Prefix: &who.Name})
		require.NoError(t, err)
		require.Len(t, list.Uploads, 1)
		require.Equal(t, parts.Initiator, list.Uploads[0].Initiator)
		require.Equal(t, "other-id", *list.Uploads[0].Owner.ID)
		require.False(t, *list.IsTruncated)
		require.Equal(t, [2]string{who.Name, id}, [2]string{*list.NextKeyMarker, *list.NextUploadIdMarker}, "markers of the last page")
	}
}
