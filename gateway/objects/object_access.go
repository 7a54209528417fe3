package objects

import (
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/policy"
	"minikv/proto/metapb"
)

// objectAccess holds the state of an object that authorization depends on: its ACL, owner and tags.
// It is loaded on demand, and copies of an Ask share it.
type objectAccess struct {
	read           bool
	row            *metapb.ObjectRow // nil if the object does not exist
	acl            *iam.ACL
	usedInDecision bool              // a decision used the tags or owner, and is valid only for this row
	tagsFetchedFor *metapb.ObjectRow // the row whose tags were fetched from the origin

	tagsUnknown bool // any decision that needs the tags must be a refusal
}

func objectAccessOf(row *metapb.ObjectRow) *objectAccess {
	return &objectAccess{read: true, row: row, acl: aclOf(row.GetAcl())}
}

// setObject records row as the object of the authorization request and of the copies that share its
// objectAccess.
func (a *Ask) setObject(row *metapb.ObjectRow) {
	if a.object == nil {
		a.object = new(objectAccess)
	}
	a.object.setRow(row)
}

// setRow records the result of reading the object. row is nil if there is no object.
func (l *objectAccess) setRow(row *metapb.ObjectRow) {
	l.read = true
	l.row = row
	l.acl = aclOf(row.GetAcl())
}

func (l *objectAccess) grants() *iam.ACL {
	if l == nil {
		return nil
	}
	return l.acl
}

const existingTag = "s3:existingobjecttag/"

// conditionKeys adds the condition keys that depend on the bucket or the object to those of the
// request. It reads the object only if a policy refers to its tags.
type conditionKeys struct {
	Ask
	bucket bucketAccess
	err    error // set if the object's tags could not be read
}

func (f *conditionKeys) value(key string) []string {
	switch {
	case key == "s3:resourceaccount" || key == "aws:resourceaccount":
		if f.bucket.BucketRow == nil && f.Who.AccountID != "" { // creating a bucket, or listing the caller's buckets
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
	case key == "s3:versionid": // also set for a copy's source and for each key of a bulk delete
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

// tagValues returns the values of the tags whose names equal asked, ignoring case.
func tagValues(tags []*metapb.Pair, asked string) (values []string) {
	for _, t := range tags {
		values = policy.AppendTag(values, asked, t.Name, t.Value)
	}
	return values
}

// readObject reads an object's row into l. If b.sources is set, it reads the current object of each
// key only once.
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
	l.setRow(row)
	return nil
}

// dependsOnObject reports whether the permit was granted on the basis of the object's owner, ACL or
// tags.
func (p *Permit) dependsOnObject() bool {
	l := p.ask.object
	return p.byObject || (l != nil && l.usedInDecision)
}

// objectDigest returns the object.Seen digest of the object that the permit depends on, so that the
// coordinator refuses the write if that object has changed. It returns nil if the permit does not
// depend on the object.
func (p *Permit) objectDigest() []byte {
	if l := p.ask.object; p.dependsOnObject() && l != nil && l.read {
		return object.Seen(l.row)
	}
	return nil
}
