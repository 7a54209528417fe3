package s3api

import (
	"net/http"

	"minikv/gateway/s3"
)

func (c *call) getObjectTagging() error {
	obj, err := c.stat()
	if err != nil {
		return err
	}
	c.setVersionHeader(obj.Bucket.Versioning, obj.Row)
	c.SendXML(func(dst []byte) []byte { return s3.AppendTagging(dst, tagsOf(obj.Row.Tags)) })
	return nil
}

func (c *call) putObjectTagging() error {
	permit, err := c.allow()
	if err != nil {
		return err
	}
	body, err := c.readXML(s3.SmallBodyMax)
	if err != nil {
		return err
	}
	tags, err := s3.ParseTagging(body)
	if err != nil {
		return err
	}
	c.sentTags, c.tagsRead = tags, true
	if c.tagsNeeded {
		if permit, err = c.allow(); err != nil {
			return err
		}
	}
	res, err := c.s.objects.PutTags(c.HTTP.Context(), permit, c.version, tagsPB(tags))
	if err != nil {
		return err
	}
	c.setChangedVersionHeader(res)
	c.SendEmpty(http.StatusOK)
	return nil
}

func (c *call) deleteObjectTagging() error {
	permit, err := c.allow()
	if err != nil {
		return err
	}
	res, err := c.s.objects.PutTags(c.HTTP.Context(), permit, c.version, nil)
	if err != nil {
		return err
	}
	c.setChangedVersionHeader(res)
	c.SendEmpty(http.StatusNoContent)
	return nil
}
