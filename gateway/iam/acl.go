package iam

import (
	"slices"

	"minikv/gateway/iam/policy"
)

// ACL is what a bucket or an object grants. nil: it is private, as everything begins.
type ACL struct{ Grants []Grant }

// Grant gives a permission to an account or to a group of them.
type Grant struct {
	ID         string // canonical id of an account; "" without a Group: the owner
	Group      Group
	Permission Permission
}

// Group is who a grant means that names no account. The numbers are those of proto/meta.proto.
type Group uint32

// The groups.
const (
	AllUsers           Group = 1 // anonymous ones, too
	AuthenticatedUsers Group = 2 // whoever has signed, of any account
	LogDelivery        Group = 3
	BucketOwner        Group = 4 // of the bucket that the object goes to; stored by id
)

// Permission is a sum of those below. The numbers are those of proto/meta.proto.
type Permission uint32

// The permissions.
const (
	Read        Permission = 1
	Write       Permission = 2
	ReadACP     Permission = 4
	WriteACP    Permission = 8
	FullControl            = Read | Write | ReadACP | WriteACP
)

// IsPrivate says whether the ACL says no more than that the owner has full control.
func (a *ACL) IsPrivate() bool {
	return a == nil || len(a.Grants) == 1 && a.Grants[0] == Grant{Permission: FullControl}
}

// Public says whether the ACL grants anything to everybody, or to everybody with a key.
func (a *ACL) Public() bool {
	return a != nil && slices.ContainsFunc(a.Grants, func(g Grant) bool { return g.Group == AllUsers || g.Group == AuthenticatedUsers })
}

// Shared says whether the ACL grants anything to others than the owner.
func (a *ACL) Shared() bool {
	return a != nil && slices.ContainsFunc(a.Grants, func(g Grant) bool { return g.ID != "" || g.Group != 0 })
}

// grantsTo says whether somebody who does not own it has all of a permission, perhaps by several
// grants: as one of a group, or only because it names the account.
func (a *ACL) grantsTo(who *Account, p Permission) policy.Named {
	var group, account Permission
	for i := 0; a != nil && i < len(a.Grants); i++ {
		switch g := &a.Grants[i]; {
		case g.Group == AllUsers, g.Group == AuthenticatedUsers && who != Anonymous, g.Group == LogDelivery && who == LogService:
			group |= g.Permission
		case g.ID != "" && g.ID == who.CanonicalID && who != Anonymous:
			account |= g.Permission
		}
	}
	switch {
	case p == 0 || (group|account)&p != p:
		return policy.NotNamed
	case group&p == p:
		return policy.Itself
	}
	return policy.Account
}

// What ACLs let others do. WRITE of a bucket is all that an upload in parts takes, and means
// nothing on an object.
// Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/acl-overview.html#permissions
var (
	objectACLPermissions = map[Action]Permission{
		GetObject: Read, GetObject.OnVersion(): Read, GetObjectACL: ReadACP, GetObjectACL.OnVersion(): ReadACP,
		PutObjectACL: WriteACP, PutObjectACL.OnVersion(): WriteACP,
	}
	bucketACLPermissions = map[Action]Permission{
		ListBucket: Read, ListBucketVersions: Read, ListUploads: Read,
		PutObject: Write, DeleteObject: Write, AbortMultipartUpload: Write, ListUploadParts: Write,
		GetBucketACL: ReadACP, PutBucketACL: WriteACP,
	}
)

// objectOwnerActions is what the owner of an object may do with it in a bucket of another account.
// What ACLs open, too, is closed there to the bucket's owner, and to whom its policy allows it.
// Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/about-object-ownership.html
var objectOwnerActions = map[Action]bool{
	GetObject: true, GetObject.OnVersion(): true, GetObjectACL: true, GetObjectACL.OnVersion(): true,
	PutObjectACL: true, PutObjectACL.OnVersion(): true, GetObjectAttributes: true, GetObjectAttributes.OnVersion(): true,
	GetObjectTagging: true, GetObjectTagging.OnVersion(): true,
}

// initiatorActions is what who began an upload may do with it.
var initiatorActions = map[Action]bool{AbortMultipartUpload: true, ListUploadParts: true}

// OfOwner says whether it counts for the action who owns the object.
func OfOwner(a Action) bool { return objectOwnerActions[a] }

// ByObject says whether the ACL of an object may allow the action: then it is no refusal yet that
// the bucket does not.
func ByObject(a Action) bool { return objectACLPermissions[a] != 0 }

// Counting is the ACL if it counts in the bucket, else nil.
func (r *Rules) Counting(a *ACL) *ACL {
	if a == nil || r != nil && (r.Enforced || r.IgnorePublic && a.Public()) {
		return nil
	}
	return a
}

// Public says whether the rules open the bucket to everybody.
func (r *Rules) Public() bool {
	return r != nil && (r.Policy != nil && r.Policy.Public() || r.Counting(r.ACL).Public())
}
