package objects

import (
	"context"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// aclOf converts a stored ACL to an iam.ACL. A nil ACL, which is private, stays nil.
func aclOf(row *metapb.Acl) *iam.ACL {
	if row == nil {
		return nil
	}
	a := &iam.ACL{Grants: make([]iam.Grant, len(row.Grants))}
	for i, g := range row.Grants {
		a.Grants[i] = iam.Grant{ID: g.Id, Group: iam.Group(g.Group), Permission: iam.Permission(g.Permission)}
	}
	return a
}

func protoACL(a *iam.ACL) *metapb.Acl {
	if a == nil {
		return nil
	}
	row := &metapb.Acl{Grants: make([]*metapb.Grant, len(a.Grants))}
	for i, g := range a.Grants {
		row.Grants[i] = &metapb.Grant{Id: g.ID, Group: uint32(g.Group), Permission: uint32(g.Permission)}
	}
	return row
}

// TakesNoACL reports whether the bucket's ownership is BucketOwnerEnforced, which disables ACLs.
func (p *Permit) TakesNoACL() bool { return p.bucket.takesNoACL() }

func (b bucketAccess) takesNoACL() bool { return b.rules != nil && b.rules.Enforced }

// ACL returns the effective ACL of the permit's bucket, or nil if the bucket is private or its ACL
// is ignored.
func (p *Permit) ACL() *iam.ACL {
	if p.bucket.rules == nil {
		return nil
	}
	return p.bucket.rules.Counting(p.bucket.rules.ACL)
}

// PutACL replaces an object's ACL with the one that choose returns for the object. A nil ACL makes
// the object private. Only the version fields of the result are guaranteed to be set. PutACL
// returns errs.NoSuchKey if there is no object, a *Denied if the request is refused, and
// errs.Unavailable if an object with a different owner replaced it during the call.
func (o *Objects) PutACL(ctx context.Context, ask Ask, choose func(*Object) (*iam.ACL, error)) (*metapb.PutResult, error) {
	const op = "objects.PutACL"
	if err := ask.requireAction(iam.PutObjectACL); err != nil {
		return nil, err
	}
	var to *iam.ACL
	owner := ""
	for try := 1; ; try++ {
		obj, err := o.Stat(ctx, ask, GetRequest{Version: ask.Version})
		switch {
		case err != nil:
		case try == 1:
			owner = obj.Owner
			to, err = choose(obj)
			to = normalizeACL(to, owner, obj.Bucket.Owner)
		case obj.Owner != owner:
			err = errs.E(op, errs.Unavailable, "the object's owner has changed")
		}
		if err != nil {
			return nil, err
		}
		cmd := &metapb.PutAcl{Key: string(ask.Key), Version: ask.Version, Acl: protoACL(to)}
		// The object's own ACL may be what allows this request, so the command must fail if that ACL
		// changes first.
		if ask.Who.CanonicalID != obj.Bucket.Owner {
			cmd.By = obj.Row.GetAcl()
		}
		p := Permit{ask: ask, callerRules: ask.Who.Rules()}
		p.ask.object = objectAccessOf(obj.Row)
		if p.bucket, err = o.loadAccess(ctx, obj.Bucket); err != nil {
			return nil, err
		}
		ask := p.ask
		err = o.authorizeWith(ctx, &p, func(b bucketAccess) error {
			if err := ask.authorize(b); err != nil {
				return err
			}
			return bucketconfig.AllowedACL(to, b.rules)
		})
		if err != nil {
			return nil, err
		}
		if to == nil && obj.Row.GetAcl() == nil {
			// The object is already private.
			return &metapb.PutResult{
				Versioning: obj.Bucket.Versioning, Version: obj.Row.GetVersion(), NullVersion: obj.Row.GetNullVersion(), Uuid: obj.Row.GetUuid(),
			}, nil
		}
		res, _, err := o.propose(ctx, op, func() *metapb.Command {
			cmd.Bucket, cmd.Seen = p.ref(), p.objectDigest()
			return &metapb.Command{Op: &metapb.Command_PutAcl{PutAcl: cmd}}
		}, &p)
		if !errs.Is(err, errs.SourceChanged) || try == openTriesMax {
			return res.GetPut(), err
		}
	}
}

// AllowSource is like Allow for the source of a copy. If the bucket's rules do not allow the read,
// it also consults the ACL of the source object.
func (o *Objects) AllowSource(ctx context.Context, ask Ask) (Permit, error) {
	p, err := o.Allow(ctx, ask)
	if !errs.Is(err, errs.AccessDenied) {
		return p, err
	}
	obj, err := o.Stat(ctx, ask, GetRequest{Version: ask.Version})
	if err != nil {
		return Permit{}, err
	}
	if obj.Row == nil || obj.Row.DeleteMarker {
		return Permit{}, errs.E("objects.AllowSource", errs.NoSuchKey, "the copy source does not exist")
	}
	b, err := o.loadAccess(ctx, obj.Bucket)
	if err != nil {
		return Permit{}, err
	}
	ask.object = objectAccessOf(obj.Row)
	p, err = grant(b, ask)
	p.byObject = true
	return p, err
}

// checkUploadACL refuses to complete an upload with a public ACL if the bucket has turned on
// BlockPublicAcls since the upload began.
func (o *Objects) checkUploadACL(ctx context.Context, t *UploadTarget) error {
	as := *t
	return o.authorizeWith(ctx, &t.Permit, func(b bucketAccess) error {
		if err := as.recheck(b); err != nil || b.rules == nil || !b.rules.NotPublicACL {
			return err
		}
		up, err := o.openUpload(ctx, &as)
		if errs.Is(err, errs.NoSuchUpload) { // this may be the retry of a completion whose response was lost
			return nil
		}
		if err != nil {
			return err
		}
		return bucketconfig.AllowedACL(aclOf(up.Acl), &iam.Rules{NotPublicACL: true})
	})
}
