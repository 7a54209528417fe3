// Package transfer copies buckets between S3 servers, and between a server and a local directory.
// It implements "minikv import" and "minikv export".
//
// A Transfer copies from one Store to another, and a Store is either an S3 or a Folder. Each pass
// reads the listings of both sides in key order and copies what differs, so a run that was killed
// can simply be repeated. Begin reading at Transfer.Run in run.go, and continue with pass.go.
//
// The table in properties.go lists the properties that are copied besides the data. A property that
// cannot be copied is reported as a Loss. Each copy has a mark, a metadata entry that names its
// source (mark.go), and each target bucket has a record of other writes (record.go). A later run
// uses both to detect changes by clients, and leaves those alone.
//
// The data folder of a MinIO server is a third kind of source; see drives.go.
package transfer

import (
	"context"
	"errors"
	"io"
	"iter"
)

// Store is the source or the target of a transfer: an S3 server or a Folder.
type Store interface {
	String() string
	// Buckets returns the names of the buckets that can be listed.
	Buckets(ctx context.Context) ([]string, error)
	// List yields the objects whose keys begin with prefix. They are in key order, except on a few
	// servers. If versions is set, List also yields noncurrent versions and delete markers, with the
	// newest of each key first.
	List(ctx context.Context, bucket, prefix string, versions bool) iter.Seq2[Entry, error]
	// Stat returns the newest version of a key. It returns errNotFound if there is none, or if the
	// newest version is a delete marker.
	Stat(ctx context.Context, bucket, key string) (*Object, error)

	// Open starts reading an object. The body may end after the first part of a multipart object, and
	// Object.First is its length.
	Open(ctx context.Context, bucket string, e Entry) (*Object, io.ReadCloser, error)
	// Read opens a byte range of an object, which must not have changed since e was listed.
	Read(ctx context.Context, bucket string, e Entry, from, length int64) (io.ReadCloser, error)
	// Layouts yields the lists of part sizes in which an object may have been uploaded, the most
	// likely first.
	Layouts(ctx context.Context, bucket string, o *Object) iter.Seq[[]int64]

	// Make creates a bucket if it does not exist.
	Make(ctx context.Context, bucket string, like Bucket) error
	// Write stores an object in place of old, which is nil if the key must not exist yet. It returns
	// errChanged if the key has a different object by then. It returns errLayout, and stores nothing,
	// if the data does not reproduce the object's ETag.
	Write(ctx context.Context, bucket string, o *Object, old *Entry, read Reader) (etag string, err error)
	// Remove deletes the newest version of a key, provided that it is still old.
	Remove(ctx context.Context, bucket string, old Entry) error
}

// Reader opens a byte range of the source object that is being copied.
type Reader func(from, length int64) (io.ReadCloser, error)

// Bucket holds the settings with which Store.Make creates a bucket.
type Bucket struct {
	Lock bool // enable object lock
	// enable versioning
	Versions  bool
	Suspended bool // versioning is suspended; neither S3 nor Folder uses this
}

var (
	errNotFound = errors.New("there is no such object")
	errChanged  = errors.New("it was changed meanwhile")
	errLayout   = errors.New("its bytes give another ETag")
)
