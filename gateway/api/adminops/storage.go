package adminops

import (
	"context"
	"maps"
	"slices"
	"strings"

	"minikv/gateway/metadata"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// storage holds the state of one request to an operation on erasure coding and compression
// settings.
type storage struct {
	ctx      context.Context
	meta     metadata.Store
	objects  *objects.Objects
	name     string
	progress ops.Progress
}

func storageOp[Q, A any](g *Operations, op ops.Op[Q, A], f func(storage, *Q) (*A, error)) ops.Handler {
	return ops.Handle(op, func(ctx context.Context, q *Q, progress ops.Progress) (*A, error) {
		if err := g.Origins.RefreshLayout(ctx); err != nil {
			return nil, err
		}
		return f(storage{ctx, g.Origins, g.Objects, op.Name, progress}, q)
	})
}

func (g *Operations) storageOps() []ops.Handler {
	return []ops.Handler{
		storageOp(g, ops.StorageShow, storage.show), storageOp(g, ops.StorageSet, storage.set),
		storageOp(g, ops.StorageUsage, storage.usage), storageOp(g, ops.StorageStat, storage.stat),
	}
}

func (s storage) invalid(format string, args ...any) error {
	return errs.E(s.name, errs.Invalid, format, args...)
}

func (s storage) bucket(name string) (*metapb.BucketRow, error) {
	if name == "" {
		return nil, s.invalid("the request names no bucket")
	}
	b, err := metaquery.GetBucket(s.ctx, s.meta.Read, name)
	if err != nil && !errs.Is(err, errs.NoSuchBucket) {
		return nil, err
	}
	if b != nil {
		return b, nil
	}
	return nil, errs.E(s.name, errs.NoSuchBucket, "there is no bucket %q", name)
}

// requireBucket returns an error unless name is an existing bucket. It rejects aliases, such as
// that of a snapshot.
func (s storage) requireBucket(name string) error {
	b, err := s.bucket(name)
	if err == nil && b.Alias != "" {
		return s.invalid("%s is a read-only view of the bucket %s: name that bucket", name, b.Name)
	}
	return err
}

// bucketsWithRules lists the buckets that have storage rules of their own.
func (s storage) bucketsWithRules() ([]*metapb.BucketRow, error) {
	var found []*metapb.BucketRow
	for b, err := range metaquery.Buckets(s.ctx, s.meta.Read, &metapb.ListBucketsQuery{Limit: 1000}) {
		if err != nil {
			return nil, err
		}
		if len(b.Storage) > 0 {
			found = append(found, b)
		}
	}
	return found, nil
}

func (s storage) show(q *ops.StorageShowRequest) (*ops.StorageAnswer, error) {
	if q.Bucket != "" {
		b, err := s.bucket(q.Bucket)
		if err != nil {
			return nil, err
		}
		return &ops.StorageAnswer{Settings: s.settings(b)}, nil
	}
	buckets, err := s.bucketsWithRules()
	a := &ops.StorageAnswer{Settings: s.settings(nil)}
	for _, b := range buckets {
		a.Settings = append(a.Settings, s.settings(b)...)
	}
	return a, err
}

// settings returns the effective storage settings of bucket b, or of the store if b is nil. There
// is one entry for the default, and one for each storage class that a rule names.
func (s storage) settings(b *metapb.BucketRow) (all []ops.StorageSetting) {
	l := s.meta.Layout()
	// own has an entry for each class to show, which is nil if the class only inherits its settings.
	own := map[string]*metapb.StorageRule{"": nil}
	for _, r := range l.GetCluster().GetStorage() {
		own[r.StorageClass] = nil
		if b == nil {
			own[r.StorageClass] = r
		}
	}
	for _, r := range b.GetStorage() {
		own[r.StorageClass] = r
	}
	for _, class := range slices.Sorted(maps.Keys(own)) {
		effective, rule := s.objects.StorageOf(b, class), own[class]
		if class == "" {
			effective = s.objects.StorageOf(b, "*") // "*" stands for a class that no rule names
		}
		isStoreDefault := b == nil && class == ""
		namesCode := rule != nil && rule.Pool != nil
		x := ops.StorageSetting{
			Bucket: b.GetName(), Class: class, Code: effective.Code.String(), Compress: effective.Compression.String(),
			OwnCode: isStoreDefault || namesCode, OwnCompress: rule.GetCompression() != 0,
		}
		if !object.HasPool(l, rule.GetPool()) {
			x.OwnCode, x.RemovedCode = false, object.Code(rule.GetPool()).String()
		}
		all = append(all, x)
	}
	return all
}

func (s storage) set(q *ops.StorageSetRequest) (*ops.StorageAnswer, error) {
	rule, err := s.parseRule(q)
	if err != nil {
		return nil, err
	}
	if q.Bucket != "" {
		if err := s.requireBucket(q.Bucket); err != nil {
			return nil, err
		}
	}
	op := &metapb.SetStorage{Bucket: q.Bucket, Rule: rule, SetPool: q.Code != "", SetCompression: q.Compress != ""}
	if err := s.objects.SetStorage(s.ctx, op); err != nil {
		return nil, err
	}
	return s.show(&ops.StorageShowRequest{Bucket: q.Bucket})
}

// parseRule validates a request and converts it to a storage rule.
func (s storage) parseRule(q *ops.StorageSetRequest) (*metapb.StorageRule, error) {
	rule := &metapb.StorageRule{StorageClass: strings.ToUpper(q.Class)}
	if q.Code == "" && q.Compress == "" {
		return nil, s.invalid("the request changes nothing: give a code, a compression, or both")
	}
	if classes := s3.StorageClasses(); q.Class != "" && !slices.Contains(classes, rule.StorageClass) {
		return nil, s.invalid("%q is not a supported storage class: give one of %s", q.Class, strings.Join(classes, ", "))
	}
	c, ok := object.ParseCompression(q.Compress)
	rule.Compression = uint32(c)
	if !ok && q.Compress != "" && q.Compress != "default" {
		return nil, s.invalid("%q is not a compression setting: give on, off, encrypted (on, also for encrypted objects) or default", q.Compress)
	}
	switch q.Code {
	case "", "default":
	case "replicas":
		rule.Pool = new(uint32)
	default:
		code, err := object.ParseCode(q.Code)
		if err != nil {
			return nil, s.invalid("%s; or give replicas or default", errs.Message(err))
		}
		if rule.Pool = new(uint32(code)); !object.HasPool(s.meta.Layout(), *rule.Pool) {
			return nil, s.invalid("there is no pool with the code %v: create it with minikv pool add %v, or see minikv pool list", code, code)
		}
	}
	return rule, nil
}

func (s storage) usage(q *ops.StorageUsageRequest) (*ops.StorageUsageAnswer, error) {
	if err := s.requireBucket(q.Bucket); err != nil {
		return nil, err
	}
	var f objects.Footprint
	totals := s.progress.Throttled()
	err := s.objects.MeasureBucket(s.ctx, &f, q.Bucket, q.Prefix, func() error { return totals(usageOf(&f)) })
	return usageOf(&f), err
}

func (s storage) stat(q *ops.StorageStatRequest) (*ops.StorageUsageAnswer, error) {
	if _, err := s.bucket(q.Bucket); err != nil {
		return nil, err
	}
	if q.Key == "" {
		return nil, s.invalid("the request names no key")
	}
	key, err := s.objects.ResolveKey(s.ctx, object.Bucket(q.Bucket), object.Key(q.Key))
	if err != nil {
		return nil, err
	}
	var f objects.Footprint
	err = s.objects.MeasureObject(s.ctx, &f, q.Bucket, string(key), q.Version)
	return usageOf(&f), err
}

func usageOf(f *objects.Footprint) *ops.StorageUsageAnswer {
	a := &ops.StorageUsageAnswer{
		Objects: f.Objects, Bytes: f.Bytes, InlineBytes: f.Inline, Pools: []ops.StoragePool{},
		CompressedObjects: f.Compressed, UncompressedBytes: f.CompressedFrom, CompressedBytes: f.CompressedTo,
	}
	for _, code := range slices.Sorted(maps.Keys(f.Pools)) {
		p := f.Pools[code]
		a.Pools = append(a.Pools, ops.StoragePool{Code: code.String(), Bytes: p.Bytes, RawBytes: p.RawBytes})
		a.RawBytes += p.RawBytes
	}
	return a
}
