package s3api

import (
	"net/http"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/gateway/server/s3port"
	"minikv/internal/digest"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// putObject implements PutObject. The body is not read until storeObject has parsed the headers and
// authorized the request.
func (c *call) putObject() error {
	body, err := c.OpenBody(c.op, object.PartBytesMax)
	if err != nil {
		return err
	}
	if err := s3.CheckWholeBody(c.HTTP.Header, body.Size); err != nil {
		return err
	}
	if err := c.storeObject(body); err != nil {
		return err
	}
	c.SendEmpty(http.StatusOK)
	return nil
}

// storeObject authorizes the request, stores body as the object, and sets the response headers.
// PutObject and PostObject share it.
func (c *call) storeObject(body *s3port.Body) error {
	conditions, err := c.conditions()
	if err != nil {
		return err
	}
	o, err := c.newObject()
	if err != nil {
		return err
	}
	res, err := c.s.objects.Put(c.HTTP.Context(), objects.PutRequest{
		Encryption: o.encryption,
		Permit:     o.permit, Body: body.ObjectBody(&c.Call), Conditions: conditions,
		Attributes: o.attributes, Tags: o.tags, ACL: o.acl, Lock: o.lock, Checksum: body.Sums.Algorithm,
	})
	if err != nil {
		return err
	}
	c.objectSize, c.objectSizeKnown = res.Size, true
	c.Set("ETag", digest.ETagOf(res.Etag, res.EtagParts).Quoted())
	c.setNewVersionHeader(res)
	c.setEncryptionHeaders(res.Seal)
	c.setExpirationHeader(c.s.objects.Wrote(c.HTTP.Context(), &o.permit, res, o.tags, true))
	s3.SetChecksumHeader(c.Header(), objects.DigestChecksum(res.Checksum))
	return nil
}

// newObject holds the write permit and the requested properties of an object that PutObject,
// PostObject or CreateMultipartUpload creates.
type newObject struct {
	permit     objects.Permit
	attributes *metapb.Attributes
	tags       []*metapb.Pair
	acl        *iam.ACL
	lock       *metapb.Lock
	encryption objects.Encryption
}

// newObject parses the headers that describe a new object, and authorizes the write.
func (c *call) newObject() (o newObject, err error) {
	if o.attributes, o.tags, err = c.parseMetadataAndTags(); err != nil {
		return o, err
	}
	if o.permit, err = c.allow(); err != nil {
		return o, err
	}
	if o.acl, err = c.newACL(&o.permit); err != nil {
		return o, err
	}
	lock, err := s3.ParseLockHeaders(c.Headers)
	if err != nil {
		return o, err
	}
	o.lock = lockPB(lock)
	o.encryption, err = c.encryption()
	return o, err
}

// parseMetadataAndTags parses the object's metadata and tags from the request's headers or form
// fields.
func (c *call) parseMetadataAndTags() (*metapb.Attributes, []*metapb.Pair, error) {
	m, err := s3.ParseMetadata(c.Headers)
	if err != nil {
		return nil, nil, err
	}
	tags, err := c.headerTags()
	return objects.AttributesOf(&m), tags, err
}

func (c *call) headerTags() ([]*metapb.Pair, error) {
	if c.form != nil {
		tags, err := c.form.Tags()
		return tagsPB(tags), err
	}
	v := c.Get("X-Amz-Tagging")
	if v == "" {
		return nil, nil
	}
	tags, err := s3.ParseTagHeader(v)
	return tagsPB(tags), err
}
