package bucketconfig

import (
	"minikv/gateway/auth/iam"
	"minikv/gateway/s3"
)

// ACL is a bucket's access control list. A private ACL is not stored.
type ACL struct{ *iam.ACL }

// AppendXML implements Document. The XML omits the owner, which is stored in the bucket's row.
func (a *ACL) AppendXML(dst []byte) []byte {
	return s3.AppendACL(dst, a.ACL, "", func(string) string { return "" })
}

func parseACL(body []byte) (Document, error) {
	a, err := s3.ParseACL(body, "", nil)
	if a == nil || err != nil {
		return nil, err
	}
	return &ACL{a}, nil
}

// RulesOf collects the access configuration from a bucket's documents. It returns nil if the bucket
// has none.
func RulesOf(set Set) *iam.Rules {
	p, _ := set["policy"].(*Policy)
	acl, _ := set["acl"].(*ACL)
	block, _ := set["publicAccessBlock"].(PublicAccessBlock)
	r := &iam.Rules{
		Enforced: OwnershipOf(set) == BucketOwnerEnforced, IgnorePublic: block.Has("IgnorePublicAcls"),
		Restricted: block.Has("RestrictPublicBuckets"), NotPublic: block.Has("BlockPublicPolicy"), NotPublicACL: block.Has("BlockPublicAcls"),
	}
	_, r.RequesterPays = set["requestPayment"].(RequesterPays)
	if p != nil {
		r.Policy = p.Policy
	}
	if acl != nil {
		r.ACL = acl.ACL
	}
	if *r == (iam.Rules{}) {
		return nil
	}
	return r
}

// Allowed checks whether a bucket with the rules r may store the document d. It returns 403
// AccessDenied if the public access block forbids d, and a 400 error if d would combine ACLs with
// BucketOwnerEnforced.
func Allowed(d Document, r *iam.Rules) error {
	if r == nil {
		return nil
	}
	switch d := d.(type) {
	case *Policy:
		if r.NotPublic && d.Public() {
			return s3.NewError(s3.CodeAccessDenied, "Access Denied: public policies are blocked by the bucket's public access block.")
		}
	case *ACL:
		return AllowedACL(d.ACL, r)
	case Ownership:
		if d == BucketOwnerEnforced && r.ACL.Shared() {
			return s3.NewError(s3.CodeInvalidBucketAclWithObjectOwnership, "")
		}
	}
	return nil
}

// AllowedACL checks a new ACL of a bucket or an object against the bucket's ownership controls and
// public access block.
func AllowedACL(a *iam.ACL, r *iam.Rules) error {
	switch {
	case a == nil || r == nil:
	case r.Enforced:
		return s3.NewError(s3.CodeAccessControlListNotSupported, "")
	case r.NotPublicACL && a.Public():
		return s3.NewError(s3.CodeAccessDenied, "Access Denied: public ACLs are blocked by the bucket's public access block.")
	}
	return nil
}
