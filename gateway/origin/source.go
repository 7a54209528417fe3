package origin

import (
	"context"
	"io"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// A source reads the origin of one bucket. It is a *server or a *folderBucket.
type source interface {
	// find fills in a with the version that q names, if the origin has it.
	find(ctx context.Context, q *metapb.GetObjectQuery, a *metapb.GetObjectAnswer) error
	// page returns sorted entries with the prefix and delimiter of want that follow after. If more is
	// true, further entries follow and the page is not empty. size is how many the caller needs.
	page(ctx context.Context, want keyRange, after string, size int) (page []listEntry, more bool, err error)
	// open returns n bytes of an object that find or page has returned.
	open(ctx context.Context, key string, row *metapb.ObjectRow, off, n uint64) (io.ReadCloser, error)
}

// cachedSource is the source of a bucket at one of its revisions.
type cachedSource struct {
	source
	revision uint64
}

// errOriginChanged means that the caller must read the bucket's row again.
var errOriginChanged = errs.E("origin", errs.SourceChanged, "the origin of the bucket was changed or removed")

// source returns the source of a bucket. It is cached until the bucket's revision changes.
func (s *Store) source(ctx context.Context, b *metapb.BucketRow) (source, error) {
	s.mu.Lock()
	cached, found := s.sources[string(b.Id)]
	s.mu.Unlock()
	if found && cached.revision == b.Revision {
		return cached.source, nil
	}
	d, row, err := s.document(ctx, b.Name)
	if err != nil {
		return nil, err
	}
	if d == nil || string(row.Id) != string(b.Id) {
		return nil, errOriginChanged
	}
	var src source = &folderBucket{s, row, d}
	if d.Deployment == "" {
		secret, err := s.decryptSecret(ctx, row, d)
		if err != nil {
			return nil, err
		}
		src = newServer(d, secret, s.http)
	}
	s.mu.Lock()
	s.sources[string(b.Id)] = cachedSource{src, row.Revision}
	s.mu.Unlock()
	return src, nil
}

// server returns the source of a bucket whose origin is known to be an S3 server.
func (s *Store) server(ctx context.Context, b *metapb.BucketRow) (*server, error) {
	src, err := s.source(ctx, b)
	if server, ok := src.(*server); ok || err != nil {
		return server, err
	}
	return nil, errOriginChanged
}

// folderOf returns the source of a bucket if its origin is a MinIO folder, and otherwise nil.
func (s *Store) folderOf(ctx context.Context, b *metapb.BucketRow) (*folderBucket, error) {
	src, err := s.source(ctx, b)
	f, _ := src.(*folderBucket)
	return f, err
}
