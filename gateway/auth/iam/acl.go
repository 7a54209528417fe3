package iam

import (
	"slices"

	"minikv/internal/policy"
)

// ACL is the access control list of a bucket or an object. A nil ACL is private, which is the
// default.
type ACL struct{ Grants []Grant }

// Grant gives a permission to an account or to a predefined group.
type Grant struct {
	ID         string // the grantee's canonical ID; if ID and Group are both zero, the owner
	Group      Group
	Permission Permission
}

// Group is a predefined group of grantees. The numbers match proto/meta_common.proto.
type Group uint32

// These are the values of Group.
const (
	AllUsers           Group = 1 // everybody, including anonymous callers
	AuthenticatedUsers Group = 2 // any caller that signed its request, from any account
	LogDelivery        Group = 3
	BucketOwner        Group = 4 // the owner of the object's bucket; stored as a grant to its ID
)

// Permission is a bit mask of ACL permissions. The numbers match proto/meta_common.proto.
type Permission uint32

// These are the values of Permission.
const (
	Read        Permission = 1
	Write       Permission = 2
	ReadACP     Permission = 4
	WriteACP    Permission = 8
	FullControl            = Read | Write | ReadACP | WriteACP
)

// IsPrivate reports whether the ACL only grants the owner full control.
func (a *ACL) IsPrivate() bool {
	return a == nil || (len(a.Grants) == 1 && a.Grants[0] == Grant{Permission: FullControl})
}

// Public reports whether the ACL has a grant to AllUsers or AuthenticatedUsers.
func (a *ACL) Public() bool {
	return a != nil && slices.ContainsFunc(a.Grants, func(g Grant) bool { return g.Group == AllUsers || g.Group == AuthenticatedUsers })
}

// Shared reports whether the ACL has a grant to anyone but the owner.
func (a *ACL) Shared() bool {
	return a != nil && slices.ContainsFunc(a.Grants, func(g Grant) bool { return g.ID != "" || g.Group != 0 })
}

// grantsTo checks whether the ACL's grants together give all of permission p to a caller that is
// not the owner. It returns policy.Itself if grants to groups suffice, policy.Account if a grant to
// the caller's account is needed, and otherwise policy.NotNamed.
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

// These tables map each action that an object's or a bucket's ACL can allow to the permission that
// it requires. WRITE on a bucket covers all steps of a multipart upload. WRITE on an object has no
// effect.
//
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

// objectOwnerActions lists the actions that an object's owner may perform on it in another
// account's bucket. For those that are also in objectACLPermissions, neither owning the bucket nor
// the bucket policy gives access to such an object.
//
// Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/about-object-ownership.html
var objectOwnerActions = map[Action]bool{
	GetObject: true, GetObject.OnVersion(): true, GetObjectACL: true, GetObjectACL.OnVersion(): true,
	PutObjectACL: true, PutObjectACL.OnVersion(): true, GetObjectAttributes: true, GetObjectAttributes.OnVersion(): true,
	GetObjectTagging: true, GetObjectTagging.OnVersion(): true,
}

// initiatorActions lists the actions that the initiator of a multipart upload may perform on it.
var initiatorActions = map[Action]bool{AbortMultipartUpload: true, ListUploadParts: true}

// OfOwner reports whether the authorization of an action depends on who owns the object.
func OfOwner(a Action) bool { return objectOwnerActions[a] }

// ByObject reports whether an object's ACL can allow the action. If so, the action cannot be
// refused on the bucket's rules alone.
func ByObject(a Action) bool { return objectACLPermissions[a] != 0 }

// Counting returns the effective ACL: a itself, or nil if the bucket's ownership controls or public
// access block make it ignore a.
func (r *Rules) Counting(a *ACL) *ACL {
	if a == nil || r == nil {
		return a
	}
	if r.Enforced || (r.IgnorePublic && a.Public()) {
		return nil
	}
	return a
}

// Public reports whether the bucket has a public policy or an effective public ACL.
func (r *Rules) Public() bool {
	if r == nil {
		return false
	}
	publicPolicy := r.Policy != nil && r.Policy.Public()
	return publicPolicy || r.Counting(r.ACL).Public()
}
