package origin

import (
	"context"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/singleflight"

	"minikv/gateway/keyring"
	"minikv/gateway/objects"
	"minikv/internal/client/egress"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// Store wraps the metadata client of gateway/objects, and adds the objects of origins to its
// queries and commands. For a bucket without an origin, the only overhead is a check of the
// bucket's row. Store is safe for concurrent use.
type Store struct {
	objects.Metadata
	ring    *keyring.Ring
	http    *egress.Client
	objects *objects.Objects // the object layer that uses this Store; set by Serve
	folder  *folder          // nil unless UseFolder was called

	anyOrigin atomic.Bool // true if buckets is not empty
	mu        sync.Mutex
	buckets   map[string]*metapb.BucketRow // the latest known rows of buckets with an origin, by ID
	sources   map[string]cachedSource      // by bucket ID

	ctx       context.Context // the context of copies, which outlive the requests that start them
	cancel    context.CancelFunc
	copies    singleflight.Group
	importing sync.Map // see folderBucket.lockKey
	wg        sync.WaitGroup
}

// Over returns a Store that wraps meta. ring decrypts the secret keys of origins, and client sends
// the requests to them. The caller must call Serve before using the Store, and Close afterwards.
func Over(meta objects.Metadata, ring *keyring.Ring, client *egress.Client) *Store {
	s := &Store{Metadata: meta, ring: ring, http: client, buckets: make(map[string]*metapb.BucketRow), sources: make(map[string]cachedSource)}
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
	if s.folder != nil {
		s.folder.close()
	}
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

// Read runs a metadata query. If the bucket has an origin, object lookups and listings include the
// origin's objects.
func (s *Store) Read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
	for try := 1; ; try++ {
		switch a, err := s.read(ctx, q); {
		case err != errOriginChanged:
			return a, err
		case try == fetchTriesMax:
			return nil, errs.WrapKind("origin.Read", errs.Unavailable, err)
		}
	}
}

func (s *Store) read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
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
		if local := a.GetGetObject(); local.Row == nil && !local.Known {
			src, err := s.source(ctx, b)
			if err != nil {
				return a, err
			}
			if f, isFolder := src.(*folderBucket); isFolder {
				return a, f.findUnknown(ctx, q.GetObject, local)
			}
			return a, src.find(ctx, q.GetObject, local)
		}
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
	case *metapb.Answer_GetConfig:
		return a.GetConfig.GetBucket()
	}
	return nil
}

// localVersion reads a version without asking the origin.
func (s *Store) localVersion(ctx context.Context, bucket, key, version string) (*metapb.GetObjectAnswer, error) {
	q := &metapb.GetObjectQuery{Bucket: bucket, Key: key, Version: version}
	a, err := s.Metadata.Read(ctx, &metapb.Query{Q: &metapb.Query_GetObject{GetObject: q}})
	return a.GetGetObject(), err
}
