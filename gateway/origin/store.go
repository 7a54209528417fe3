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

// Store is the coordinators as gateway/objects sees them, and the origins of buckets behind them.
// Buckets without an origin pay a look at a field of their row. Safe for concurrent use.
type Store struct {
	objects.Metadata
	ring    *keyring.Ring
	http    *reach.Client
	objects *objects.Objects // over this Store

	anyOrigin atomic.Bool // a bucket has an origin
	mu        sync.Mutex
	buckets   map[string]*metapb.BucketRow // with an origin, by id, as seen last
	sources   map[string]*source           // by id

	ctx    context.Context // of copies, which go on when their client leaves
	cancel context.CancelFunc
	copies singleflight.Group
	wg     sync.WaitGroup
}

// Over makes a Store. The ring opens the keys of origins, which are called by the
// client. Serve, then Close.
func Over(meta objects.Metadata, ring *keyring.Ring, client *reach.Client) *Store {
	s := &Store{Metadata: meta, ring: ring, http: client, buckets: make(map[string]*metapb.BucketRow), sources: make(map[string]*source)}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	ring.Also(s.reseal)
	return s
}

// Serve names the objects over this Store, by which it writes what it brings.
func (s *Store) Serve(o *objects.Objects) { s.objects = o }

// Close ends the copies on their way. The objects must still be open.
func (s *Store) Close() {
	s.cancel()
	s.wg.Wait()
	s.http.Close()
}

// rememberBucket remembers a bucket with an origin: commands name only its id and revision.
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

// bucketOf is the bucket that a command names, if it has an origin; else nil. If the row is another
// one by now, the command is refused, and its bucket read again.
func (s *Store) bucketOf(ref *metapb.BucketRef) *metapb.BucketRow {
	s.mu.Lock()
	defer s.mu.Unlock()
	if b := s.buckets[string(ref.GetId())]; b.GetRevision() == ref.GetRevision() {
		return b
	}
	return nil
}

// source is the other store of a bucket, as its document says.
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

// Read answers a query of both stores.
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

// bucketOfAnswer is the bucket that an answer is about; nil: none, or many.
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

// lookupAtOrigin finds an object that is not known here at the origin, which knows none of its
// other versions. It returns the header of the origin's answer, if there was one.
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
