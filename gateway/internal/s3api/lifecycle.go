package s3api

import (
	"net/url"

	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/lifecycle"
	"minikv/proto/metapb"
)

// setExpirationHeader tells when the object goes that the answer is about.
func (c *call) setExpirationHeader(due lifecycle.Due) {
	if !due.At.IsZero() {
		c.Set(s3.HeaderExpiration, s3.Expiration(due.At.UnixMilli(), due.Rule))
	}
}

// setAbortHeaders tells when the upload is given up that the answer is about.
func (c *call) setAbortHeaders(b *metapb.BucketRow, up *metapb.UploadRow) {
	if due := c.s.objects.Aborts(c.HTTP.Context(), b, up); !due.At.IsZero() {
		c.Set("x-amz-abort-date", s3.FormatHTTPTime(due.At.UnixMilli()))
		c.Set("x-amz-abort-rule-id", url.PathEscape(due.Rule))
	}
}

// setHeadersWithStoredTags is for a write whose object has tags that the request does not name.
func (c *call) setHeadersWithStoredTags(p *objects.Permit, res *metapb.PutResult) {
	c.setNewVersionHeader(res)
	c.setExpirationHeader(c.s.objects.Wrote(c.HTTP.Context(), p, res, nil, false))
}
