package objects

import (
	"cmp"
	"context"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/telemetry/tracing"
	"minikv/proto/metapb"
)

// bucketAccess is a bucket row together with the settings from its documents that authorization and
// writes need. The zero value stands for no bucket.
type bucketAccess struct {
	*metapb.BucketRow
	rules     *iam.Rules // nil if the bucket has no access configuration
	logging   bucketconfig.Logging
	ownership bucketconfig.Ownership
	// encryption is the bucket's default encryption. If it is nil, the store's default applies.
	encryption *bucketconfig.Encryption

	objects *Objects        // reads objects for policy conditions; nil if they cannot be read
	ctx     context.Context // the request's context
	sources sourceRows      // if not nil, caches the rows that readObject reads
}

// loadAccess returns the bucketAccess for a bucket row, with the documents of the row's revision or
// a newer one.
func (o *Objects) loadAccess(ctx context.Context, row *metapb.BucketRow) (bucketAccess, error) {
	if row.GetRevision() == 0 {
		return bucketAccess{BucketRow: row, objects: o, ctx: ctx}, nil
	}
	set, err := o.documentsOf(ctx, row)
	if err != nil {
		return bucketAccess{}, err
	}
	return bucketAccess{row, bucketconfig.RulesOf(set), loggingOf(set), ownershipOf(row, set), encryptionOf(set), o, ctx, nil}, nil
}

// ownershipOf returns the Object Ownership in effect. Without ownership controls, a bucket that was
// created at format level 10 or later is ObjectWriter, and the owner of an older bucket owns every
// object. So does the owner of a bucket that never had a policy or an ACL, which saves reading
// objects to find their owner.
func ownershipOf(row *metapb.BucketRow, set bucketconfig.Set) bucketconfig.Ownership {
	o := bucketconfig.OwnershipOf(set)
	if o == "" && row.ObjectWriter && row.Shared {
		return bucketconfig.ObjectWriter
	}
	return o
}

func loggingOf(set bucketconfig.Set) bucketconfig.Logging {
	l, _ := set["logging"].(bucketconfig.Logging)
	return l
}

// readAccess reads the current row of a bucket and returns its bucketAccess.
func (o *Objects) readAccess(ctx context.Context, name object.Bucket) (bucketAccess, error) {
	row, err := o.bucket(ctx, name)
	if err != nil {
		return bucketAccess{}, err
	}
	return o.loadAccess(ctx, row)
}

// authorizeOnRow authorizes ask against a bucket row that a metadata read returned.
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

// authorizeRead authorizes a read against the result of an object lookup, and sets the owner and
// ACL of obj. If the object does not exist, the caller needs permission to list the bucket to learn
// that, and must not be explicitly denied the read.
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
	if err == nil && ask.Action == iam.GetObjectAttributes { // the attributes reveal what a GET would, so s3:GetObject is needed too
		err = ask.authorizeAction(iam.GetObject, ask.Key, b)
	}
	if err == nil && ask.Action == iam.GetObjectTagging {
		_, err = b.tagsOf(ask.object, ask.Key)
	}
	if obj.unfinished {
		return cmp.Or(err, errUnfinished)
	}
	if obj.Row != nil && !obj.Row.DeleteMarker {
		return err
	}
	if err == nil {
		return ask.mayLearnOwnKey(b)
	}
	if !lacksAllow(err) {
		return err
	}
	return ask.mayLearnExistence(b)
}

// mayLearnExistence authorizes s3:ListBucket with the request's key as the prefix, which a caller
// needs to learn whether that key exists.
func (a Ask) mayLearnExistence(b bucketAccess) error {
	prefix := []string{string(a.Key)}
	return a.withConditionKeys(func(key string) ([]string, bool) {
		if key != "s3:prefix" {
			return nil, false
		}
		return prefix, true
	}).authorizeAction(iam.ListBucket, "", b)
}

// Ruled returns a bucket with its access rules, for permission queries and simulations. It
// authorizes nothing, and returns errs.NoSuchBucket if there is no such bucket.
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
	Encryption string // the default for new objects: "", AES256 or aws:kms
	master     string // the name of the default KMS key, if any
}

// SettingsOf returns the settings of a bucket from a listing. It authorizes nothing, and returns
// errs.NoSuchBucket if the bucket has since been deleted.
func (o *Objects) SettingsOf(ctx context.Context, row *metapb.BucketRow) (Settings, error) {
	b, err := o.loadAccess(ctx, row)
	if err != nil {
		return Settings{}, err
	}
	s := Settings{Bucket: &iam.Bucket{Name: b.Name, Owner: b.Owner, Rules: b.rules}}
	switch {
	case b.encryption != nil && b.encryption.KMS:
		s.Encryption, s.master = s3.KMS, b.encryption.Master
	case b.encryption != nil || o.encrypt.Kind == object.SealedByStore:
		s.Encryption = s3.AES256
	}
	return s, nil
}
