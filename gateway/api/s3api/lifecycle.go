package s3api

import (
	"net/url"

	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/meta/lifecycle"
	"minikv/proto/metapb"
)

// setExpirationHeader sets x-amz-expiration if a lifecycle rule will expire the object.
func (c *call) setExpirationHeader(due lifecycle.Due) {
	if !due.At.IsZero() {
		c.Set(s3.HeaderExpiration, s3.Expiration(due.At.UnixMilli(), due.Rule))
	}
}

// setAbortHeaders sets x-amz-abort-date and x-amz-abort-rule-id if a lifecycle rule will abort the
// upload.
func (c *call) setAbortHeaders(b *metapb.BucketRow, up *metapb.UploadRow) {
	if due := c.s.objects.Aborts(c.HTTP.Context(), b, up); !due.At.IsZero() {
		c.Set("x-amz-abort-date", s3.FormatHTTPTime(due.At.UnixMilli()))
		c.Set("x-amz-abort-rule-id", url.PathEscape(due.Rule))
	}
}

// setHeadersWithStoredTags sets the version and expiration headers after a copy or a completed
// upload. The object may have tags that the request does not contain, so lifecycle rules are
// matched against its stored tags.
func (c *call) setHeadersWithStoredTags(p *objects.Permit, res *metapb.PutResult) {
	c.setNewVersionHeader(res)
	c.setExpirationHeader(c.s.objects.Wrote(c.HTTP.Context(), p, res, nil, false))
}
