package transfer

// The value of an ACL is its sorted grants, one "PERMISSION KIND GRANTEE" on each line. Grants to
// the owner are left out, because the copy has another owner. So a private ACL is "".

import (
	"context"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"minikv/internal/s3client"
)

const (
	allUsers           = "URI http://acs.amazonaws.com/groups/global/AllUsers"
	authenticatedUsers = "URI http://acs.amazonaws.com/groups/global/AuthenticatedUsers"
)

// cannedACLs can be written together with the object. Other ACLs need a further request.
var cannedACLs = map[string]types.ObjectCannedACL{
	"READ " + allUsers:                         types.ObjectCannedACLPublicRead,
	"READ " + allUsers + "\nWRITE " + allUsers: types.ObjectCannedACLPublicReadWrite,
	"READ " + authenticatedUsers:               types.ObjectCannedACLAuthenticatedRead,
}

// granteeTypes maps the element that names a grantee to the grantee's type.
var granteeTypes = map[string]string{"ID": "CanonicalUser", "URI": "Group", "EmailAddress": "AmazonCustomerByEmail"}

func grantsOf(doc *element, bucketOwner string) string {
	var grants []string
	for _, g := range doc.child("AccessControlList").Children {
		for _, kind := range []string{"URI", "ID", "EmailAddress"} {
			grantee := g.child("Grantee").child(kind).Text
			if grantee == "" {
				continue
			}
			if kind != "ID" || grantee != doc.child("Owner").child("ID").Text && grantee != bucketOwner {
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
	s.owners.Store(bucket, doc.child("Owner").child("ID").Text)
	return grantsOf(doc, ""), nil
}

func (s *S3) writeObjectACL(ctx context.Context, bucket string, dst, src *Object) error {
	return s.writeACL(ctx, bucket, dst, src.ACL)
}

func (s *S3) writeBucketACL(ctx context.Context, bucket, grants string) error {
	return s.writeACL(ctx, bucket, new(Object), grants)
}

// writeACL replaces the ACL of an object, or of the bucket if the object has no key.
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

// aclObstacle holds grants back while the target lacks a setting that limits them at the source.
func (r *run) aclObstacle(p *pair, _ string) string {
	to, ok := r.to.(*S3)
	if ok && !p.settled && !r.readOnly() && (p.lacksBlock || p.lacksDeny) { // the setting may follow the objects
		p.deferred.Store(true)
	}
	switch {
	case !ok:
		return ""
	case to.lacks(propertyNamed(propertyACL)):
		return "the target does not have ACLs"
	case p.lacksBlock:
		return "a public access block may limit the ACL at the source, and the target does not have that block"
	case p.lacksDeny:
		return "a Deny of the bucket policy may limit the ACL at the source, and the target does not have that policy"
	}
	return ""
}
