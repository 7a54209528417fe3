package objects

import (
	"context"
	"strings"

	"minikv/gateway/iam"
	"minikv/gateway/iam/policy"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// objectAccess is the object of an ask as it was when it was read. Copies of the ask share it.
type objectAccess struct {
	read           bool
	row            *metapb.ObjectRow // nil: there is none
	acl            *iam.ACL
	usedInDecision bool              // its tags or owner were asked for, so that the answer holds for these only
	tagsFetchedFor *metapb.ObjectRow // the row whose tags were read from the origin

	tagsUnknown bool // a decision that depends on them is a refusal
}

func objectAccessOf(row *metapb.ObjectRow) *objectAccess {
	return &objectAccess{read: true, row: row, acl: aclOf(row.GetAcl())}
}

// setObject tells the ask, and its copies, what its object is.
func (a *Ask) setObject(row *metapb.ObjectRow) {
	if a.object == nil {
		a.object = new(objectAccess)
	}
	a.object.read, a.object.row, a.object.acl = true, row, aclOf(row.GetAcl())
}

func (l *objectAccess) grants() *iam.ACL {
	if l == nil {
		return nil
	}
	return l.acl
}

const existingTag = "s3:existingobjecttag/"

// conditionKeys gives the conditions of policies what the request can't tell: of the bucket and its
// object, which is read when a condition asks for its tags.
type conditionKeys struct {
	Ask
	bucket bucketAccess
	err    error // of the reading
}

func (f *conditionKeys) value(key string) []string {
	switch {
	case key == "s3:resourceaccount" || key == "aws:resourceaccount":
		if f.bucket.BucketRow == nil && f.Who.AccountID != "" { // a new bucket, or the list of the asker's
			return []string{f.Who.AccountID}
		}
		if owner := f.bucket.GetOwner(); owner != "" && f.Accounts != nil {
			if a := f.Accounts.ByID(owner); a != nil {
				return []string{a.AccountID}
			}
		}
		return nil
	case strings.HasPrefix(key, existingTag):
		return f.tag(key[len(existingTag):])
	case key == "s3:versionid": // also of a copy's source, and of each key that a bulk delete names
		if f.Version == "" {
			return nil
		}
		return []string{f.Version}
	case f.Facts == nil:
		return nil
	}
	return f.Facts(key)
}

func (f *conditionKeys) tag(name string) []string {
	if f.Key == "" {
		return nil
	}
	if f.object == nil {
		f.object = new(objectAccess)
	}
	if !f.object.read || f.object.tagsUnknown {
		if f.bucket.objects == nil || f.object.tagsUnknown {
			f.err = errs.E("objects.Ask", errs.AccessDenied, "the tags of the object are not known")
			return nil
		}
		if f.err = f.bucket.readObject(f.object, f.Key, f.Version); f.err != nil {
			return nil
		}
	}
	f.object.usedInDecision = true
	tags, err := f.bucket.tagsOf(f.object, f.Key)
	if err != nil {
		f.err = err
	}
	return tagValues(tags, name)
}

// tagValues returns the values of the tag that a condition key asks for.
func tagValues(tags []*metapb.Pair, asked string) (values []string) {
	for _, t := range tags {
		values = policy.AppendTag(values, asked, t.Name, t.Value)
	}
	return values
}

// readObject reads the object as it is now.
func (b bucketAccess) readObject(l *objectAccess, key object.Key, version string) error {
	row, known := b.sources[key]
	if !known || version != "" {
		obj, err := b.objects.stat(b.ctx, GetRequest{Bucket: object.Bucket(nameOf(b.BucketRow)), Key: key, Version: version})
		if err != nil {
			return err
		}
		row = obj.Row
		if b.sources != nil && version == "" {
			b.sources[key] = row
		}
	}
	l.read, l.row, l.acl = true, row, aclOf(row.GetAcl())
	return nil
}

// dependsOnObject says that the permit was given by the owner, the ACL or the tags of the object.
func (p *Permit) dependsOnObject() bool {
	l := p.ask.object
	return p.byObject || l != nil && l.usedInDecision
}

// objectDigest names the object by which the permit was given; nil: any will do.
func (p *Permit) objectDigest(ctx context.Context, o *Objects) []byte {
	if l := p.ask.object; p.dependsOnObject() && l != nil && l.read && o.raiseLevel(ctx, object.LevelIdentity) == nil {
		return object.Seen(l.row)
	}
	return nil
}
