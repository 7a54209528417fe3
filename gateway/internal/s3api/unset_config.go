package s3api

import (
	"net/http"

	"minikv/gateway/s3"
)

// sendUnsetConfiguration answers for configuration that was never set.
func (c *call) sendUnsetConfiguration() error {
	if err := c.requireTarget(); err != nil {
		return err
	}
	body, err := c.op.None()
	if e := s3.ErrorOf(err); e != nil && c.target.Level == s3.LevelBucket && e.Status == http.StatusNotFound {
		return e.With("BucketName", string(c.bucket))
	}
	if err != nil {
		return err
	}
	if body == nil {
		c.SendEmpty(c.op.Status())
		return nil
	}
	c.Send(http.StatusOK, body)
	return nil
}

// acceptUnchangedConfiguration answers a write of configuration that asks for what holds anyway.
func (c *call) acceptUnchangedConfiguration() error {
	if err := c.requireTarget(); err != nil {
		return err
	}
	var body []byte
	var err error
	if c.hasBody() {
		if body, err = c.readXML(s3.SmallBodyMax); err != nil {
			return err
		}
	}
	if err := c.op.Keeps(body); err != nil {
		return err
	}
	c.SendEmpty(c.op.Status())
	return nil
}

// requireTarget asks for the request's bucket or object.
func (c *call) requireTarget() error {
	if c.target.Level == s3.LevelObject {
		if _, err := c.stat(); err != nil {
			return c.authorizeBeforeError(err)
		}
		return nil
	}
	_, err := c.bucketRow()
	return err
}
