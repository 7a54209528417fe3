package s3api

import (
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// ask returns the authorization request for this call. Its action comes from the operation table.
func (c *call) ask() objects.Ask {
	c.Terms.Pays = c.Get("X-Amz-Request-Payer") == "requester"
	ask := objects.Ask{
		Who: c.Account, Action: c.op.Action, Bucket: c.bucket, Key: c.key, Version: c.version,
		Expect: c.ownerCheck(expectedOwner), Facts: c.conditionValues, Accounts: c.s.directory, Terms: &c.Terms,
		InRESTBucket: string(c.bucket) == c.s.restBucket,
	}
	if c.op.Level != s3.LevelObject || c.op.Action == iam.PutObject { // Bucket operations and object uploads ignore versionId.
		ask.Version = ""
	}
	// DeleteObjects needs the decisions even without an audit log, to log why it refused keys.
	if c.Port.Audits() || c.op.Name == "DeleteObjects" {
		ask.Heard = c.Trail.Object
	}
	return ask
}

// allow authorizes a write and returns its permit. It also refuses a replication request that the
// bucket must not accept.
func (c *call) allow() (objects.Permit, error) {
	permit, err := c.s.objects.Allow(c.HTTP.Context(), c.ask())
	if err != nil {
		return permit, err
	}
	if c.checkReplicationSource(permit.Bucket()) == nil {
		return permit, nil
	}
	// The bucket row may be cached, so reread it before refusing.
	if err := c.s.objects.Renew(c.HTTP.Context(), &permit); err != nil {
		return permit, err
	}
	return permit, c.checkReplicationSource(permit.Bucket())
}

// bucketRow authorizes the request's action on its bucket and returns the bucket row.
func (c *call) bucketRow() (*metapb.BucketRow, error) {
	row, err := c.s.objects.Bucket(c.HTTP.Context(), c.ask())
	if err != nil {
		return row, err
	}
	c.region = c.s.regionOf(row)
	return row, c.checkReplicationSource(row)
}

// authorizeBeforeError returns err only if the bucket exists and the caller is authorized for the
// request. Otherwise it returns the bucket's error, so that an unauthorized caller learns nothing
// from err.
func (c *call) authorizeBeforeError(err error) error {
	if _, denied := c.bucketRow(); denied != nil {
		return denied
	}
	return err
}

// stat authorizes the request and returns its object. It returns an error if the object does not
// exist or is a delete marker.
func (c *call) stat() (*objects.Object, error) {
	obj, err := c.s.objects.Stat(c.HTTP.Context(), c.ask(), objects.GetRequest{Version: c.version})
	if err != nil {
		return nil, err
	}
	return obj, c.requireObject(obj.Row)
}

// requireBucket returns errs.NoSuchBucket if the bucket does not exist. It does not depend on the
// caller's permissions.
func (s *Server) requireBucket(c *call, name object.Bucket) error {
	_, err := s.objects.Bucket(c.HTTP.Context(), objects.Ask{Who: iam.Service, Action: iam.ListBucket, Bucket: name})
	return err
}

// Headers that name the account that must own a bucket.
const (
	expectedOwner       = "X-Amz-Expected-Bucket-Owner"
	expectedSourceOwner = "X-Amz-Source-Expected-Bucket-Owner"
)

// ownerCheck returns a function that compares a bucket's owner with the account ID in the given
// expected-owner header. It returns nil if the request lacks the header.
func (c *call) ownerCheck(header string) func(owner string) error {
	want := c.Headers[header]
	if len(want) == 0 {
		return nil
	}
	return func(canonicalID string) error {
		for _, id := range want {
			if !isAccountID(id) {
				return s3.Errorf(s3.CodeInvalidBucketOwnerAWSAccountID, "The value of the expected bucket owner parameter must be an AWS Account ID... [%s]", id)
			}
		}
		owner := c.s.directory.ByID(canonicalID)
		if owner == nil || len(want) != 1 || want[0] != owner.AccountID {
			return s3.NewError(s3.CodeAccessDenied, "")
		}
		return nil
	}
}

// isAccountID reports whether s consists of 12 digits.
func isAccountID(s string) bool {
	return len(s) == 12 && strings.Trim(s, "0123456789") == ""
}

// ownerName returns the display name of an account, or "" if the account is unknown.
func (s *Server) ownerName(canonicalID string) string {
	if a := s.directory.ByID(canonicalID); a != nil {
		return a.DisplayName
	}
	return ""
}
