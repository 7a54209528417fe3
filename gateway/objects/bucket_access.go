package objects

import (
	"context"
	"errors"

	"minikv/gateway/documents"
	"minikv/gateway/iam"
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/tracing"
	"minikv/proto/metapb"
)

// bucketAccess is a bucket with what its documents say about who may do what. The zero value is
// none.
type bucketAccess struct {
	*metapb.BucketRow
	rules     *iam.Rules // nil: none
	logging   documents.Logging
	ownership documents.Ownership
	// encryption is of new objects; nil: as the store has it.
	encryption *documents.Encryption

	objects *Objects        // reads what conditions ask of its objects; nil: that is not known
	ctx     context.Context // of the request
	sources sourceRows      // nil: every look reads the object again
}

// loadAccess finds the rules of a bucket as a read has found it: of its revision, or a newer one.
func (o *Objects) loadAccess(ctx context.Context, row *metapb.BucketRow) (bucketAccess, error) {
	if row.GetRevision() == 0 {
		return bucketAccess{BucketRow: row, objects: o, ctx: ctx}, nil
	}
	set, err := o.documentsOf(ctx, row)
	if err != nil {
		return bucketAccess{}, err
	}
	return bucketAccess{row, documents.RulesOf(set), loggingOf(set), ownershipOf(row, set), encryptionOf(set), o, ctx, nil}, nil
}

// ownershipOf is the ownership in effect. Without ownership controls, a bucket that was created at
// format level 10 or later is ObjectWriter, and the owner of an older bucket owns every object. So
// does the owner of a bucket that was never shared, which saves reading objects for their owner.
func ownershipOf(row *metapb.BucketRow, set documents.Set) documents.Ownership {
	o := documents.OwnershipOf(set)
	if o == "" && row.ObjectWriter && row.Shared {
		return documents.ObjectWriter
	}
	return o
}

func loggingOf(set documents.Set) documents.Logging {
	l, _ := set["logging"].(documents.Logging)
	return l
}

func (o *Objects) readAccess(ctx context.Context, name object.Bucket) (bucketAccess, error) {
	row, err := o.bucket(ctx, name)
	if err != nil {
		return bucketAccess{}, err
	}
	return o.loadAccess(ctx, row)
}

// authorizeOnRow answers an ask for its bucket as a read has found it.
func (o *Objects) authorizeOnRow(ctx context.Context, ask *Ask, row *metapb.BucketRow) error {
	if nameOf(row) != string(ask.Bucket) {
		return errs.E("objects.judge", errs.AccessDenied, "a row of the bucket %q", row.GetName())
	}
	b, err := o.loadAccess(ctx, row)
	if err != nil {
		return err
	}
	return ask.authorize(b)
}

// authorizeRead answers an ask for an object that was looked for. Who may not list the bucket is
// not told that there is none; who may is, unless he is denied to look.
func (o *Objects) authorizeRead(ctx context.Context, ask *Ask, obj *Object) (err error) {
	ctx, span := tracing.Start(ctx, "authorize")
	defer func() { span.Text("minikv.action", string(ask.Action)).End(err) }()
	b, err := o.loadAccess(ctx, obj.Bucket)
	if err != nil {
		return err
	}
	ask.object = objectAccessOf(obj.Row)
	obj.Owner = b.ownerOf(obj.Row.GetOwner())
	obj.TakesNoACL, obj.ACL = b.takesNoACL(), b.rules.Counting(ask.object.acl)
	err = ask.authorize(b)
	if err == nil && ask.Action == iam.GetObjectAttributes { // which are those that a GET tells
		err = ask.authorizeAction(iam.GetObject, ask.Key, b)
	}
	if err == nil && ask.Action == iam.GetObjectTagging {
		_, err = b.tagsOf(ask.object, ask.Key)
	}
	if obj.Row != nil && !obj.Row.DeleteMarker {
		return err
	}
	if no := (*Denied)(nil); err != nil && (!errors.As(err, &no) || no.final) {
		return err
	}
	return ask.mayLearnExistence(b)
}

// mayLearnExistence asks for the right to learn whether the ask's key is in the bucket.
func (a Ask) mayLearnExistence(b bucketAccess) error {
	prefix := []string{string(a.Key)}
	return a.withConditionKeys(func(key string) ([]string, bool) {
		if key != "s3:prefix" {
			return nil, false
		}
		return prefix, true
	}).authorizeAction(iam.ListBucket, "", b)
}

// Ruled is a bucket as decisions know it, for questions about what somebody may do.
// errs.NoSuchBucket.
func (o *Objects) Ruled(ctx context.Context, name string) (*iam.Bucket, error) {
	b, err := o.readAccess(object.WithCaller(ctx, nil), object.Bucket(name))
	if err != nil {
		return nil, err
	}
	return &iam.Bucket{Name: b.Name, Owner: b.Owner, Rules: b.rules}, nil
}

// Settings are the access rules and the default encryption of a bucket.
type Settings struct {
	Bucket     *iam.Bucket
	Encryption string // of new objects: "", AES256 or aws:kms
}

// SettingsOf reads the settings of a listed bucket. It authorizes nothing. errs.NoSuchBucket.
func (o *Objects) SettingsOf(ctx context.Context, row *metapb.BucketRow) (Settings, error) {
	b, err := o.loadAccess(ctx, row)
	if err != nil {
		return Settings{}, err
	}
	s := Settings{Bucket: &iam.Bucket{Name: b.Name, Owner: b.Owner, Rules: b.rules}}
	switch {
	case b.encryption != nil && b.encryption.KMS:
		s.Encryption = s3.KMS
	case b.encryption != nil || o.encrypt.Kind == object.SealedByStore:
		s.Encryption = s3.AES256
	}
	return s, nil
}
