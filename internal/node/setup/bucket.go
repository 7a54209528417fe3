package setup

import (
	"context"
	"errors"
	"fmt"

	"minikv/gateway/auth/iam"
	"minikv/gateway/identity"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// The kind and the properties of the items of buckets. Other documents have their names in S3.
const (
	kindBucket = "bucket"

	propertyVersioning = "versioning"
	propertyLock       = "object lock"
	propertyRetention  = "default retention"
	propertyPublic     = "anonymous access"
	propertyQuota      = "quota"
)

var errForeignBucket = errors.New("the bucket belongs to another account; declare another name")

func (w *Worker) rootAsk(action iam.Action, bucket string) objects.Ask {
	return objects.Ask{Who: w.Root, Action: action, Bucket: object.Bucket(bucket)}
}

// serviceAsk returns an authorization request for the server itself to read a bucket, which no
// policy can deny.
func serviceAsk(bucket string) objects.Ask {
	return objects.Ask{Who: iam.Service, Action: iam.ListBucket, Bucket: object.Bucket(bucket)}
}

// ownBucket returns the row of a bucket that root owns.
func (w *Worker) ownBucket(ctx context.Context, name string) (*metapb.BucketRow, error) {
	row, err := w.Objects.Bucket(ctx, serviceAsk(name))
	if err == nil && row.Owner != w.Root.CanonicalID {
		return nil, errForeignBucket
	}
	return row, err
}

// permit authorizes root to change one of its buckets with the given action.
func (w *Worker) permit(ctx context.Context, name string, action iam.Action) (objects.Permit, error) {
	if _, err := w.ownBucket(ctx, name); err != nil {
		return objects.Permit{}, err
	}
	return w.Objects.Allow(ctx, w.rootAsk(action, name))
}

func bucketItem(b *Bucket, property, value string) *item {
	return &item{itemID: itemID{Kind: kindBucket, Name: b.Name, Property: property}, value: value}
}

func (w *Worker) bucket(b *Bucket) *resource {
	res := &resource{source: b.source, items: []*item{w.bucketExistence(b)}}
	if b.Versioned {
		res.items = append(res.items, w.versioning(b))
	}
	if b.Locked {
		res.items = append(res.items, w.lock(b))
	}
	if b.Retention != nil {
		res.items = append(res.items, w.retention(b))
	}
	if b.QuotaBytes != 0 || b.QuotaObjects != 0 {
		res.items = append(res.items, w.quota(b))
	}
	res.items = append(res.items, w.documents(b)...) // A policy comes last, because it can deny the rest.
	if b.Public.IsOff() && b.Documents[propertyPolicy] == nil {
		res.grants = func(ctx context.Context) ([]itemID, error) {
			if has, err := w.hasFormerPublicPolicy(ctx, b.Name); !has {
				return nil, err
			}
			return []itemID{{Kind: kindBucket, Name: b.Name, Property: propertyPublic}}, nil
		}
	}
	return res
}

// compareRow returns the comparison of an item that the row of a bucket shows.
func (w *Worker) compareRow(b *Bucket, compare func(*metapb.BucketRow) state) func(context.Context) (state, error) {
	return func(ctx context.Context) (state, error) {
		row, err := w.ownBucket(ctx, b.Name)
		if err != nil {
			return absent, ignoreMissing(err)
		}
		return compare(row), nil
	}
}

func (w *Worker) bucketExistence(b *Bucket) *item {
	it := bucketItem(b, "", present)
	it.remedy = "minikv mb " + b.Name
	it.compare = w.compareRow(b, func(*metapb.BucketRow) state { return equal })
	it.apply = func(ctx context.Context, _ *entry) error {
		// On a full disk, the creation would wait or fail even for a bucket that exists.
		if _, err := w.ownBucket(ctx, b.Name); !errs.Is(err, errs.NoSuchBucket) {
			return err
		}
		create := &metapb.CreateBucket{Owner: w.Root.CanonicalID, Region: w.Region, ObjectLock: b.Locked}
		_, err := w.Objects.CreateBucket(ctx, w.rootAsk(iam.CreateBucket, b.Name), create, nil)
		if errs.Is(err, errs.BucketOwned) { // another gateway has just created the bucket
			return nil
		}
		if err == nil {
			w.recordChange(kindBucket, b.Name, "bucket created", iam.CreateBucket)
		}
		return err
	}
	return it
}

func (w *Worker) versioning(b *Bucket) *item {
	it := bucketItem(b, propertyVersioning, present)
	it.remedy = "minikv bucket " + b.Name + " --versioning on"
	it.compare = w.compareRow(b, func(row *metapb.BucketRow) state {
		switch row.Versioning {
		case metapb.Versioning_ENABLED:
			return equal
		case metapb.Versioning_SUSPENDED:
			return different
		}
		return absent
	})
	it.apply = unlessEqual(it, func(ctx context.Context) error {
		p, err := w.permit(ctx, b.Name, iam.PutBucketVersioning)
		if err != nil {
			return err
		}
		if err := w.Objects.SetVersioning(ctx, p, metapb.Versioning_ENABLED); err != nil {
			return err
		}
		w.recordChange(kindBucket, b.Name, "versioning enabled", iam.PutBucketVersioning)
		return nil
	})
	return it
}

// unlessEqual returns an apply function that calls change only if the store differs.
func unlessEqual(it *item, change func(context.Context) error) func(context.Context, *entry) error {
	return func(ctx context.Context, _ *entry) error {
		if found, err := it.compare(ctx); err != nil || found == equal {
			return err
		}
		return change(ctx)
	}
}

func (w *Worker) lock(b *Bucket) *item {
	it := bucketItem(b, propertyLock, present)
	it.compare = w.compareRow(b, func(row *metapb.BucketRow) state {
		if row.ObjectLock {
			return equal
		}
		return absent
	})
	it.apply = unlessEqual(it, func(ctx context.Context) error { return w.setLock(ctx, b.Name, nil) })
	return it
}

func retentionValue(d *metapb.LockDefault) string {
	return fmt.Sprint(d.GetMode(), " ", d.GetDays(), " ", d.GetYears())
}

func (w *Worker) retention(b *Bucket) *item {
	it := bucketItem(b, propertyRetention, retentionValue(b.Retention))
	it.remedy = retentionCommand(b.Name, b.Retention)
	it.compare = w.compareRow(b, func(row *metapb.BucketRow) state {
		return compareValues(row.Lock != nil, retentionValue(row.Lock), it.value)
	})
	it.apply = unlessEqual(it, func(ctx context.Context) error {
		row, err := w.ownBucket(ctx, b.Name)
		if err != nil {
			return err
		}
		if isWeaker(b.Retention, row.Lock) {
			return notApplied(it.remedy, "new objects would be protected less than now")
		}
		return w.setLock(ctx, b.Name, b.Retention)
	})
	return it
}

func compareValues(isSet bool, stored, declared string) state {
	switch {
	case !isSet:
		return absent
	case stored != declared:
		return different
	}
	return equal
}

func isWeaker(next, now *metapb.LockDefault) bool {
	days := func(d *metapb.LockDefault) uint32 { return d.GetDays() + 365*d.GetYears() }
	return days(next) < days(now) || (now.GetMode() == object.Compliance && next.GetMode() != object.Compliance)
}

// retentionCommand returns the command that sets a default retention, or removes it if d is nil.
func retentionCommand(bucket string, d *metapb.LockDefault) string {
	configuration := "ObjectLockEnabled=Enabled"
	if d != nil {
		mode, period := "GOVERNANCE", fmt.Sprint("Days=", d.Days)
		if d.Mode == object.Compliance {
			mode = "COMPLIANCE"
		}
		if d.Years > 0 {
			period = fmt.Sprint("Years=", d.Years)
		}
		configuration += ",Rule={DefaultRetention={Mode=" + mode + "," + period + "}}"
	}
	return "aws s3api put-object-lock-configuration --bucket " + bucket + " --object-lock-configuration " + errs.ShellWord(configuration)
}

func (w *Worker) setLock(ctx context.Context, name string, retention *metapb.LockDefault) error {
	p, err := w.permit(ctx, name, iam.PutBucketObjectLock)
	if err != nil {
		return err
	}
	if err := w.Objects.SetBucketLock(ctx, p, retention); err != nil {
		return err
	}
	w.recordChange(kindBucket, name, "object lock configured", iam.PutBucketObjectLock)
	return nil
}

func quotaValue(bytes, objects uint64) string { return fmt.Sprint(bytes, " ", objects) }

func (w *Worker) quota(b *Bucket) *item {
	it := bucketItem(b, propertyQuota, quotaValue(b.QuotaBytes, b.QuotaObjects))
	it.compare = func(ctx context.Context) (state, error) {
		stored, err := w.storedQuota(ctx, b.Name)
		return compareValues(stored != quotaValue(0, 0), stored, it.value), err
	}
	it.apply = unlessEqual(it, func(ctx context.Context) error { return w.setQuota(ctx, b.Name, b.QuotaBytes, b.QuotaObjects) })
	return it
}

func (w *Worker) storedQuota(ctx context.Context, name string) (string, error) {
	type answer struct{ Buckets []identity.BucketUsage }
	// The bucket sorts first among the names with its prefix.
	a, err := callIdentity[answer](ctx, w, identity.Usage, "ListUsage", request{"Prefix": name, "MaxItems": 1})
	if len(a.Buckets) == 0 || a.Buckets[0].BucketName != name {
		return quotaValue(0, 0), err
	}
	return quotaValue(a.Buckets[0].QuotaBytes, a.Buckets[0].QuotaObjects), err
}

func (w *Worker) setQuota(ctx context.Context, name string, bytes, objects uint64) error {
	if _, err := w.ownBucket(ctx, name); err != nil {
		return err
	}
	q := request{"BucketName": name, "Bytes": bytes, "Objects": objects}
	if _, err := callIdentity[none](ctx, w, identity.Usage, "PutQuota", q); err != nil {
		return err
	}
	w.recordChange(kindBucket, name, "quota set", "usage:PutQuota")
	return nil
}

func (w *Worker) withdrawFromBucket(ctx context.Context, e *entry, isBucketDeclared bool) error {
	row, err := w.ownBucket(ctx, e.Name)
	if errs.Is(err, errs.NoSuchBucket) || errors.Is(err, errForeignBucket) {
		return nil
	}
	switch {
	case err != nil:
		return err
	case e.Property == propertyPublic, e.Property == propertyPolicy, e.Property == documentCORS:
		return w.withdrawDocument(ctx, e, isBucketDeclared)
	case !isBucketDeclared:
		return nil
	}
	switch e.Property {
	case propertyVersioning:
		if row.Versioning == metapb.Versioning_ENABLED && !row.ObjectLock {
			return notApplied("minikv bucket "+e.Name+" --versioning off", "overwritten and deleted objects would no longer be kept as versions")
		}
	case propertyLock: // S3 cannot turn it off, and by itself it locks nothing.
	case propertyRetention:
		if row.Lock != nil && retentionValue(row.Lock) == e.Value {
			return notApplied(retentionCommand(e.Name, nil), "new objects would no longer be protected")
		}
	case propertyQuota:
		if stored, err := w.storedQuota(ctx, e.Name); err != nil || stored != e.Value || !e.Granted {
			return err
		}
		return w.setQuota(ctx, e.Name, 0, 0)
	default:
		return w.withdrawDocument(ctx, e, isBucketDeclared)
	}
	return nil
}
