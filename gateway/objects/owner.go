package objects

import (
	"context"
	"path"
	"slices"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// ownerOf returns the effective owner of an object or upload whose row records the owner named.
// That is the bucket's owner unless the bucket lets writers own objects.
func (b bucketAccess) ownerOf(named string) string {
	if named == "" || !b.ownership.Writers() {
		return b.GetOwner()
	}
	return named
}

// setEffectiveOwner replaces the owner field of a row with the effective owner, before the row is
// shown to a client.
func (b bucketAccess) setEffectiveOwner(named *string) {
	if owner := b.ownerOf(*named); owner != *named { // skip a needless write, since other readers may share the row
		*named = owner
	}
}

// ownerAndACL returns the owner and the normalized ACL of an object that the caller writes into the
// bucket. Anonymous callers and services never own objects.
func (a *Ask) ownerAndACL(b bucketAccess, acl *iam.ACL) (owner string, got *iam.ACL) {
	owner = b.GetOwner()
	if b.ownership.Writers() && a.Who.Owns() && !(b.ownership == bucketconfig.BucketOwnerPreferred && isBucketOwnerFullControl(acl)) {
		owner = a.Who.CanonicalID
	}
	return owner, normalizeACL(acl, owner, b.GetOwner())
}

// mayGiveACL checks the requested ACL of a new object against the bucket's rules and the caller's
// permissions.
func (a Ask) mayGiveACL(acl *iam.ACL, b bucketAccess) error {
	owner, gets := a.ownerAndACL(b, acl)
	if err := bucketconfig.AllowedACL(gets, b.rules); err != nil || gets == nil {
		return err
	}
	a.owner = owner
	if a.isVisitorWhoChooses(gets, b) && lacksAllow(a.unlogged().authorizeAction(iam.PutObjectACL, a.Key, b)) {
		return nil
	}
	return a.authorizeAction(iam.PutObjectACL, a.Key, b)
}

// isVisitorWhoChooses reports whether an anonymous writer may give its object an ACL unless that is
// denied. It does not own the object, so that the bucket's owner can read it. It may grant to
// others only if the bucket's ACL lets it write, because a policy gives only the actions that it
// names.
func (a *Ask) isVisitorWhoChooses(acl *iam.ACL, b bucketAccess) bool {
	if a.Who != iam.Anonymous || !b.GetObjectWriter() || !b.ownership.Writers() {
		return false
	}
	grantsToOthers := slices.ContainsFunc(acl.Grants, func(g iam.Grant) bool { return g.Group != 0 || g.ID != "" })
	return !grantsToOthers || b.rules.LetsAnyoneWrite()
}

// isBucketOwnerFullControl reports whether a is the canned ACL bucket-owner-full-control.
func isBucketOwnerFullControl(a *iam.ACL) bool {
	return a != nil && len(a.Grants) == 2 && a.Grants[1] == iam.Grant{Group: iam.BucketOwner, Permission: iam.FullControl}
}

// normalizeACL converts an ACL to the form that is stored with an object of the given owner. The
// group BucketOwner becomes that account's ID, the object's owner becomes the empty ID, and a
// private ACL becomes nil.
func normalizeACL(a *iam.ACL, owner, bucketOwner string) *iam.ACL {
	if a == nil {
		return nil
	}
	own := &iam.ACL{Grants: make([]iam.Grant, 0, len(a.Grants))}
	for _, g := range a.Grants {
		if g.Group == iam.BucketOwner {
			if owner == bucketOwner {
				continue
			}
			g.Group, g.ID = 0, bucketOwner
		}
		if g.ID == owner {
			g.ID = ""
		}
		own.Grants = append(own.Grants, g)
	}
	if own.IsPrivate() {
		return nil
	}
	return own
}

// ownerAndACL returns the owner and the ACL of the object that the permit's write creates, in the
// form that a command takes.
func (p *Permit) ownerAndACL(acl *iam.ACL) (owner string, got *metapb.Acl) {
	owner, acl = p.ask.ownerAndACL(p.bucket, acl)
	return owner, protoACL(acl)
}

// initiator returns the canonical ID to record as the initiator of an upload whose object owner
// will own. It returns "" if the caller is that owner, cannot own objects, or the bucket does not
// let writers own objects.
func (p *Permit) initiator(owner string) string {
	if who := p.ask.Who; p.bucket.ownership.Writers() && who.Owns() && who.CanonicalID != owner {
		return who.CanonicalID
	}
	return ""
}

// HasLevel reports whether the store is at a format level or above it.
func (o *Objects) HasLevel(level uint32) bool {
	return o.meta.Layout().GetCluster().GetLevel() >= level
}

// startedBy returns the initiator that listings show for an upload whose object owner will own. It
// returns nil if the caller is owner itself.
func startedBy(who *iam.Account, owner string) *metapb.Principal {
	switch rights := who.Rights(); {
	case who.CanonicalID == "":
		return nil
	case rights != nil && rights.Role != "":
		_, roleAndSession, _ := strings.Cut(rights.ARN, "/")
		return &metapb.Principal{Id: rights.ARN, Name: roleAndSession}
	case rights != nil && rights.ARN != "" && !rights.Root:
		return &metapb.Principal{Id: rights.ARN, Name: path.Base(rights.ARN)}
	case who.CanonicalID == owner:
		return nil
	}
	return &metapb.Principal{Id: who.CanonicalID, Name: who.DisplayName}
}

// objectOwner returns the owner of the request's object if that can differ from the bucket's owner
// and affects the action. It reads the object if necessary. An empty result stands for the bucket's
// owner.
func (a *Ask) objectOwner(b bucketAccess, action iam.Action) (string, error) {
	switch {
	case !b.ownership.Writers():
		return "", nil
	case a.owner != "":
		return a.owner, nil
	case a.Key == "" || !iam.OfOwner(action):
		return "", nil
	}
	if a.object == nil {
		a.object = new(objectAccess)
	}
	if !a.object.read {
		if err := b.readObject(a.object, a.Key, a.Version); err != nil {
			return "", err
		}
	}
	a.object.usedInDecision = true
	return a.object.row.GetOwner(), nil
}

// AllowAbort is like Allow for aborting a multipart upload. It also allows the account that
// initiated the upload.
func (o *Objects) AllowAbort(ctx context.Context, ask Ask, id UploadID) (Permit, error) {
	p, err := o.Allow(ctx, ask)
	if !errs.Is(err, errs.AccessDenied) || !ask.Who.Owns() {
		return p, err
	}
	a, failed := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_GetUpload{GetUpload: &metapb.GetUploadQuery{
		Bucket: string(ask.Bucket), Key: string(ask.Key), UploadId: id[:],
	}}})
	if failed != nil {
		return Permit{}, failed
	}
	up := a.GetGetUpload()
	if up.GetUpload() == nil {
		return Permit{}, err
	}
	b, failed := o.loadAccess(ctx, up.Bucket)
	if failed != nil {
		return Permit{}, failed
	}
	ask.owner = up.Upload.Initiator
	return grant(b, ask)
}
