package s3api

import (
	"net/http"

	"minikv/gateway/s3"
)

// sendUnsetConfiguration sends the response that AWS gives for a configuration that was never set.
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

// acceptUnchangedConfiguration handles a write to a configuration that cannot be changed. It
// succeeds only if the body requests the state that is already in effect.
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

// requireTarget authorizes the request and checks that its bucket or object exists.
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
