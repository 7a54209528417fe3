package origin

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/singleflight"

	"minikv/gateway/keyring"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/reach"
	"minikv/proto/metapb"
)

// Store wraps the metadata client of gateway/objects, and adds the objects of origins to its
// queries and commands. For a bucket without an origin, the only overhead is a check of the
// bucket's row. Store is safe for concurrent use.
type Store struct {
	objects.Metadata
	ring    *keyring.Ring
	http    *reach.Client
	objects *objects.Objects // the object layer that uses this Store; set by Serve

	anyOrigin atomic.Bool // true if buckets is not empty
	mu        sync.Mutex
	buckets   map[string]*metapb.BucketRow // the latest known rows of buckets with an origin, by ID
	sources   map[string]*source           // by bucket ID

	ctx    context.Context // the context of copies, which outlive the requests that start them
	cancel context.CancelFunc
	copies singleflight.Group
	wg     sync.WaitGroup
}

// Over returns a Store that wraps meta. ring decrypts the secret keys of origins, and client sends
// the requests to them. The caller must call Serve before using the Store, and Close afterwards.
func Over(meta objects.Metadata, ring *keyring.Ring, client *reach.Client) *Store {
	s := &Store{Metadata: meta, ring: ring, http: client, buckets: make(map[string]*metapb.BucketRow), sources: make(map[string]*source)}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	ring.Also(s.reseal)
	return s
}

// Serve sets the object layer through which the Store writes the objects that it copies. o must use
// this Store as its metadata.
func (s *Store) Serve(o *objects.Objects) { s.objects = o }

// Close cancels the running copies and waits for them. Call it before closing the object layer that
// was passed to Serve.
func (s *Store) Close() {
	s.cancel()
	s.wg.Wait()
	s.http.Close()
}

// rememberBucket updates the cache of buckets with an origin from a bucket row that was just read.
// Do needs this cache, because commands contain only a reference to their bucket.
func (s *Store) rememberBucket(b *metapb.BucketRow) {
	if b.GetOrigin() == 0 && !s.anyOrigin.Load() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	id := string(b.GetId())
	switch was := s.buckets[id]; {
	case b.GetOrigin() > 0 && was.GetRevision() <= b.Revision:
		s.buckets[id] = b
	case b.GetOrigin() == 0 && was != nil && was.Revision < b.GetRevision():
		delete(s.buckets, id)
		delete(s.sources, id)
	}
	s.anyOrigin.Store(len(s.buckets) > 0)
}

// bucketOf returns the cached row of the bucket that a command refers to, or nil if it has no
// origin. It also returns nil if the revisions differ. The coordinator then refuses the outdated
// command, and the caller reads the bucket again.
func (s *Store) bucketOf(ref *metapb.BucketRef) *metapb.BucketRow {
	s.mu.Lock()
	defer s.mu.Unlock()
	if b := s.buckets[string(ref.GetId())]; b.GetRevision() == ref.GetRevision() {
		return b
	}
	return nil
}

// source returns the client for a bucket's origin. It is cached until the bucket's revision
// changes.
func (s *Store) source(ctx context.Context, b *metapb.BucketRow) (*source, error) {
	s.mu.Lock()
	src := s.sources[string(b.Id)]
	s.mu.Unlock()
	if src != nil && src.revision == b.Revision {
		return src, nil
	}
	d, row, err := s.document(ctx, b.Name)
	if err != nil {
		return nil, err
	}
	if d == nil || string(row.Id) != string(b.Id) {
		return nil, errs.E("origin.source", errs.SourceChanged, "the bucket %s has no origin any more", b.Name)
	}
	secret, err := s.decryptSecret(ctx, row, d)
	if err != nil {
		return nil, err
	}
	src = newSource(d, secret, s.http)
	src.revision = row.Revision
	s.mu.Lock()
	s.sources[string(b.Id)] = src
	s.mu.Unlock()
	return src, nil
}

// Read runs a metadata query. If the bucket has an origin, object lookups and listings include the
// origin's objects.
func (s *Store) Read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
	a, err := s.Metadata.Read(ctx, q)
	if err != nil {
		return a, err
	}
	b := bucketOfAnswer(a)
	s.rememberBucket(b)
	if b.GetOrigin() == 0 {
		return a, nil
	}
	switch q := q.Q.(type) {
	case *metapb.Query_GetObject:
		_, err := s.lookupAtOrigin(ctx, q.GetObject, a.GetGetObject())
		return a, err
	case *metapb.Query_ListObjects:
		return s.listObjects(ctx, b, q.ListObjects)
	case *metapb.Query_ListVersions:
		return s.listVersions(ctx, b, q.ListVersions)
	}
	return a, nil
}

// bucketOfAnswer returns the bucket row in a query's answer, or nil if the answer is not about a
// single bucket.
func bucketOfAnswer(a *metapb.Answer) *metapb.BucketRow {
	switch a := a.GetA().(type) {
	case *metapb.Answer_Bucket:
		return a.Bucket
	case *metapb.Answer_GetObject:
		return a.GetObject.GetBucket()
	case *metapb.Answer_ListObjects:
		return a.ListObjects.GetBucket()
	case *metapb.Answer_ListVersions:
		return a.ListVersions.GetBucket()
	case *metapb.Answer_GetObjects:
		return a.GetObjects.GetBucket()
	case *metapb.Answer_GetUpload:
		return a.GetUpload.GetBucket()
	}
	return nil
}

// lookupAtOrigin fills in a with the origin's object if the key is not known locally. It does so
// only for the current or the null version, because the origin's other versions are not served. It
// returns the headers of the origin's response if the object was found there.
func (s *Store) lookupAtOrigin(ctx context.Context, q *metapb.GetObjectQuery, a *metapb.GetObjectAnswer) (http.Header, error) {
	if a.GetBucket().GetOrigin() == 0 || a.Row != nil || a.Known || q.Version != "" && q.Version != object.NullVersion {
		return nil, nil
	}
	src, err := s.source(ctx, a.Bucket)
	if err != nil {
		return nil, err
	}
	d, err := src.lookup(ctx, q.Key, q.PartNumber)
	if d.row == nil {
		return nil, err
	}
	a.Row, d.row.Owner = d.row, a.Bucket.Owner
	if d.part != nil {
		a.Parts = []*metapb.PartRow{d.part}
	}
	return d.header, nil
}
