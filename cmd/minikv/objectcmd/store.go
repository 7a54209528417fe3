// Package objectcmd lists, copies and removes buckets and objects for minikv ls, du, mb, rb, cp,
// mv, sync, rm, cat and stat. It also has the parts that these commands share with the built-in mc:
// uploads and copies (upload.go), content types, the checks for overlap (overlap.go), and downloads
// that stay inside a directory (file.go).
//
// Begin reading at [Store]. A [Run] works on many objects, and continues after those that fail.
// guards.go has its checks for likely mistakes.
package objectcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"minikv/cmd/minikv/transfer"
	"minikv/internal/client/s3client"
	"minikv/internal/object"
)

// Store is the S3 API of a minikv store.
type Store struct {
	client *s3client.Client
	send   s3client.HTTP
}

// Path names a bucket, an object or a prefix. If Bucket is empty, Key is the name of a local file.
type Path struct{ Bucket, Key, Version string }

// String returns the S3 URI, or the name of the file.
func (p Path) String() string {
	switch {
	case p.isLocal():
		return p.Key
	case p.Key == "":
		return object.Scheme + p.Bucket
	}
	return object.Scheme + p.Bucket + "/" + p.Key
}

func (p Path) isLocal() bool { return p.Bucket == "" }

// isFolder reports whether p is written as a bucket or a folder.
func (p Path) isFolder() bool { return p.Key == "" || strings.HasSuffix(p.Key, "/") }

// folder adds a final slash, so that the prefix 2026 does not select 2026-private.
func (p Path) folder() Path {
	if !p.isFolder() {
		p.Key += "/"
	}
	return p
}

// UsageError reports arguments that do not fit the operation. The operation has changed nothing.
type UsageError string

func (e UsageError) Error() string { return string(e) }

func usagef(format string, args ...any) error { return UsageError(fmt.Sprintf(format, args...)) }

// statusError is a finding of this package that equals a server's response with an HTTP status.
type statusError struct {
	status int
	text   string
}

func (e statusError) Error() string       { return e.text }
func (e statusError) HTTPStatusCode() int { return e.status }

func notFound(text string) error { return statusError{http.StatusNotFound, text} }

func (s *Store) bucket(name string) *s3client.Bucket {
	retry := func(ctx context.Context, q *s3client.Request, send func(context.Context) error) error {
		if q.Stream != nil { // s3client.Upload repeats these
			return send(ctx)
		}
		return s3client.Retry(ctx, func() error { return send(ctx) })
	}
	return &s3client.Bucket{Client: s.client, Name: name, Around: retry}
}

// Buckets returns the caller's buckets, each as an entry with its name and its time of creation.
func (s *Store) Buckets(ctx context.Context) (all []s3client.Entry, err error) {
	for pages := s3.NewListBucketsPaginator(s.client.SDK, &s3.ListBucketsInput{}); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}
		for _, b := range page.Buckets {
			all = append(all, s3client.Entry{Key: aws.ToString(b.Name), Modified: aws.ToTime(b.CreationDate)})
		}
	}
	return all, nil
}

// Scope selects whether a listing descends into folders, and whether it has all versions.
type Scope struct{ Recursive, Versions bool }

// List calls do for the entries whose keys begin with p.Key, in the order of their keys. A prefix
// that matches nothing is an error with the status 404; an empty bucket is not.
func (s *Store) List(ctx context.Context, p Path, in Scope, do func(s3client.Entry) error) error {
	o, list := s3client.ListOptions{Prefix: p.Key}, s.bucket(p.Bucket).List
	if !in.Recursive {
		o.Delimiter = "/"
	}
	if in.Versions {
		list = s.bucket(p.Bucket).Versions
	}
	listing := list(o)
	page, err := listing.Next(ctx)
	if err == nil && len(page) == 0 && p.Key != "" {
		return notFound(fmt.Sprintf("no key begins with %q", p.Key))
	}
	for err == nil && len(page) > 0 {
		current := page
		// The next page is read first, because do may delete the version at which it begins.
		page = nil
		if listing.More() {
			page, err = listing.Next(ctx)
		}
		slices.SortStableFunc(current, func(a, b s3client.Entry) int { return strings.Compare(a.Key, b.Key) })
		for _, e := range current {
			if err := do(e); err != nil {
				return err
			}
		}
	}
	return err
}

// isEmptyListing reports whether List failed only because no key has the prefix.
func isEmptyListing(err error) bool {
	finding, ok := errors.AsType[statusError](err)
	return ok && finding.status == http.StatusNotFound
}

// errFolder is returned if a path that must name an object names a bucket or a folder.
var errFolder = UsageError("it is a bucket or a folder, not an object; ls lists it, and cp and rm need --recursive")

// head describes an object. If there is none, the error tells a missing bucket, a missing object
// and a folder apart, which the response to HEAD does not.
func (s *Store) head(ctx context.Context, p Path) (*s3client.Object, error) {
	o, err := s.bucket(p.Bucket).Stat(ctx, p.Key, p.Version, 0)
	if err != nil || o != nil {
		return o, err
	}
	switch page, err := s.bucket(p.Bucket).List(s3client.ListOptions{Prefix: p.folder().Key, PageSize: 1}).Next(ctx); {
	case s3client.Code(err) == "NoSuchBucket":
		return nil, err
	case p.Version != "":
		return nil, notFound("there is no such version; see minikv ls --versions")
	case len(page) > 0:
		return nil, errFolder
	}
	return nil, notFound("there is no such object")
}

// Open reads an object. The body of the response continues after a broken connection, and fails if
// the object was replaced meanwhile.
func (s *Store) Open(ctx context.Context, p Path) (*s3.GetObjectOutput, error) {
	if p.Key == "" {
		return nil, errFolder
	}
	in := &s3.GetObjectInput{Bucket: &p.Bucket, Key: &p.Key, VersionId: Optional(p.Version)}
	out, err := s.client.SDK.GetObject(ctx, in)
	if err != nil || out.ContentLength == nil {
		return out, err
	}
	out.Body = transfer.Resuming(ctx, out.Body, *out.ContentLength, func(from, _ int64) (io.ReadCloser, error) {
		in.IfMatch, in.Range = out.ETag, new(fmt.Sprintf("bytes=%d-", from))
		rest, err := s.client.SDK.GetObject(ctx, in)
		if err != nil {
			return nil, err
		}
		if rest.ContentRange == nil {
			return nil, errors.Join(s.client.Garbled("the rest of an interrupted download", nil), rest.Body.Close())
		}
		return rest.Body, nil
	})
	return out, nil
}
