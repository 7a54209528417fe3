package transfer

import (
	"context"
	"iter"

	"minikv/internal/client/s3client"
)

// Buckets returns the names of the buckets that the server lists for the credentials.
func (s *S3) Buckets(ctx context.Context) ([]string, error) { return s.client.Buckets(ctx) }

// List lists the current objects of a bucket, or all versions.
func (s *S3) List(ctx context.Context, bucket, prefix string, versions bool) iter.Seq2[Entry, error] {
	list := s.bucket(bucket).List
	if versions {
		list = s.bucket(bucket).Versions
	}
	return func(yield func(Entry, error) bool) {
		for e, err := range list(s3client.ListOptions{Prefix: prefix}).All(ctx) {
			if !yield(entryOf(e), err) {
				return
			}
		}
	}
}

func entryOf(e s3client.Entry) Entry {
	return Entry{Key: e.Key, Version: e.Version, Size: e.Size, ETag: e.ETag, Modified: e.Modified, Marker: e.Marker, Latest: e.Latest}
}
