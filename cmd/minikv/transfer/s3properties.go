package transfer

// This file reads and updates the properties of objects on an S3 server.

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	smithytime "github.com/aws/smithy-go/time"

	"minikv/internal/client/s3client"
)

func (s *S3) inspect(ctx context.Context, bucket string, e Entry) (*Object, error) {
	found, err := s.bucket(bucket).Stat(ctx, e.Key, e.Version, 0)
	if err != nil {
		return nil, err
	}
	if found == nil {
		return nil, errNotFound
	}
	found.Latest = e.Version == "" || e.Latest
	return s.objectFromHeaders(ctx, entryOf(found.Entry), found.Header), nil
}

// parseHeaders sets the properties of an object from the headers of a response to GET or HEAD.
func parseHeaders(o *Object, h http.Header) {
	o.Metadata, o.Checksums = map[string]string{}, checksumsOf(h)
	for name, values := range h {
		if name, ok := strings.CutPrefix(strings.ToLower(name), "x-amz-meta-"); ok {
			o.Metadata[name] = values[0]
		}
	}
	o.Headers = Headers{
		ContentType: h.Get("Content-Type"), ContentEncoding: h.Get("Content-Encoding"), ContentDisposition: h.Get("Content-Disposition"),
		ContentLanguage: h.Get("Content-Language"), CacheControl: h.Get("Cache-Control"),
		Redirect: h.Get("X-Amz-Website-Redirect-Location"), StorageClass: h.Get("X-Amz-Storage-Class"),
	}
	if t, err := time.Parse(time.RFC1123, h.Get("Expires")); err == nil {
		o.Headers.Expires = t
	} else {
		o.Headers.ExpiresText = h.Get("Expires")
	}
	o.Lock = Lock{Mode: h.Get("X-Amz-Object-Lock-Mode"), Hold: h.Get("X-Amz-Object-Lock-Legal-Hold") == "ON"}
	// If the date is missing or invalid, readRetention requests the retention separately.
	o.Lock.Until, _ = smithytime.ParseDateTime(h.Get("X-Amz-Object-Lock-Retain-Until-Date"))
	o.Encryption = Encryption{Algorithm: h.Get("X-Amz-Server-Side-Encryption"), Key: h.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id")}
	o.Odd = o.Encryption.kms() || h.Get("X-Amz-Server-Side-Encryption-Customer-Algorithm") != ""
	o.storedVersion = h.Get("X-Amz-Version-Id")
	_, _ = fmt.Sscan(h.Get("X-Amz-Tagging-Count"), &o.tagCount) // A missing header means 0.
	if n := h.Get("X-Amz-Missing-Meta"); n != "" && n != "0" {
		o.cannotRead(propertyMetadata, fmt.Errorf("%s entries cannot be sent as HTTP headers", n))
	}
}

func (s *S3) update(ctx context.Context, bucket string, prop *property, dst, src *Object) error {
	return prop.object.write(s, ctx, bucket, dst, src)
}

// readTags fetches the tags of an object. It sends a request even if the tag count is 0, because
// servers omit the count for callers that may not read tags.
func (s *S3) readTags(ctx context.Context, bucket string, o *Object) error {
	tags, err := s.properties(bucket, o).Tags(ctx)
	if errors.Is(err, errUnsupported) && o.tagCount > 0 {
		o.cannotRead(propertyTags, err)
		return nil
	}
	if err != nil {
		return err
	}
	var pairs []string
	for _, tag := range tags {
		pairs = append(pairs, url.QueryEscape(tag.Key)+"="+url.QueryEscape(tag.Value))
	}
	o.Tags = strings.Join(pairs, "&")
	return nil
}

func (s *S3) writeTags(ctx context.Context, bucket string, dst, src *Object) error {
	var tags []s3client.Tag
	for pair := range strings.SplitSeq(src.Tags, "&") { // Keep the source's order of tags.
		one, err := url.ParseQuery(pair)
		if err != nil {
			return err
		}
		for key := range one {
			tags = append(tags, s3client.Tag{Key: key, Value: one.Get(key)})
		}
	}
	return s.properties(bucket, dst).SetTags(ctx, tags)
}

// readRetention fetches the retention of an object if the response headers showed none. Servers
// also omit those headers if the caller may not read the retention.
func (s *S3) readRetention(ctx context.Context, bucket string, o *Object) error {
	if !o.Lock.Until.IsZero() {
		return nil
	}
	r, err := s.properties(bucket, o).Retention(ctx)
	if r.Mode != "" {
		o.Lock.Mode, o.Lock.Until = r.Mode, r.Until
	}
	return err
}

func (s *S3) writeRetention(ctx context.Context, bucket string, dst, src *Object) error {
	var r s3client.Retention
	if retentionOf(src) != "" {
		r = s3client.Retention{Mode: src.Lock.Mode, Until: src.Lock.Until}
	}
	weakens := dst.Lock.Mode == "GOVERNANCE" && (!retainsLonger(src, dst) || src.Lock.Mode != dst.Lock.Mode)
	return s.properties(bucket, dst).SetRetention(ctx, r, weakens)
}

func (s *S3) readHold(ctx context.Context, bucket string, o *Object) (err error) {
	if !o.Lock.Hold {
		o.Lock.Hold, err = s.properties(bucket, o).LegalHold(ctx)
	}
	return err
}

func (s *S3) writeHold(ctx context.Context, bucket string, dst, src *Object) error {
	return s.properties(bucket, dst).SetLegalHold(ctx, src.Lock.Hold)
}
