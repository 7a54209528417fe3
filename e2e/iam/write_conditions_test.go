//go:build !e2e

package iam

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway"
	"minikv/gateway/objects"
	"minikv/proto/metapb"
)

// An upload or a CreateBucket can need additional permissions, such as s3:PutObjectTagging. They
// are evaluated with the condition keys of the whole request.
func TestExtraPermissionsUseConditionKeysOfWrite(t *testing.T) {
	x := startPolicyFixture(t)
	header := []string{
		"x-amz-server-side-encryption", "AES256", "x-amz-acl", "bucket-owner-full-control",
		"x-amz-storage-class", "STANDARD_IA", "x-amz-tagging", "team=a",
	}
	for _, key := range []string{"s3:x-amz-server-side-encryption", "s3:x-amz-acl", "s3:x-amz-storage-class"} {
		for _, policy := range [][]string{
			{inproc.Statement("Allow", "s3:Get*", "*", ""), inproc.Statement("Allow", "s3:Put*", "*", `'Null':{'`+key+`':'false'}`)},
			{inproc.AllowsAll, inproc.Statement("Deny", "s3:Put*", "*", `'Null':{'`+key+`':'true'}`)},
		} {
			x.Give(policy...)
			x.Expect(x.Ann, "200", "PUT /bkt/new x", header...)
			x.Expect(x.Ann, "200", "POST /bkt/new?uploads", header...)
			x.Expect(x.Ann, "200", "PUT /bkt/copy", append(header[:6:6], "x-amz-copy-source", "bkt/new")...)
			x.Expect(x.Ann, inproc.Denied, "PUT /bkt/new?tagging "+inproc.S3Bodies["PutObjectTagging"], header[2:6]...)
		}
	}

	x.Give(inproc.Statement("Allow", "s3:*", "*", `'Null':{'s3:if-none-match':'false'}`),
		inproc.Statement("Allow", "s3:Get*", "*", ""), inproc.Statement("Allow", "s3:DeleteObject", "*", ""))
	x.Expect(x.Ann, "200", "PUT /bkt/once x", "If-None-Match", "*", "x-amz-tagging", "team=a")
	x.Expect(x.Ann, "200", "PUT /bkt/twice?renameObject", "If-None-Match", "*", "x-amz-rename-source", "once")
	x.Expect(x.Ann, "200", `POST REST/batch [{"op":"move","from":"twice","key":"once","if_none_match":"*"}]`)

	x.Give(inproc.Statement("Allow", "s3:*", "*", `'StringEquals':{'s3:x-amz-object-ownership':'BucketOwnerEnforced'}`))
	x.Expect(x.Ann, "200", "PUT /fresh", "x-amz-object-ownership", "BucketOwnerEnforced", "x-amz-bucket-object-lock-enabled", "true")
}

func TestNewPolicyAllowsCreateBucketImmediately(t *testing.T) {
	x := startPolicyFixture(t)
	x.Expect(x.Ann, inproc.Denied, "PUT /fresh")
	x.Give(inproc.AllowsAll)
	x.Expect(x.Ann, "200", "PUT /fresh")
}

// AWS documents a Deny on an s3:x-amz-content-sha256 of UNSIGNED-PAYLOAD as the way to refuse
// presigned uploads, although they do not send that header.
func TestPresignedURLsHaveAnUnsignedPayload(t *testing.T) {
	x := startPolicyFixture(t)
	x.Give(inproc.AllowsAll, inproc.Statement("Deny", "s3:PutObject", "*", `'StringEquals':{'s3:x-amz-content-sha256':'UNSIGNED-PAYLOAD'}`))
	x.Presigns = true
	x.Expect(x.Ann, inproc.Denied, "PUT /bkt/new x")
	x.Expect(x.Ann, "200", "GET /bkt/k")
	x.Presigns = false

	x.Give(inproc.Statement("Allow", "s3:PutObject", "*", `'StringEquals':{'s3:x-amz-content-sha256':'abc'}`))
	x.Expect(inproc.Caller{}, inproc.Denied, "POST /bkt "+inproc.FormOf(x.Ann, "x-amz-content-sha256", "abc"), "Content-Type", "multipart/form-data; boundary=x")
}

func TestDenyAppliesToAssumeRoleWithoutRole(t *testing.T) {
	x := startPolicyFixture(t)
	for resource, want := range map[string]string{"*": "AccessDenied", "arn:aws:iam::222222222222:role/admin": ""} {
		x.Give(`{"Effect":"Deny","Action":"sts:AssumeRole","Resource":"` + resource + `"}`)
		_, _, code := x.STS(x.Ann, "AssumeRole")
		require.Equal(t, want, code, resource)
	}
}

// racingMetadata calls the function in before once, between the authorization of a rename or batch
// and its commit.
type racingMetadata struct {
	objects.Metadata
	before atomic.Pointer[func()]
}

func (m *racingMetadata) Do(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	if cmd.GetRenameObject() != nil || cmd.GetBatch() != nil {
		if f := m.before.Swap(nil); f != nil {
			(*f)()
		}
	}
	return m.Metadata.Do(ctx, cmd)
}

// A move commits only if the source still has the ACL and tags that were authorized. Otherwise it
// is authorized again.
func TestMovesAreAuthorizedAgainIfTheSourceChanges(t *testing.T) {
	meta := new(racingMetadata)
	x := startPolicyFixture(t, func(o *gateway.Options) {
		connect := o.Connect
		o.Connect = func(ctx context.Context) (gateway.Backend, error) {
			b, err := connect(ctx)
			if err == nil {
				meta.Metadata, err = b.Metadata(ctx)
			}
			b.Metadata = func(context.Context) (objects.Metadata, error) { return meta, nil }
			return b, err
		}
	})
	x.Give(inproc.AllowsAll, inproc.Statement("Deny", "s3:PutObjectAcl", "bkt/inner/*", ""),
		inproc.Statement("Deny", "s3:GetObject", "*", `'StringEquals':{'s3:ExistingObjectTag/secret':'yes'}`))
	for _, move := range [][]string{
		{"PUT /bkt/inner/a?renameObject", "x-amz-rename-source", "k"},
		{`POST REST/batch [{"op":"move","from":"k","key":"inner/a"}]`},
		{`POST REST/batch [{"op":"move","from":"k","key":"step"},{"op":"move","from":"step","key":"inner/a"}]`},
	} {
		for _, c := range []struct{ header, value, want string }{
			{"x-amz-acl", "public-read", inproc.Denied}, {"x-amz-tagging", "secret=yes", inproc.Denied}, {"x-amz-tagging", "secret=no", "200"},
		} {
			x.Expect(x.Owner, "200", "PUT /bkt/k x")
			replace := func() { x.Send(x.URL, x.Owner, "PUT", "/bkt/k", "x", c.header, c.value) }
			meta.before.Store(&replace)
			x.Expect(x.Ann, c.want, move[0], move[1:]...)
		}
	}
	x.Expect(x.Ann, "200", `POST REST/batch [{"op":"put","key":"k","value":"x"},{"op":"move","from":"k","key":"inner/a"}]`)
}
