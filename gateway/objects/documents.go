package objects

import (
	"bytes"
	"context"
	"sync"
	"time"

	"minikv/gateway/bucketconfig"
	"minikv/internal/errs"
	"minikv/internal/memlimit"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Documents returns the configuration documents of the bucket that ask names. They all belong to
// one revision, which is at least as new as the start of the call. It returns errs.NoSuchBucket if
// there is no such bucket, and a *Denied if the request is refused.
func (o *Objects) Documents(ctx context.Context, ask Ask) (bucketconfig.Set, error) {
	const op = "objects.Documents"
	row, err := o.bucket(ctx, ask.Bucket)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	set, err := o.documentsOf(ctx, row)
	if err != nil {
		return nil, err
	}
	if err := ask.authorize(bucketAccess{BucketRow: row, rules: bucketconfig.RulesOf(set), logging: loggingOf(set)}); err != nil {
		return nil, err
	}
	return set, nil
}

// documentsOf returns a bucket's documents at the revision of row or a newer one, from the cache if
// possible.
func (o *Objects) documentsOf(ctx context.Context, row *metapb.BucketRow) (bucketconfig.Set, error) {
	const op = "objects.Documents"
	if row.Revision == 0 { // the bucket has never had a document
		return nil, nil
	}
	if set, ok := o.documents.get(row); ok {
		return set, nil
	}
	a, err := metaquery.GetConfig(ctx, o.meta.Read, &metapb.GetConfigQuery{Bucket: nameOf(row)})
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	now := a.GetBucket()
	if now == nil || !bytes.Equal(now.Id, row.Id) {
		return nil, errs.E(op, errs.NoSuchBucket, "%s", row.Name)
	}
	set, size := make(bucketconfig.Set), 0
	for _, d := range a.Documents {
		if err := set.Stored(d.Name, d.Document); err != nil {
			return nil, errs.Wrap(op, err)
		}
		if p, ok := set[d.Name].(*bucketconfig.Policy); ok {
			p.Bind(object.Names(d.Bound))
		}
		size += parsedBytes(d.Document)
	}
	o.documents.put(now, set, size)
	return set, nil
}

// SetDocument stores a document of the permit's bucket, or removes it if d is nil. It returns
// errs.Outdated if a node must be upgraded first.
func (o *Objects) SetDocument(ctx context.Context, p Permit, t *bucketconfig.Type, d bucketconfig.Document) error {
	return o.ReplaceDocument(ctx, p, t, d, "")
}

// ReplaceDocument is like SetDocument, but returns errs.Precondition unless digest is empty or the
// object.DocumentDigest of the stored document. The check is atomic with the change, because it is
// repeated with the authorization whenever the bucket's revision has changed.
func (o *Objects) ReplaceDocument(ctx context.Context, p Permit, t *bucketconfig.Type, d bucketconfig.Document, digest string) error {
	const op = "objects.SetDocument"
	action := t.Remove()
	var text []byte
	var bound []*metapb.Pair
	if d != nil {
		action, text = t.Write, d.AppendXML(nil)
	}
	if p, ok := d.(*bucketconfig.Policy); ok {
		bound = object.Pairs(p.IDs)
	}
	if err := p.requireAction(action); err != nil {
		return errs.Wrap(op, err)
	}
	ask := p.ask
	err := o.authorizeWith(ctx, &p, func(b bucketAccess) error {
		if err := ask.authorize(b); err != nil {
			return err
		}
		if err := o.requireDigest(ctx, b.BucketRow, t, digest); err != nil {
			return err
		}
		return bucketconfig.Allowed(d, b.rules)
	})
	if err != nil {
		return err
	}
	var workers *metapb.WorkerSet
	if t.Name == bucketconfig.NotificationName {
		workers = notificationWorkers(d)
	}
	asked := time.Now()
	res, _, err := o.propose(ctx, op, func() *metapb.Command {
		if d == nil && p.bucket.Revision == 0 {
			return nil // the bucket has never had a document, so there is nothing to remove
		}
		return &metapb.Command{Op: &metapb.Command_SetBucketConfig{SetBucketConfig: &metapb.SetBucketConfig{
			Bucket: p.ref(), Name: t.Name, Document: text, Expires: d != nil && t.Name == lifecycleName, Bound: bound, Workers: workers,
		}}}
	}, &p)
	if err == nil && res.GetBucket() != nil {
		o.buckets.put(object.Bucket(res.GetBucket().Name), res.GetBucket(), asked)
	}
	return err
}

func (o *Objects) requireDigest(ctx context.Context, row *metapb.BucketRow, t *bucketconfig.Type, digest string) error {
	if digest == "" {
		return nil
	}
	set, err := o.documentsOf(ctx, row)
	if err != nil {
		return err
	}
	var text []byte
	if d := set[t.Name]; d != nil {
		text = d.AppendXML(nil)
	}
	if object.DocumentDigest(text) != digest {
		return errs.E("objects.ReplaceDocument", errs.Precondition, "the bucket's %s has changed", t.Name)
	}
	return nil
}

// notificationWorkers returns the workers that a notification configuration needs. A nil d removes
// the configuration.
func notificationWorkers(d bucketconfig.Document) *metapb.WorkerSet {
	workers := &metapb.WorkerSet{Kind: bucketconfig.NotificationWorkers}
	if n, ok := d.(*bucketconfig.Notification); ok {
		workers.Names = n.Targets
	}
	return workers
}

// parsedBytes estimates an upper bound of the memory that a document takes once it is parsed. Each
// list element, wildcard and variable adds a fixed overhead.
func parsedBytes(text []byte) int {
	n := 4 * len(text)
	for _, b := range text {
		switch b {
		case ',', '*', '?', '$', '<', '\\':
			n += 128
		}
	}
	return n
}

// documentCacheBytesMax limits the estimated memory of the document cache, in which each entry
// counts an extra documentCacheEntryBytes.
const (
	documentCacheBytesMax   = 16 << 20
	documentCacheEntryBytes = 256
)

// documentCache caches the parsed documents of buckets by bucket ID and revision. Entries never go
// stale, because every change creates a new revision.
type documentCache struct {
	mu    sync.Mutex
	sets  map[revision]bucketconfig.Set
	bytes int
}

type revision struct {
	bucket string // the bucket's ID
	number uint64
}

func revisionOf(row *metapb.BucketRow) revision { return revision{string(row.Id), row.Revision} }

func (p *documentCache) get(row *metapb.BucketRow) (bucketconfig.Set, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	set, ok := p.sets[revisionOf(row)]
	return set, ok
}

func (p *documentCache) put(row *metapb.BucketRow, set bucketconfig.Set, size int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bytes += size + documentCacheEntryBytes; p.sets == nil || int64(p.bytes) > memlimit.Cap(documentCacheBytesMax, 64) {
		p.sets, p.bytes = make(map[revision]bucketconfig.Set), size+documentCacheEntryBytes
	}
	p.sets[revisionOf(row)] = set
}
