package objectcmd

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"

	"minikv/internal/client/s3client"
	"minikv/internal/object"
)

// errExists means that NoClobber keeps a target. Only a move fails for it, as its source stays.
var errExists = statusError{http.StatusPreconditionFailed, "skipped: the target exists, and --no-clobber keeps it"}

// Copy uploads, downloads or copies objects. c must have passed its Check. Unless r is a dry run,
// the target must not be Stream, which Open serves.
func (r *Run) Copy(ctx context.Context, c *Copy) error {
	r.encryption.KeepKey = c.Mode == Move
	for _, from := range c.Sources {
		if err := r.checkSlashes(ctx, c, from); err != nil {
			return err
		}
	}
	if err := r.guardMoveOut(ctx, c); err != nil {
		return err
	}
	switch {
	case c.Mode == Sync:
		return r.sync(ctx, c)
	case c.Mode == Move && slices.ContainsFunc(c.Sources, Path.isLocal):
		return r.moveFiles(ctx, c)
	case c.Mode == Move:
		return r.each(ctx, r.copier(c), r.limited(r.planCopies(ctx, c)))
	}
	return r.each(ctx, r.copier(c), r.planCopies(ctx, c))
}

// copier returns the work for each source of c.
func (r *Run) copier(c *Copy) work {
	return func(ctx context.Context, item *Result) error {
		err := r.copyIfNeeded(ctx, c, item)
		switch {
		case c.Mode == Move && err == nil:
			return r.finishMove(ctx, item)
		case c.Mode == Move && s3client.Code(err) == "QuotaExceeded" && r.canRename(ctx, c, item):
			return r.rename(ctx, c, item, err)
		case c.Mode != Move && errors.Is(err, errExists):
			item.Outcome = Kept
			return nil
		}
		return err
	}
}

func (r *Run) copyIfNeeded(ctx context.Context, c *Copy, item *Result) error {
	if c.Mode == Sync {
		current, err := r.upToDate(ctx, c, item)
		if err != nil {
			return cmp.Or(ctx.Err(), err)
		}
		if current {
			item.Outcome = unchanged
			return nil
		}
		r.update(func(t *Totals) { t.expect(item, item.Size) })
	}
	if c.NoClobber && r.targetExists(ctx, item) {
		return errExists
	}
	listedAsNew := c.Mode == Sync && item.old == nil && !item.Target.isLocal()
	if c.ReportReplaced && !c.NoClobber && !listedAsNew && r.targetExists(ctx, item) {
		item.Outcome = Replaced
	}
	if r.DryRun {
		return nil
	}
	return r.transfer(ctx, c, item)
}

// targetExists reports whether a copy is known to replace something. It ignores errors, because a
// caller may write what it cannot read, and the write itself enforces NoClobber.
func (s *Store) targetExists(ctx context.Context, item *Result) bool {
	switch {
	case item.old != nil:
		return true
	case item.Target == Stream || item.makesDirectory():
		return false
	case item.Target.isLocal():
		_, err := os.Lstat(item.Target.Key)
		return err == nil
	}
	o, err := s.bucket(item.Target.Bucket).Stat(ctx, item.Target.Key, "", 0)
	return err == nil && o != nil
}

func (r *Run) transfer(ctx context.Context, c *Copy, item *Result) error {
	switch {
	case item.Source.isLocal():
		return r.upload(ctx, c, item)
	case item.Target.isLocal():
		return r.download(ctx, c, item)
	}
	h := c.headerFor(item.Target)
	if c.NoClobber {
		h.Set("If-None-Match", "*")
	}
	etag, err := CopyOnServer(ctx, r.client.SDK, item.Source, item.Target, h, &r.encryption)
	if item.Size > CopyBytesMax && s3client.Status(err) == http.StatusBadRequest {
		return r.relay(ctx, c, item)
	}
	if err == nil {
		r.count(item, item.Size)
		r.record.add(item, state{size: item.Size, etag: etag})
	}
	// The copy also has a condition on its source.
	if c.NoClobber && s3client.Status(err) == http.StatusPreconditionFailed && r.targetExists(ctx, item) {
		return errExists
	}
	return err
}

// headerFor returns the headers that c adds to the request which creates an object.
func (c *Copy) headerFor(target Path) http.Header {
	h := http.Header{}
	maps.Copy(h, c.Header)
	// If the bucket dropped the slash, the copy could replace another one, or be deleted as an extra.
	if c.Mode != Plain && object.HasLeadingSlash(target.Key) {
		h.Set(object.ExactKeysHeader, "true")
	}
	return h
}

// uploadOf returns the upload of an object that has the headers h, unless c replaces them.
func (c *Copy) uploadOf(item *Result, h http.Header) Upload {
	maps.Copy(h, c.headerFor(item.Target))
	u := Upload{Size: item.Size, Header: h, IfAbsent: c.NoClobber}
	if c.Mode == Sync {
		u.Checksum = syncChecksum
	}
	return u
}

func (r *Run) put(ctx context.Context, c *Copy, item *Result, body io.Reader, h http.Header) (etag string, err error) {
	u := c.uploadOf(item, h)
	etag, err = u.Send(ctx, r.client.SDK, item.Target, r.metered(body, item))
	return etag, c.explainExisting(err)
}

// explainExisting returns errExists for an upload that has failed because of NoClobber.
func (c *Copy) explainExisting(err error) error {
	// In a relay, reading the source has a condition too.
	failed, ok := errors.AsType[*smithy.OperationError](err)
	writeFailed := ok && failed.Operation() != "GetObject"
	if c.NoClobber && writeFailed && s3client.Status(err) == http.StatusPreconditionFailed {
		return errExists
	}
	return err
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
		in := &s3.GetObjectTaggingInput{Bucket: &from.Bucket, Key: &from.Key, VersionId: Optional(from.Version)}
		tags, err := r.client.SDK.GetObjectTagging(ctx, in)
		if err != nil {
			return err
		}
		h.Set(TaggingHeader, EncodeTags(tags.TagSet))
	}
	if err := r.encryption.ForUpload(ctx, r.client.SDK, from, item.Target, out, h); err != nil {
		return err
	}
	etag, err := r.put(ctx, c, item, out.Body, h)
	if err == nil {
		r.record.add(item, state{size: item.Size, etag: etag})
	}
	return ExplainKey(err, h)
}
