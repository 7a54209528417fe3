package s3api

import (
	"errors"
	"net/http"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
)

// newACL returns the ACL that the headers request for the object that p authorizes writing, or nil
// for a private ACL. A bucket with BucketOwnerEnforced accepts only full control for the bucket
// owner. Since p may rest on a cached bucket row, it is renewed before an ACL is refused for that
// reason.
func (c *call) newACL(p *objects.Permit) (*iam.ACL, error) {
	given, ownerOnly := s3.HasACL(c.Headers, p.Bucket().Owner)
	if !given {
		return nil, nil
	}
	if !ownerOnly && p.TakesNoACL() {
		if err := c.s.objects.Renew(c.HTTP.Context(), p); err != nil {
			return nil, err
		}
	}
	return c.headerACL(false, p.Bucket().Owner, !ownerOnly && p.TakesNoACL())
}

// headerACL parses the ACL in the request headers. refused is true if the bucket does not accept
// this ACL. An invalid ACL is then still reported as invalid, and any other causes
// AccessControlListNotSupported, on which clients retry without an ACL.
func (c *call) headerACL(ofBucket bool, owner string, refused bool) (*iam.ACL, error) {
	acl, err := s3.ACLOfHeader(c.Headers, ofBucket, owner, c.s.directory)
	if refused && (err == nil || s3.ErrorOf(err).Code == s3.CodeNotImplemented) {
		return nil, s3.NewError(s3.CodeAccessControlListNotSupported, "")
	}
	return acl, err
}

// readACL parses the ACL of PutBucketAcl or PutObjectAcl from the headers or the body. If
// aclsDisabled is true, it accepts only an ACL that gives full control to the owner alone.
func (c *call) readACL(owner string, aclsDisabled bool) (*iam.ACL, error) {
	var body []byte
	if c.hasBody() {
		var err error
		if body, err = c.readXML(s3.SmallBodyMax); err != nil {
			return nil, err
		}
	}
	switch given, ownerOnly := s3.HasACL(c.Headers, owner); {
	case given && len(body) > 0:
		return nil, s3.NewError(s3.CodeUnexpectedContent, "")
	case given:
		return c.headerACL(c.target.Level == s3.LevelBucket, owner, aclsDisabled && !ownerOnly)
	case len(body) == 0:
		return nil, s3.NewError(s3.CodeMissingSecurityHeader, "")
	}
	acl, err := s3.ParseACL(body, owner, c.s.directory)
	if err == nil && acl != nil && aclsDisabled {
		err = s3.NewError(s3.CodeAccessControlListNotSupported, "")
	}
	return acl, err
}

func (c *call) putBucketACL() error {
	permit, err := c.allow()
	if err != nil {
		return err
	}
	acl, err := c.readACL(permit.Bucket().Owner, permit.TakesNoACL())
	if err != nil {
		return err
	}
	var d bucketconfig.Document
	if acl != nil {
		d = &bucketconfig.ACL{ACL: acl}
	}
	if err := c.s.objects.SetDocument(c.HTTP.Context(), permit, bucketconfig.TypeOf("acl"), d); err != nil {
		return err
	}
	c.SendEmpty(http.StatusOK)
	return nil
}

func (c *call) getBucketACL() error {
	if isAlias(string(c.bucket)) {
		row, set, err := c.s.objects.PastConfig(c.HTTP.Context(), c.ask())
		if err != nil {
			return err
		}
		var acl *iam.ACL
		if rules := bucketconfig.RulesOf(set); rules != nil {
			acl = rules.Counting(rules.ACL)
		}
		c.sendACL(acl, row.Owner)
		return nil
	}
	permit, err := c.allow()
	// MinIO has no action for this operation, and asks for the one that reads the policy.
	if denied, ok := errors.AsType[*objects.Denied](err); ok && c.s.asMinIO && !denied.Decision.Denied {
		ask := c.ask()
		ask.Action = iam.GetBucketPolicy
		if byPolicy, refusal := c.s.objects.Allow(c.HTTP.Context(), ask); refusal == nil {
			permit, err = byPolicy, nil
		}
	}
	if err != nil {
		return err
	}
	c.sendACL(permit.ACL(), permit.Bucket().Owner)
	return nil
}

func (c *call) putObjectACL() error {
	res, err := c.s.objects.PutACL(c.HTTP.Context(), c.ask(), func(obj *objects.Object) (*iam.ACL, error) {
		if err := c.requireObject(obj.Row); err != nil {
			return nil, err
		}
		return c.readACL(obj.Owner, obj.TakesNoACL)
	})
	if err != nil {
		return err
	}
	c.setChangedVersionHeader(res)
	c.SendEmpty(http.StatusOK)
	return nil
}

func (c *call) getObjectACL() error {
	obj, err := c.stat()
	if err != nil {
		return err
	}
	c.setVersionHeader(obj.Bucket.Versioning, obj.Row)
	c.sendACL(obj.ACL, obj.Owner)
	return nil
}

func (c *call) sendACL(a *iam.ACL, owner string) {
	c.SendXML(func(dst []byte) []byte { return s3.AppendACL(dst, a, owner, c.s.ownerName) })
}
