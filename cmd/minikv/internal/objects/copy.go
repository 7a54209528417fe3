package objects

import (
	"context"
	"io"
	"maps"
	"net/http"
	"os"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// Copy uploads, downloads or copies objects. c must have passed its Check. Unless r is a dry run,
// the target must not be Stream, which Open serves.
func (r *Run) Copy(ctx context.Context, c *Copy) error {
	plan := func(start starter) error { return c.plan(ctx, r.Store, start) }
	return r.each(ctx, plan, func(ctx context.Context, item *Result) error {
		switch {
		case item.Source.isLocal():
			return r.upload(ctx, c, item)
		case item.Target.isLocal():
			return r.download(ctx, c, item)
		case item.Size > CopyBytesMax:
			return r.relay(ctx, c, item)
		}
		defer r.update(func(t *Totals) { t.Bytes += item.Size })
		return CopyOnServer(ctx, r.client.SDK, item.Source, item.Target, c.Header)
	})
}

func (r *Run) upload(ctx context.Context, c *Copy, item *Result) error {
	body, name := c.In, item.Target.Key
	if item.Source != Stream {
		f, err := os.Open(item.Source.Key)
		if err != nil {
			return err
		}
		defer f.Close()
		body, name = f, item.Source.Key
	}
	return r.put(ctx, c, item, body, http.Header{"Content-Type": {ContentType(name)}})
}

func (r *Run) put(ctx context.Context, c *Copy, item *Result, body io.Reader, h http.Header) error {
	maps.Copy(h, c.Header)
	u := Upload{Size: item.Size, Header: h}
	return u.Send(ctx, r.client.SDK, item.Target, r.metered(body, item))
}

// relay copies an object that is too large for CopyObject through this process.
func (r *Run) relay(ctx context.Context, c *Copy, item *Result) error {
	from := item.Source
	out, err := r.Open(ctx, from)
	if err != nil {
		return err
	}
	defer out.Body.Close()
	h := StoredHeaders(out.ResultMetadata)
	if aws.ToInt32(out.TagCount) > 0 {
		tags, err := r.client.SDK.GetObjectTagging(ctx, &s3.GetObjectTaggingInput{Bucket: &from.Bucket, Key: &from.Key, VersionId: Optional(from.Version)})
		if err != nil {
			return err
		}
		h.Set(TaggingHeader, EncodeTags(tags.TagSet))
	}
	return r.put(ctx, c, item, out.Body, h)
}

func (r *Run) download(ctx context.Context, c *Copy, item *Result) error {
	name := item.Target.Key
	write := func(body io.Reader, finish Finisher) error {
		// As with cp, a symbolic link that the user named is followed.
		if destination, err := Resolve(name); err == nil {
			name = destination
		}
		return WriteFile(name, body, finish)
	}
	if c.intoFolder() {
		inside, err := Confine(c.Target.Key, name, item.Source.isFolder())
		if err != nil {
			return err
		}
		if item.Source.isFolder() {
			return inside.Mkdir()
		}
		write = inside.Write
	}
	out, err := r.Open(ctx, item.Source)
	if err != nil {
		return err
	}
	defer out.Body.Close()
	return write(r.metered(out.Body, item), func(root *os.Root, part string) error {
		// A file that is replaced keeps its permissions, so that a private one stays private.
		if old, err := os.Stat(name); err == nil && old.Mode().IsRegular() {
			if err := root.Chmod(part, old.Mode().Perm()); err != nil {
				return err
			}
		}
		return root.Chtimes(part, time.Time{}, aws.ToTime(out.LastModified))
	})
}
