package objects

import (
	"context"
	"errors"
	"path"
	"strings"

	"minikv/gateway/documents"
	"minikv/gateway/iam"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// ownerOf is who owns an object or upload whose row names an owner.
func (b bucketAccess) ownerOf(named string) string {
	if named == "" || !b.ownership.Writers() {
		return b.GetOwner()
	}
	return named
}

// setEffectiveOwner puts the owner into a row that is to be shown.
func (b bucketAccess) setEffectiveOwner(named *string) {
	if owner := b.ownerOf(*named); owner != *named { // else readers may share it
		*named = owner
	}
}

// ownerAndACL says who will own what the asker writes into the bucket, and which ACL it gets. Who
// has no account owns nothing.
func (a *Ask) ownerAndACL(b bucketAccess, acl *iam.ACL) (owner string, got *iam.ACL) {
	owner = b.GetOwner()
	if b.ownership.Writers() && a.Who.Owns() && !(b.ownership == documents.BucketOwnerPreferred && isBucketOwnerFullControl(acl)) {
		owner = a.Who.CanonicalID
	}
	return owner, normalizeACL(acl, owner, b.GetOwner())
}

// mayWriteWithACL authorizes the ACL of a new object that owner will own. An anonymous writer does
// not own the object, so that the bucket's owner can read it, but may choose its ACL like any other
// writer unless a policy denies that. Buckets from before format level 10 need an explicit Allow.
func (a Ask) mayWriteWithACL(owner string, b bucketAccess) error {
	a.owner = owner
	if a.Who == iam.Anonymous && b.GetObjectWriter() && b.ownership.Writers() {
		unlogged := a
		unlogged.Heard, unlogged.Terms = nil, nil
		var denied *Denied
		if errors.As(unlogged.authorizeAction(iam.PutObjectACL, a.Key, b), &denied) && !denied.final {
			return nil
		}
	}
	return a.authorizeAction(iam.PutObjectACL, a.Key, b)
}

// isBucketOwnerFullControl says whether the ACL is bucket-owner-full-control.
func isBucketOwnerFullControl(a *iam.ACL) bool {
	return a != nil && len(a.Grants) == 2 && a.Grants[1] == iam.Grant{Group: iam.BucketOwner, Permission: iam.FullControl}
}

// normalizeACL is an ACL as the row of an object has it that owner owns.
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

// ownerAndACL is makes for the permit of a write, as its command says it.
func (p *Permit) ownerAndACL(acl *iam.ACL) (owner string, got *metapb.Acl) {
	owner, acl = p.ask.ownerAndACL(p.bucket, acl)
	return owner, protoACL(acl)
}

// initiator names who begins an upload that will be owner's; "": owner does, or nobody keeps it.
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

// startedBy is the initiator that listings show for an upload whose object owner will own. It is
// nil if that is owner itself, or if the store's format level cannot hold it.
func (o *Objects) startedBy(who *iam.Account, owner string) *metapb.Principal {
	switch rights := who.Rights(); {
	case !o.HasLevel(object.LevelLimits) || who.CanonicalID == "":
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

// objectOwner finds who owns what an ask is about, where that may be another account than the
// bucket's: then the object is read, unless it was. "": the bucket's owner does.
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

// AllowAbort is Allow for who aborts an upload: who began it may, too.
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
