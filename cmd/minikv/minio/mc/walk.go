package mc

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"minikv/cmd/minikv/objectcmd"
)

// item is an entry of a listing: a bucket, prefix, object, version, file or directory.
type item struct {
	place
	rel                  string // the name relative to the place that was listed
	bytes                int64
	modified             time.Time
	etag, class, version string
	deleted, latest      bool // whether it is a delete marker, and whether it is the current version
	// mode is the mode of a file, or of the destination of a symbolic link. Buckets and prefixes have
	// the mode fs.ModeDir.
	mode fs.FileMode
	link bool // a symbolic link
}

// isMarker reports whether the item is a folder marker: an object whose key ends with a slash.
func (i *item) isMarker() bool {
	return i.store != nil && !i.mode.IsDir() && strings.HasSuffix(i.key, "/")
}

// scope selects whether walk lists recursively, and whether it lists all versions.
type scope struct{ recursive, versions bool }

// errStop ends a walk early. The caller of walk ignores it.
var errStop = errors.New("stop")

// walk lists the keys that start with the place's key, the buckets of a store, or the entries of a
// directory. It does not descend into symbolic links, except when the place itself is one.
func (p place) walk(ctx context.Context, in scope, do func(item) error) error {
	switch {
	case p.store == nil:
		return walkDirectory(ctx, p.key, "", in.recursive, do)
	case p.bucket == "":
		return p.walkBuckets(ctx, in, do)
	case in.versions:
		return explainNoSuchBucket(p.walkVersions(ctx, in.delimiter(), do), p)
	}
	return explainNoSuchBucket(p.walkObjects(ctx, in.delimiter(), do), p)
}

func (in scope) delimiter() *string {
	if in.recursive {
		return nil
	}
	return aws.String("/")
}

func walkDirectory(ctx context.Context, dir, rel string, recursive bool, do func(item) error) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		i, err := fileItem(filepath.Join(dir, e.Name()))
		if errors.Is(err, fs.ErrNotExist) {
			continue // The entry was removed after the directory was read.
		}
		if err != nil {
			return err
		}
		i.rel = rel + e.Name()
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := do(i); err != nil {
			return err
		}
		if recursive && e.IsDir() {
			if err := walkDirectory(ctx, i.key, i.rel+"/", true, do); err != nil {
				return err
			}
		}
	}
	return nil
}

// fileItem describes a file. A broken link has the mode fs.ModeSymlink.
func fileItem(name string) (item, error) {
	st, err := os.Lstat(name)
	if err != nil {
		return item{}, err
	}
	link := st.Mode()&fs.ModeSymlink != 0
	if link {
		if destination, err := os.Stat(name); err == nil {
			st = destination
		}
	}
	return item{
		place:    place{arg: name, key: name},
		rel:      filepath.Base(name),
		bytes:    st.Size(),
		modified: st.ModTime(),
		mode:     st.Mode(),
		link:     link,
	}, nil
}

func (p place) walkBuckets(ctx context.Context, in scope, do func(item) error) error {
	out, err := p.store.s3.ListBuckets(ctx, &s3.ListBucketsInput{})
	if err != nil {
		return err
	}
	for _, b := range out.Buckets {
		p.bucket = *b.Name
		if in.recursive {
			err = p.walk(ctx, in, func(i item) error {
				i.rel = p.bucket + "/" + i.rel
				return do(i)
			})
		} else {
			err = do(item{place: p.at(""), rel: p.bucket + "/", modified: aws.ToTime(b.CreationDate), mode: fs.ModeDir})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// entry returns an item with the basic fields for a key that a listing of p returned.
func (p place) entry(key *string, bytes *int64, modified *time.Time, etag *string) item {
	return item{place: p.at(*key), rel: strings.TrimPrefix(*key, p.key), bytes: aws.ToInt64(bytes), modified: aws.ToTime(modified),
		etag: strings.Trim(aws.ToString(etag), `"`)}
}

func (p place) prefixEntry(prefix *string) item {
	i := p.entry(prefix, nil, aws.Time(time.Now()), nil)
	i.mode = fs.ModeDir
	return i
}

func (p place) walkObjects(ctx context.Context, delimiter *string, do func(item) error) error {
	in := &s3.ListObjectsV2Input{Bucket: &p.bucket, Prefix: &p.key, Delimiter: delimiter}
	pages := s3.NewListObjectsV2Paginator(encodedLister{p.store.s3}, in)
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return err
		}
		for _, o := range page.Contents {
			i := p.entry(o.Key, o.Size, o.LastModified, o.ETag)
			i.class = string(o.StorageClass)
			if err := do(i); err != nil {
				return err
			}
		}
		for _, c := range page.CommonPrefixes {
			if err := do(p.prefixEntry(c.Prefix)); err != nil {
				return err
			}
		}
	}
	return nil
}

// walkVersions lists the versions of each key together, the newest first.
func (p place) walkVersions(ctx context.Context, delimiter *string, do func(item) error) error {
	in := &s3.ListObjectVersionsInput{Bucket: &p.bucket, Prefix: &p.key, Delimiter: delimiter}
	pages := s3.NewListObjectVersionsPaginator(encodedLister{p.store.s3}, in)
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return err
		}
		var all []item
		for _, o := range page.Versions {
			i := p.entry(o.Key, o.Size, o.LastModified, o.ETag)
			i.class = string(o.StorageClass)
			i.version = aws.ToString(o.VersionId)
			i.latest = aws.ToBool(o.IsLatest)
			all = append(all, i)
		}
		for _, o := range page.DeleteMarkers {
			i := p.entry(o.Key, nil, o.LastModified, nil)
			i.deleted = true
			i.version = aws.ToString(o.VersionId)
			i.latest = aws.ToBool(o.IsLatest)
			all = append(all, i)
		}
		for _, c := range page.CommonPrefixes {
			all = append(all, p.prefixEntry(c.Prefix))
		}
		slices.SortStableFunc(all, newestFirst)
		for _, i := range all {
			if err := do(i); err != nil {
				return err
			}
		}
	}
	return nil
}

func newestFirst(a, b item) int {
	switch {
	case a.key != b.key:
		return strings.Compare(a.key, b.key)
	case a.latest:
		return -1
	case b.latest:
		return 1
	}
	return b.modified.Compare(a.modified)
}

// describe looks up the file, directory, object, folder or bucket that a place names. An object
// takes precedence over a folder of the same name. It does not check that a bucket exists.
func (p place) describe(ctx context.Context) (item, error) {
	if p.store == nil {
		if _, err := os.Stat(p.key); err != nil {
			return item{}, err
		}
		return fileItem(p.key)
	}
	folder := item{place: p, mode: fs.ModeDir}
	if p.key == "" {
		return folder, nil
	}
	absent := errNoObject
	if !strings.HasSuffix(p.key, "/") {
		out, err := p.head(ctx, "")
		if err == nil {
			i := p.entry(&p.key, out.ContentLength, out.LastModified, out.ETag)
			i.arg, i.rel = p.arg, path.Base(p.key)
			return i, nil
		}
		if !errors.Is(err, errNoObject) && errorCode(err) != "Forbidden" {
			return item{}, err
		}
		// Credentials that cannot read this key may still be able to list the folder.
		absent = err
	}
	found, err := p.asFolder().hasKeys(ctx)
	if err == nil && !found {
		err = absent
	}
	return folder, err
}

// hasKeys reports whether any key starts with the place's key.
func (p place) hasKeys(ctx context.Context) (bool, error) {
	out, err := encodedLister{p.store.s3}.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: &p.bucket, Prefix: &p.key, MaxKeys: aws.Int32(1)})
	return err == nil && len(out.Contents) > 0, explainNoSuchBucket(err, p)
}

// head reads the headers of an object, or of one version of it.
func (p place) head(ctx context.Context, version string) (*s3.HeadObjectOutput, error) {
	out, err := p.store.s3.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &p.bucket, Key: &p.key, VersionId: objectcmd.Optional(version)})
	return out, replaceNotFound(err, errNoObject)
}

// at returns the place of another key in the same bucket.
func (p place) at(key string) place {
	p.key, p.arg = key, p.store.name+"/"+p.bucket+"/"+key
	return p
}

// asFolder adds the final slash to a key that lacks it.
func (p place) asFolder() place {
	if p.store != nil && p.key != "" && !strings.HasSuffix(p.key, "/") {
		p.key += "/"
	}
	return p
}

// below returns the place with the relative name rel inside the folder p. A local result can escape
// the folder through "..", so it must be checked with objectcmd.Confine before a write.
func (p place) below(rel string) place {
	if p.store == nil {
		name := filepath.Join(p.key, filepath.FromSlash(rel))
		return place{arg: name, key: name}
	}
	return p.at(p.asFolder().key + strings.TrimPrefix(rel, "/"))
}

// parent returns the part of a key up to and including its last slash.
func parent(key string) string { return key[:strings.LastIndex(key, "/")+1] }

func explainNoSuchBucket(err error, p place) error {
	if errorCode(err) == "NoSuchBucket" {
		return fmt.Errorf("Bucket `%s` does not exist", p.bucket)
	}
	return err
}

// replaceNotFound returns otherwise if err means that a bucket or key does not exist, and else err.
func replaceNotFound(err, otherwise error) error {
	if c := errorCode(err); c == "NotFound" || c == "NoSuchKey" || c == "NoSuchBucket" {
		return otherwise
	}
	return err
}
