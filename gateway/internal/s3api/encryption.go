package s3api

import (
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// acceptsCustomerKey says whether a customer's key may be sent with the request.
func (c *call) acceptsCustomerKey() bool {
	return c.s.customerKeysPlain || c.Secure()
}

// encryption is how the object that the request makes is to be sealed.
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
		return objects.Encryption{Kind: object.SealedByMaster, Master: e.Master, Context: e.Context, BucketKey: e.BucketKey, HasBucketKey: e.HasBucketKey}, nil
	}
	return objects.Encryption{BucketKey: e.BucketKey, HasBucketKey: e.HasBucketKey}, err
}

// customerKey is the key that came with the request; nil: none did.
func (c *call) customerKey() ([]byte, error) {
	k, err := s3.ParseCustomerKey(c.Headers, "", c.acceptsCustomerKey)
	if k == nil || err != nil {
		return nil, err
	}
	c.customerMD5 = k.MD5
	return k.Key, nil
}

// sourceCustomerKey is that of a copy's source.
func (c *call) sourceCustomerKey() ([]byte, error) {
	k, err := s3.ParseCustomerKey(c.Headers, s3.OfSource, c.acceptsCustomerKey)
	if k == nil || err != nil {
		return nil, err
	}
	return k.Key, nil
}

// setEncryptionHeaders tells how an object is sealed.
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
