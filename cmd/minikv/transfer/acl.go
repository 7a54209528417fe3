package transfer

// This package represents an ACL as its sorted grants, with one "PERMISSION KIND GRANTEE" on each
// line. Grants to the owner are left out, because the copy has a different owner. A private ACL is
// therefore the empty string.

import (
	"context"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"minikv/internal/client/s3client"
)

const (
	allUsers           = "URI http://acs.amazonaws.com/groups/global/AllUsers"
	authenticatedUsers = "URI http://acs.amazonaws.com/groups/global/AuthenticatedUsers"
)

// cannedACLs maps the ACLs that can be sent with an object's upload to their canned names. Any
// other ACL needs a separate request.
var cannedACLs = map[string]types.ObjectCannedACL{
	"READ " + allUsers:                         types.ObjectCannedACLPublicRead,
	"READ " + allUsers + "\nWRITE " + allUsers: types.ObjectCannedACLPublicReadWrite,
	"READ " + authenticatedUsers:               types.ObjectCannedACLAuthenticatedRead,
}

// granteeTypes maps the XML element that identifies a grantee to the grantee's xsi:type.
var granteeTypes = map[string]string{"ID": "CanonicalUser", "URI": "Group", "EmailAddress": "AmazonCustomerByEmail"}

// grantsOf converts an AccessControlPolicy document to one grant per line. It omits the grants to
// the document's owner and to bucketOwner.
func grantsOf(doc *element, bucketOwner string) string {
	var grants []string
	for _, g := range doc.child("AccessControlList").Children {
		for _, kind := range []string{"URI", "ID", "EmailAddress"} {
			grantee := g.child("Grantee").child(kind).Text
			if grantee == "" {
				continue
			}
			isOwner := kind == "ID" && (grantee == doc.child("Owner").child("ID").Text || grantee == bucketOwner)
			if !isOwner {
				grants = append(grants, g.child("Permission").Text+" "+kind+" "+grantee)
			}
			break
		}
	}
	slices.Sort(grants)
	return strings.Join(slices.Compact(grants), "\n")
}

func (s *S3) readObjectACL(ctx context.Context, bucket string, o *Object) error {
	doc, err := s.document(ctx, bucket, o, "acl", "AccessControlPolicy")
	if err == nil {
		owner, _ := s.owners.Load(bucket)
		id, _ := owner.(string)
		o.ACL = grantsOf(doc, id)
	}
	return err
}

func (s *S3) readBucketACL(ctx context.Context, bucket string) (string, error) {
	doc, err := s.document(ctx, bucket, nil, "acl", "AccessControlPolicy")
	if err != nil {
		return "", err
	}
	owner := doc.child("Owner").child("ID").Text
	if owner == "" && s.credentials != nil {
		// Garage names no owner, and lists the permissions of the caller's access key as grants.
		caller, _ := s.credentials.Retrieve(ctx) // an anonymous caller has no key
		owner = caller.AccessKeyID
	}
	s.owners.Store(bucket, owner)
	return grantsOf(doc, owner), nil
}

func (s *S3) writeObjectACL(ctx context.Context, bucket string, dst, src *Object) error {
	return s.writeACL(ctx, bucket, dst, src.ACL)
}

func (s *S3) writeBucketACL(ctx context.Context, bucket, grants string) error {
	return s.writeACL(ctx, bucket, new(Object), grants)
}

// writeACL replaces the ACL of the object o, or that of the bucket if o has no key. The owner at
// the target keeps full control.
func (s *S3) writeACL(ctx context.Context, bucket string, o *Object, grants string) error {
	doc, err := s.document(ctx, bucket, o, "acl", "AccessControlPolicy")
	if err != nil {
		return err
	}
	owner, list := doc.child("Owner").child("ID").Text, ""
	for line := range strings.Lines("FULL_CONTROL ID " + owner + "\n" + grants) {
		permission, rest, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		kind, grantee, _ := strings.Cut(rest, " ")
		list += `<Grant><Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="` + granteeTypes[kind] + `">` +
			leaf(kind, grantee) + "</Grantee>" + leaf("Permission", permission) + "</Grant>"
	}
	body := "<Owner>" + leaf("ID", owner) + "</Owner><AccessControlList>" + list + "</AccessControlList>"
	return s.put(ctx, bucket, o.Key, s3client.VersionQuery("acl", o.Version), document("AccessControlPolicy", body), nil)
}

// aclObstacle returns the reason why an ACL cannot be written to the target, or "". Grants are
// withheld while the target lacks a public access block or a Deny statement that may restrict them
// at the source.
func (r *run) aclObstacle(p *pair, _ string) string {
	to, ok := r.to.(*S3)
	if !ok {
		return ""
	}
	// The missing setting may still be written after the objects, so another pass has to retry the
	// ACL.
	if !p.settled && !r.readOnly() && (p.lacksBlock || p.lacksDeny) {
		p.deferred.Store(true)
	}
	switch {
	case to.lacks(propertyNamed(propertyACL)):
		return "the target does not have ACLs"
	case p.lacksBlock:
		return "a public access block may limit the ACL at the source, and the target does not have that block"
	case p.lacksDeny:
		return "a Deny of the bucket policy may limit the ACL at the source, and the target does not have that policy"
	}
	return ""
}
