package s3api

import (
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// acceptsCustomerKey reports whether the request may carry an SSE-C key. That requires a secure
// connection, unless Config.CustomerKeysPlain is set.
func (c *call) acceptsCustomerKey() bool {
	return c.s.customerKeysPlain || c.Secure()
}

// encryption returns the server-side encryption that the request specifies for a new object.
func (c *call) encryption() (objects.Encryption, error) {
	e, err := s3.ParseEncryption(c.Headers, c.acceptsCustomerKey)
	switch {
	case err != nil:
	case e.Customer != nil:
		c.customerMD5 = e.Customer.MD5
		return objects.Encryption{Kind: object.SealedByCustomer, Customer: e.Customer.Key}, nil
	case e.Algorithm == s3.AES256:
		return objects.Encryption{Kind: object.SealedByStore}, nil
	case e.Algorithm == s3.KMS:
		return objects.Encryption{
			Kind: object.SealedByMaster, Master: e.Master, Context: e.Context,
			BucketKey: e.BucketKey, HasBucketKey: e.HasBucketKey,
		}, nil
	}
	return objects.Encryption{BucketKey: e.BucketKey, HasBucketKey: e.HasBucketKey}, err
}

// customerKey returns the request's SSE-C key, or nil if it has none.
func (c *call) customerKey() ([]byte, error) {
	k, err := s3.ParseCustomerKey(c.Headers, "", c.acceptsCustomerKey)
	if k == nil || err != nil {
		return nil, err
	}
	c.customerMD5 = k.MD5
	return k.Key, nil
}

// sourceCustomerKey returns the SSE-C key for the source of a copy, or nil if the request has none.
func (c *call) sourceCustomerKey() ([]byte, error) {
	k, err := s3.ParseCustomerKey(c.Headers, s3.OfSource, c.acceptsCustomerKey)
	if k == nil || err != nil {
		return nil, err
	}
	return k.Key, nil
}

// setEncryptionHeaders sets the response headers that describe how an object is encrypted.
func (c *call) setEncryptionHeaders(s *metapb.Seal) {
	switch s.GetKind() {
	case object.SealedByStore:
		c.Set(s3.HeaderEncryption, s3.AES256)
	case object.SealedByMaster:
		c.Set(s3.HeaderEncryption, s3.KMS)
		master := s.Master
		if master == "" {
			master = c.s.defaultMaster
		}
		c.Set(s3.HeaderMaster, master)
		if s.BucketKey {
			c.Set(s3.HeaderBucketKey, "true")
		}
	case object.SealedByCustomer:
		c.Set(s3.HeaderCustomerAlgorithm, s3.AES256)
		if c.customerMD5 != "" {
			c.Set(s3.HeaderCustomerMD5, c.customerMD5)
		}
	}
}
