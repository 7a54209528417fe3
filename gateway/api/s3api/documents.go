package s3api

import (
	"net/http"

	"minikv/gateway/api/configcheck"
	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/s3"
	"minikv/gateway/server/s3port"
	"minikv/internal/object"
)

// serveDocument reads, writes or deletes the bucket document that the operation names.
func (c *call) serveDocument() error {
	t := bucketconfig.TypeOf(c.op.Query)
	if t == nil {
		return s3.Errorf(s3.CodeNotImplemented, "%s is not implemented.", c.op.Name)
	}
	switch c.HTTP.Method {
	case http.MethodGet:
		return c.getDocument(t)
	case http.MethodDelete:
		return c.setDocument(t, func() (bucketconfig.Document, error) { return nil, nil })
	}
	return c.setDocument(t, func() (bucketconfig.Document, error) {
		body, err := c.readXML(s3.SmallBodyMax)
		if err != nil {
			return nil, err
		}
		d, err := c.parseDocument(t, body)
		if headed, ok := d.(bucketconfig.Headed); ok && err == nil {
			if d, err = headed.WithHeader(c.HTTP.Header.Get); err == nil {
				c.Set(d.(bucketconfig.Headed).Header())
			}
		}
		return d, err
	})
}

func (c *call) getDocument(t *bucketconfig.Type) error {
	set, err := c.readDocuments()
	if err != nil {
		return err
	}
	d := set[t.Name]
	switch {
	case t.Write == iam.PutBucketPolicy && d != nil:
		c.SendAs(s3port.JSON, http.StatusOK, d.AppendXML(nil))
		return nil
	case d != nil:
		if headed, ok := d.(bucketconfig.Headed); ok {
			c.Set(headed.Header())
		}
		c.sendConfiguration(d.AppendXML)
		return nil
	case t.Name == bucketconfig.EncryptionName && c.s.encrypts:
		c.sendConfiguration(bucketconfig.Encryption{}.AppendXML)
		return nil
	case t.Missing == "":
		return c.sendUnsetConfiguration()
	}
	return s3.NewError(t.Missing, "").With("BucketName", string(c.bucket))
}

// setDocument authorizes the request, calls read, and stores the document that it returns. A nil
// document deletes the stored one.
func (c *call) setDocument(t *bucketconfig.Type, read func() (bucketconfig.Document, error)) error {
	permit, err := c.allow()
	if err != nil {
		return err
	}
	d, err := read()
	if err != nil {
		return err
	}
	if ask := c.ask(); d == nil && ask.Action != t.Remove() { // The body of a PUT asks for the removal.
		ask.Action = t.Remove()
		if permit, err = c.s.objects.Allow(c.HTTP.Context(), ask); err != nil {
			return err
		}
	}
	if err := configcheck.Prepare(c.HTTP.Context(), c.s.identity, c.bucket, d); err != nil {
		return err
	}
	if p, ok := d.(*bucketconfig.Policy); ok && !c.copiesPolicy() {
		if err := configcheck.CheckRestrictions(c.HTTP.Context(), c.s.identity, c.s.objects, permit.Bucket(), p); err != nil {
			return err
		}
	}
	if e, ok := d.(bucketconfig.Encryption); ok {
		if err := c.s.objects.CheckDefaultKey(c.HTTP.Context(), permit, e); err != nil {
			return err
		}
	}
	if to, ok := d.(bucketconfig.Logging); ok {
		if err := configcheck.CheckLoggingTarget(c.HTTP.Context(), c.s.objects, to, permit.Bucket()); err != nil {
			return err
		}
	}
	if n, ok := d.(*bucketconfig.Notification); ok {
		if err := c.prepareNotification(n, permit.Bucket()); err != nil {
			return err
		}
	}
	if t.Name == "tagging" { // SetDocument authorizes again, and a policy condition may need the tags.
		c.sentTags, _ = d.(bucketconfig.Tagging)
		c.tagsRead = true
	}
	digest := c.HTTP.Header.Get(object.IfDocumentHeader)
	if err := c.s.objects.ReplaceDocument(c.HTTP.Context(), permit, t, d, digest); err != nil {
		return err
	}
	c.SendEmpty(c.configurationStatus())
	return nil
}

// getPolicyStatus implements GetBucketPolicyStatus, which reports whether the bucket's policy or
// ACL makes it public.
func (c *call) getPolicyStatus() error {
	set, err := c.readDocuments()
	if err != nil {
		return err
	}
	public := bucketconfig.RulesOf(set).Public()
	if set["policy"] == nil && !public {
		return s3.NewError(s3.CodeNoSuchBucketPolicy, "").With("BucketName", string(c.bucket))
	}
	c.SendXML(func(dst []byte) []byte { return s3.AppendPolicyStatus(dst, public) })
	return nil
}
