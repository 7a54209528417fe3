package mc

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"minikv/cmd/minikv/objectcmd"
)

const (
	lockModeHeader  = "X-Amz-Object-Lock-Mode"
	lockUntilHeader = "X-Amz-Object-Lock-Retain-Until-Date"
	legalHoldHeader = "X-Amz-Object-Lock-Legal-Hold"
)

// job copies one object or file.
type job struct {
	from item
	to   place
	// folder is the local directory that the copy must stay inside. It is empty if the user named the
	// target file, or if the target is in a store.
	folder string
	origin string // if set, the file to read in place of the symbolic link from.key
}

// copy runs a job.
func (b *batch) copy(ctx context.Context, j job) error {
	bothRemote := j.from.store != nil && j.to.store != nil
	sameStore := bothRemote && j.from.store.URL == j.to.store.URL && j.from.store.AccessKey == j.to.store.AccessKey
	if sameStore && j.from.bytes <= objectcmd.CopyBytesMax && b.checksum == "" {
		_, err := objectcmd.CopyOnServer(ctx, j.to.store.s3, j.from.path(), j.to.path(), b.headers, &b.encryption)
		return err
	}
	body, h, err := b.read(ctx, j, sameStore)
	if err != nil {
		return err
	}
	defer body.Close()
	if j.to.store != nil {
		maps.Copy(h, b.headers)
		if f, isFile := body.(*os.File); isFile && j.from.mode.IsRegular() {
			return b.putFile(ctx, j.to, f, h)
		}
		// The wrapper hides the Seek method, which fails on a pipe.
		return objectcmd.ExplainKey(b.put(ctx, j.to, struct{ io.Reader }{body}, j.from.bytes, h), h)
	}
	attrs := fileAttrs{}
	// Keep the modification time, so that a mirror in the other direction sees the file as unchanged.
	if j.from.store != nil {
		attrs["mtime"] = fmt.Sprintf("%d#%d", j.from.modified.Unix(), j.from.modified.Nanosecond())
	}
	if b.preserve {
		maps.Copy(attrs, parseAttrs(h))
	}
	if j.folder == "" {
		return objectcmd.WriteFile(j.to.key, body, attrs.apply)
	}
	c, err := objectcmd.Confine(j.folder, j.to.key, j.from.isMarker())
	if err != nil {
		return err
	}
	if j.from.isMarker() {
		return c.Mkdir()
	}
	return c.Write(body, attrs.apply)
}

// read opens the source of a job, and returns the headers that the copy inherits.
func (b *batch) read(ctx context.Context, j job, sameStore bool) (io.ReadCloser, http.Header, error) {
	if j.from.store == nil {
		name, h := j.from.key, http.Header{"Content-Type": {objectcmd.ContentType(j.from.key)}}
		if j.origin != "" {
			name = j.origin
		}
		if b.preserve {
			attrs, err := formatAttrs(name)
			if err != nil {
				return nil, nil, err
			}
			h.Set(attrsHeader, attrs)
		}
		f, err := os.Open(name)
		return f, h, err
	}
	out, err := j.from.store.s3.GetObject(ctx, &s3.GetObjectInput{Bucket: &j.from.bucket, Key: &j.from.key})
	if err != nil {
		return nil, nil, err
	}
	h := objectcmd.StoredHeaders(out.ResultMetadata)
	// An object takes its lock to another store. Within a store, the result is that of CopyObject.
	if until := aws.ToTime(out.ObjectLockRetainUntilDate); !sameStore && until.After(time.Now()) {
		h.Set(lockModeHeader, string(out.ObjectLockMode))
		h.Set(lockUntilHeader, until.UTC().Format(time.RFC3339Nano))
	}
	if !sameStore && out.ObjectLockLegalHoldStatus == types.ObjectLockLegalHoldStatusOn {
		h.Set(legalHoldHeader, "ON")
	}
	if j.to.store != nil && (b.preserve || sameStore) && aws.ToInt32(out.TagCount) > 0 {
		tags, err := j.from.tags(ctx)
		if err != nil {
			out.Body.Close()
			return nil, nil, err
		}
		h.Set(objectcmd.TaggingHeader, objectcmd.EncodeTags(tags))
	}
	if err := b.keepEncryption(ctx, j, out, h); err != nil {
		out.Body.Close()
		return nil, nil, err
	}
	return out.Body, h, nil
}

// keepEncryption adds the encryption of an object that passes through this process to h.
func (b *batch) keepEncryption(ctx context.Context, j job, source *s3.GetObjectOutput, h http.Header) error {
	if j.to.store == nil {
		return nil
	}
	var from objectcmd.Path
	if j.from.store.URL == j.to.store.URL {
		from = j.from.path()
	}
	return b.encryption.ForUpload(ctx, j.to.store.s3, from, j.to.path(), source, h)
}
