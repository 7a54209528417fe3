//go:build !e2e

package s3

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

// TestBucketSettings checks that a bucket's ownership controls, public access block, acceleration
// and request payment are returned as they were set, and that invalid values are refused and change
// nothing.
func TestBucketSettings(t *testing.T) {
	x := &inproc.Sender{Store: inproc.Start(t), T: t}
	owner := inproc.Callers[0]
	for _, bucket := range []string{"/bkt", "/with.dot"} {
		require.Equal(t, "200", x.Send(x.URL, owner, "PUT", bucket, ""))
	}
	const (
		rule   = "<Rule><ObjectOwnership>%</ObjectOwnership></Rule>"
		all    = "<BlockPublicAcls>true</BlockPublicAcls><IgnorePublicAcls>true</IgnorePublicAcls>"
		some   = "<BlockPublicPolicy>true</BlockPublicPolicy><RestrictPublicBuckets>false</RestrictPublicBuckets>"
		status = "<Status>%</Status>"
		payer  = "<Payer>%</Payer>"
	)
	for _, c := range []struct{ sub, root, content, value, want string }{
		{"ownershipControls", "OwnershipControls", rule, "ObjectWriter", "200"},
		{"ownershipControls", "OwnershipControls", rule, "BucketOwnerPreferred", "200"},
		{"ownershipControls", "OwnershipControls", rule, "BucketOwnerEnforced", "200"},
		{"ownershipControls", "OwnershipControls", rule, "Nobody", "400 MalformedXML"},
		{"ownershipControls", "OwnershipControls", rule + rule, "ObjectWriter", "400 MalformedXML"},
		{"ownershipControls", "OwnershipControls", "", "", "400 MalformedXML"},
		{"publicAccessBlock", "PublicAccessBlockConfiguration", all + some, "", "200"},
		{"publicAccessBlock", "PublicAccessBlockConfiguration", "", "", "400 InvalidRequest"},
		{"publicAccessBlock", "PublicAccessBlockConfiguration", all + all, "", "400 MalformedXML"},
		{"publicAccessBlock", "PublicAccessBlockConfiguration", "<BlockPublicAcls>%</BlockPublicAcls>", "yes", "400 MalformedXML"},
		{"publicAccessBlock", "PublicAccessBlockConfiguration", "<BlockAll>%</BlockAll>", "true", "400 MalformedXML"},
		{"accelerate", "AccelerateConfiguration", status, "Enabled", "200"},
		{"accelerate", "AccelerateConfiguration", status, "Suspended", "200"},
		{"accelerate", "AccelerateConfiguration", status, "On", "400 MalformedXML"},
		{"accelerate", "AccelerateConfiguration", "", "", "400 MalformedXML"},
		{"requestPayment", "RequestPaymentConfiguration", payer, "BucketOwner", "200"},
		{"requestPayment", "RequestPaymentConfiguration", payer, "Requester", "200"},
		{"requestPayment", "RequestPaymentConfiguration", payer, "Nobody", "400 MalformedXML"},
	} {
		sent := strings.ReplaceAll(c.content, "%", c.value)
		_, before := x.Do(x.URL, owner, "GET", "/bkt?"+c.sub, "")
		assert.Equal(t, c.want, x.Send(x.URL, owner, "PUT", "/bkt?"+c.sub, "<"+c.root+">"+sent+"</"+c.root+">"), "%s %s", c.sub, sent)
		_, got := x.Do(x.URL, owner, "GET", "/bkt?"+c.sub, "")
		if c.want == "200" {
			assert.Contains(t, string(got), `<`+c.root+` xmlns="http://s3.amazonaws.com/doc/2006-03-01/">`+sent+"</"+c.root+">")
		} else {
			assert.Equal(t, withoutID(before), withoutID(got), "what is refused changes nothing")
		}
	}
	for sub, missing := range map[string]string{
		"ownershipControls": "404 OwnershipControlsNotFoundError",
		"publicAccessBlock": "404 NoSuchPublicAccessBlockConfiguration",
	} {
		assert.Equal(t, "204", x.Send(x.URL, owner, "DELETE", "/bkt?"+sub, ""))
		assert.Equal(t, "204", x.Send(x.URL, owner, "DELETE", "/bkt?"+sub, ""))
		assert.Equal(t, missing, x.Send(x.URL, owner, "GET", "/bkt?"+sub, ""))
	}
	const enabled = "<AccelerateConfiguration><Status>Enabled</Status></AccelerateConfiguration>"
	assert.Equal(t, "400 InvalidRequest", x.Send(x.URL, owner, "PUT", "/with.dot?accelerate", enabled))
	// AWS's examples send TRUE, but botocore parses only "true" as true, so the response must be in
	// lower case.
	_, upper := x.Do(x.URL, owner, "PUT", "/bkt?publicAccessBlock",
		"<PublicAccessBlockConfiguration><BlockPublicAcls>TRUE</BlockPublicAcls></PublicAccessBlockConfiguration>")
	assert.Empty(t, upper)
	_, got := x.Do(x.URL, owner, "GET", "/bkt?publicAccessBlock", "")
	assert.Contains(t, string(got), "<BlockPublicAcls>true</BlockPublicAcls><IgnorePublicAcls>false</IgnorePublicAcls>"+
		"<BlockPublicPolicy>false</BlockPublicPolicy><RestrictPublicBuckets>false</RestrictPublicBuckets>")
}

// withoutID truncates a response body at its request ID, so that two error responses can be
// compared.
func withoutID(body []byte) string {
	before, _, _ := strings.Cut(string(body), "<RequestId>")
	return before
}

// TestBucketOwnerEnforced checks that a bucket with BucketOwnerEnforced refuses all canned ACLs on
// writes except bucket-owner-full-control.
func TestBucketOwnerEnforced(t *testing.T) {
	p := inproc.Start(t)
	c := p.Client(inproc.RootKey, inproc.RootSecret)
	create := func(name string, o types.ObjectOwnership) *string {
		_, err := c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &name, ObjectOwnership: o, ACL: types.BucketCannedACLPrivate})
		require.NoError(t, err)
		out, err := c.GetBucketOwnershipControls(t.Context(), &s3.GetBucketOwnershipControlsInput{Bucket: &name})
		require.NoError(t, err)
		require.Equal(t, []types.OwnershipControlsRule{{ObjectOwnership: o}}, out.OwnershipControls.Rules)
		return &name
	}
	enforced, writer := create("enforced", types.ObjectOwnershipBucketOwnerEnforced), create("writer", types.ObjectOwnershipObjectWriter)
	_, err := c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: writer, ObjectOwnership: types.ObjectOwnershipObjectWriter})
	require.NoError(t, err, "as the first release answered")
	_, err = c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: writer, ObjectOwnership: types.ObjectOwnershipBucketOwnerEnforced})
	requireAPIError(t, err, "BucketAlreadyOwnedByYou", "")

	key := aws.String("k")
	put := func(bucket *string, acl types.ObjectCannedACL) error {
		_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: bucket, Key: key, ACL: acl, Body: strings.NewReader("x")})
		return err
	}
	const private = types.ObjectCannedACLPrivate
	require.NoError(t, put(writer, private))
	require.NoError(t, put(enforced, ""))
	require.NoError(t, put(enforced, types.ObjectCannedACLBucketOwnerFullControl))
	_, copied := c.CopyObject(t.Context(), &s3.CopyObjectInput{Bucket: enforced, Key: key, CopySource: aws.String("writer/k"), ACL: private})
	_, created := c.CreateMultipartUpload(t.Context(), &s3.CreateMultipartUploadInput{Bucket: enforced, Key: key, ACL: private})
	_, bucketACL := c.PutBucketAcl(t.Context(), &s3.PutBucketAclInput{Bucket: enforced, ACL: types.BucketCannedACLPrivate})
	_, objectACL := c.PutObjectAcl(t.Context(), &s3.PutObjectAclInput{Bucket: enforced, Key: key, ACL: private})
	for _, err := range []error{put(enforced, private), put(enforced, types.ObjectCannedACLPublicRead), copied, created, bucketACL, objectACL} {
		requireAPIError(t, err, "AccessControlListNotSupported", "The bucket does not allow ACLs")
	}
	acl, err := c.GetObjectAcl(t.Context(), &s3.GetObjectAclInput{Bucket: enforced, Key: key})
	require.NoError(t, err)
	require.Len(t, acl.Grants, 1)
	require.Equal(t, "inproc-id", aws.ToString(acl.Grants[0].Grantee.ID))

	_, err = c.DeleteBucketOwnershipControls(t.Context(), &s3.DeleteBucketOwnershipControlsInput{Bucket: enforced})
	require.NoError(t, err)
	require.NoError(t, put(enforced, private))
}
