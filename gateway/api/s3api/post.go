package s3api

import (
	"net/http"

	"minikv/gateway/auth/iam"
	"minikv/gateway/s3"
	"minikv/gateway/server/s3port"
	"minikv/sigv4"
)

// readForm reads the fields of a form upload, which include its credentials. It does nothing for
// other requests. It runs before locateBucket, so the bucket may still be in the host name.
func (c *call) readForm(signed *sigv4.Request) error {
	namesNoBucket := c.target.Level == s3.LevelService && c.target.LocalName == ""
	if sigv4.Classify(signed) != sigv4.AuthPostForm || c.Console || c.target.Level == s3.LevelObject || namesNoBucket {
		return nil
	}
	op, err := s3.Route(c.HTTP.Method, s3.LevelBucket, c.query, c.HTTP.Header)
	if err != nil || op.Name != "PostObject" {
		return nil // Only PostObject has its credentials in a form.
	}
	c.op = op
	wire := c.Wire()
	if c.form, err = s3.ReadForm(wire, c.HTTP.Header["Content-Type"][0]); err != nil {
		return err
	}
	wire.LiftTimeLimit()
	c.target.Key = c.form.Key
	signed.Form = c.form.Fields
	return nil
}

// postObject implements the browser form upload. It works like PutObject, with form fields in place
// of headers.
func (c *call) postObject() error {
	if c.form == nil {
		return s3.NewError(s3.CodeInvalidRequest, "A form upload has its credentials in fields of the form, not in the Authorization header or the query.")
	}
	file := c.form.File
	if c.form.Fields["policy"] != "" {
		policy, err := s3.ParsePostPolicy(c.form.Fields["policy"])
		if err != nil {
			return err
		}
		if err := policy.Check(c.form, string(c.bucket), c.Auth.Time); err != nil {
			return err
		}
		file = policy.File(file)
	}
	h, err := c.form.Header()
	if err != nil {
		return err
	}
	if expected := c.Headers[expectedOwner]; len(expected) > 0 {
		h[expectedOwner] = expected
	}
	c.Headers = h
	if c.Account == iam.Anonymous {
		if _, err := c.bucketRow(); err != nil {
			return err
		}
	}
	if err := s3.CheckHeaders(c.op, h); err != nil {
		return err
	}
	sums, err := c.Checksums(c.op)
	if err != nil {
		return err
	}
	if err := c.storeObject(&s3port.Body{Reader: file, Size: -1, SizeMax: c.HTTP.ContentLength, Sums: sums}); err != nil {
		return err
	}
	c.sendPostResponse()
	return nil
}

// sendPostResponse responds to a successful form upload with the redirect or status that the form
// requests.
func (c *call) sendPostResponse() {
	//lint:ignore SA1008 Set writes names as AWS does
	etag := c.Header()["ETag"][0]
	if to := c.form.Redirect(string(c.bucket), etag); to != "" {
		c.Set("Location", to)
		c.SendEmpty(http.StatusSeeOther)
		return
	}
	location := c.location()
	c.Set("Location", location)
	switch c.form.Fields["success_action_status"] {
	case "200":
		c.SendEmpty(http.StatusOK)
	case "201":
		c.Send(http.StatusCreated, s3.AppendPostResponse(nil, location, string(c.bucket), string(c.key), etag))
	default:
		c.SendEmpty(http.StatusNoContent)
	}
}
