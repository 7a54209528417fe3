package objects

import (
	"bytes"
	"context"
	"time"

	"minikv/gateway/documents"
	"minikv/internal/lifecycle"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// TTLRule names, where rules are named, the time that an object was given by its writer.
const TTLRule = "ttl"

// lifecycleName is the document with the rules.
const lifecycleName = "lifecycle"

// Expires says when the object goes by itself, and by which rule of its bucket. What can't be read
// says nothing: answers tell it by the way.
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
	return o.lifecycleRules(ctx, b).Object(o.day, lifecycle.Object{Key: key, Size: row.GetSize(), Tags: tagsOf(row)}, time.UnixMilli(row.GetModifiedMs()))
}

// Wrote says it for the result of a write. Tags that the writer did not name are read.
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

// Aborts says when an upload is given up.
func (o *Objects) Aborts(ctx context.Context, b *metapb.BucketRow, up *metapb.UploadRow) lifecycle.Due {
	return o.lifecycleRules(ctx, b).Upload(o.day, up.GetKey(), time.UnixMilli(up.GetInitiatedMs()))
}

// latestBucket is the permit's bucket as it was when the write was decided, or after.
func (o *Objects) latestBucket(p *Permit) *metapb.BucketRow {
	if row := o.buckets.get(p.ask.Bucket); row.GetRevision() > p.bucket.GetRevision() {
		return row
	}
	return p.bucket.BucketRow
}

// lifecycleRules is nil if there are none.
func (o *Objects) lifecycleRules(ctx context.Context, b *metapb.BucketRow) *lifecycle.Rules {
	if !b.GetExpires() {
		return nil
	}
	set, err := o.documentsOf(ctx, b)
	l, ok := set[lifecycleName].(documents.Lifecycle)
	if err != nil || !ok {
		return nil
	}
	return l.Rules
}

// tagsOf goes through the tags of an object.
func tagsOf(row *metapb.ObjectRow) func(yield func(key, value string) bool) {
	return func(yield func(key, value string) bool) {
		for _, t := range row.GetTags() {
			if !yield(t.Name, t.Value) {
				return
			}
		}
	}
}
