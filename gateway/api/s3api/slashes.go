package s3api

import (
	"slices"

	"minikv/gateway/replication"
	"minikv/gateway/s3"
	"minikv/internal/object"
)

// This file resolves the keys of a request for a bucket that drops leading slashes. Signatures and
// the policy of a form cover the keys as they were sent. Authorization, responses and logs get the
// resolved ones. A request without a leading slash reads no metadata here.

// resolveKeys resolves the key in the path or the form, and the source of a copy or a rename.
func (c *call) resolveKeys() error {
	if err := c.resolveTarget(); err != nil {
		return err
	}
	return c.resolveSource()
}

// dropsSlashes reports whether one of keys begins with a slash that the bucket drops.
func (c *call) dropsSlashes(bucket object.Bucket, keys ...object.Key) (bool, error) {
	if !slices.ContainsFunc(keys, object.HasLeadingSlash) || !validBucketName(string(bucket)) {
		return false, nil
	}
	// The replication of older releases sends only the second header.
	if c.Get(object.ExactKeysHeader) != "" || c.Get(replication.SourceHeader) != "" {
		return false, nil
	}
	return c.s.objects.DropsSlashes(c.HTTP.Context(), bucket)
}

func (c *call) resolveTarget() (err error) {
	key := &c.target.Key
	if c.form != nil {
		key = &c.form.Key
	}
	c.targetDropsSlashes, err = c.dropsSlashes(object.Bucket(c.target.Bucket), object.Key(*key))
	if c.targetDropsSlashes {
		*key = object.DropLeadingSlashes(*key)
	}
	return err
}

// resolveSource sets c.sourceDropsSlashes. That cannot wait for the handler, because a policy can
// test the source of a copy when it authorizes the destination. The handler reports a malformed
// header.
func (c *call) resolveSource() (err error) {
	switch c.Operation {
	case "CopyObject", "UploadPartCopy":
		src, _ := c.parseCopySource()
		c.sourceDropsSlashes, err = c.dropsSlashes(src.Bucket, src.Key)
	case "RenameObject":
		r, _ := c.parseRename()
		c.sourceDropsSlashes, err = c.dropsSlashes(object.Bucket(c.target.Bucket), r.Sources...)
	}
	return err
}

// parseCopySource returns the source of a copy, with its key resolved.
func (c *call) parseCopySource() (s3.CopySource, error) {
	src, err := s3.ParseCopySource(c.Get("X-Amz-Copy-Source"))
	if c.sourceDropsSlashes {
		src.Key = object.DropLeadingSlashes(src.Key)
		src.Plus = object.DropLeadingSlashes(src.Plus)
	}
	return src, err
}

// refuseHiddenSelfCopy refuses the console's copy of a to /a. The console takes them for two keys,
// so a move would go on to delete the object. Applications may change metadata with such a copy.
func (c *call) refuseHiddenSelfCopy(src s3.CopySource) error {
	sameObject := src.Bucket == c.bucket && src.Key == c.key
	if c.Console && sameObject && c.targetDropsSlashes != c.sourceDropsSlashes {
		return s3.NewError(s3.CodeInvalidRequest, "The bucket drops leading slashes, so the source and the destination are the same object.")
	}
	return nil
}

// parseRename returns the headers of a rename, with its source resolved.
func (c *call) parseRename() (s3.Rename, error) {
	r, err := s3.ParseRename(object.Bucket(c.target.Bucket), c.key, c.Headers)
	if c.sourceDropsSlashes {
		for i, key := range r.Sources {
			r.Sources[i] = object.DropLeadingSlashes(key)
		}
	}
	return r, err
}

// resolveDeleteItems resolves the keys in the body of DeleteObjects.
func (c *call) resolveDeleteItems(items []s3.DeleteItem) error {
	first := slices.IndexFunc(items, func(o s3.DeleteItem) bool { return object.HasLeadingSlash(o.Key) })
	if first < 0 {
		return nil
	}
	drops, err := c.dropsSlashes(c.bucket, object.Key(items[first].Key))
	if err != nil || !drops {
		return err
	}
	for i := range items {
		items[i].Key = object.DropLeadingSlashes(items[i].Key)
	}
	return nil
}
