package objects

import (
	"bytes"
	"context"
	"time"

	"minikv/gateway/bucketconfig"
	"minikv/internal/meta/lifecycle"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// TTLRule is the rule name that is reported for an object that expires by its own TTL rather than
// by a lifecycle rule.
const TTLRule = "ttl"

// lifecycleName is the type name of the lifecycle document.
const lifecycleName = "lifecycle"

// Expires returns when the object expires, and by which lifecycle rule or TTL. It ignores lifecycle
// rules that cannot be read, because the result only supplements a response.
func (obj *Object) Expires(ctx context.Context, key object.Key) (due lifecycle.Due) {
	if obj.Row.GetDeleteMarker() {
		return due
	}
	if obj.Bucket.GetExpires() {
		due = obj.objects.expires(ctx, obj.Bucket, string(key), obj.Row)
	}
	if ms := obj.Row.GetExpiresMs(); ms > 0 && (due.At.IsZero() || ms < due.At.UnixMilli()) {
		due = lifecycle.Due{At: time.UnixMilli(ms), Rule: TTLRule}
	}
	return due
}

func (o *Objects) expires(ctx context.Context, b *metapb.BucketRow, key string, row *metapb.ObjectRow) lifecycle.Due {
	obj := lifecycle.Object{Key: key, Size: row.GetSize(), Tags: tagsOf(row)}
	return o.lifecycleRules(ctx, b).Object(o.day, obj, time.UnixMilli(row.GetModifiedMs()))
}

// Wrote returns when the object that a write just created expires by the bucket's lifecycle rules.
// If named is set, tags are the object's tags; otherwise Wrote reads them from the metadata.
func (o *Objects) Wrote(ctx context.Context, p *Permit, res *metapb.PutResult, tags []*metapb.Pair, named bool) lifecycle.Due {
	b := o.latestBucket(p)
	if !b.GetExpires() {
		return lifecycle.Due{}
	}
	row := &metapb.ObjectRow{Size: res.GetSize(), ModifiedMs: res.GetModifiedMs(), Tags: tags}
	if !named {
		obj, err := o.stat(ctx, GetRequest{Bucket: p.ask.Bucket, Key: p.Key()})
		if err != nil || !bytes.Equal(obj.Row.GetVersion(), res.GetVersion()) {
			return lifecycle.Due{}
		}
		row = obj.Row
	}
	return o.expires(ctx, b, string(p.Key()), row)
}

// Aborts returns when the bucket's lifecycle rules will abort a multipart upload.
func (o *Objects) Aborts(ctx context.Context, b *metapb.BucketRow, up *metapb.UploadRow) lifecycle.Due {
	return o.lifecycleRules(ctx, b).Upload(o.day, up.GetKey(), time.UnixMilli(up.GetInitiatedMs()))
}

// latestBucket returns the row of the permit's bucket, or the cached row if that has a newer
// revision.
func (o *Objects) latestBucket(p *Permit) *metapb.BucketRow {
	if row := o.buckets.get(p.ask.Bucket); row.GetRevision() > p.bucket.GetRevision() {
		return row
	}
	return p.bucket.BucketRow
}

// lifecycleRules returns a bucket's lifecycle rules, or nil if it has none or they cannot be read.
func (o *Objects) lifecycleRules(ctx context.Context, b *metapb.BucketRow) *lifecycle.Rules {
	rules, _ := o.LifecycleOf(ctx, b) // the rules only supplement a response
	return rules
}

// LifecycleOf returns a bucket's lifecycle rules, or nil if it has none. It authorizes nothing.
func (o *Objects) LifecycleOf(ctx context.Context, b *metapb.BucketRow) (*lifecycle.Rules, error) {
	if !b.GetExpires() {
		return nil, nil
	}
	set, err := o.documentsOf(ctx, b)
	if err != nil {
		return nil, err
	}
	l, _ := set[lifecycleName].(bucketconfig.Lifecycle)
	return l.Rules, nil
}

// tagsOf returns an iterator over the tags of an object.
func tagsOf(row *metapb.ObjectRow) func(yield func(key, value string) bool) {
	return func(yield func(key, value string) bool) {
		for _, t := range row.GetTags() {
			if !yield(t.Name, t.Value) {
				return
			}
		}
	}
}
