package s3api

import (
	"cmp"
	"strings"

	"minikv/gateway/iam"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// ask is the question whether the caller may do what the request is: the action is that of the
// table of operations.
func (c *call) ask() objects.Ask {
	c.Terms.Pays = c.Get("X-Amz-Request-Payer") == "requester"
	ask := objects.Ask{Terms: &c.Terms, Who: c.Account, Action: c.op.Action, Bucket: c.bucket, Key: c.key, Version: c.version, Expect: c.ownerCheck(expectedOwner), Facts: c.conditionValues, Accounts: c.s.directory}
	if c.op.Level != s3.LevelObject || c.op.Action == iam.PutObject { // these ignore versionId
		ask.Version = ""
	}
	if c.Port.Audits() || c.op.Name == "DeleteObjects" { // which tells of the keys that it refuses
		ask.Heard = c.Trail.Object
	}
	return ask
}

// allow asks for a write.
func (c *call) allow() (objects.Permit, error) {
	permit, err := c.s.objects.Allow(c.HTTP.Context(), c.ask())
	if err == nil && c.checkReplicationSource(permit.Bucket()) != nil { // the row may be a remembered one
		err = cmp.Or(c.s.objects.Renew(c.HTTP.Context(), &permit), c.checkReplicationSource(permit.Bucket()))
	}
	return permit, err
}

// bucketRow reads the request's bucket, if the caller may do with it what the request is.
func (c *call) bucketRow() (*metapb.BucketRow, error) {
	row, err := c.s.objects.Bucket(c.HTTP.Context(), c.ask())
	if err == nil {
		c.region, err = c.s.regionOf(row), c.checkReplicationSource(row)
	}
	return row, err
}

// authorizeBeforeError gives err to who may do what the request is: others are told only that they
// may not.
func (c *call) authorizeBeforeError(err error) error {
	if _, denied := c.bucketRow(); denied != nil {
		return denied
	}
	return err
}

// stat reads the request's object, which must exist.
func (c *call) stat() (*objects.Object, error) {
	obj, err := c.s.objects.Stat(c.HTTP.Context(), c.ask(), objects.GetRequest{Version: c.version})
	if err != nil {
		return nil, err
	}
	return obj, c.requireObject(obj.Row)
}

// requireBucket gives errs.NoSuchBucket if there is no such bucket, whoever owns it.
func (s *Server) requireBucket(c *call, name object.Bucket) error {
	_, err := s.objects.Bucket(c.HTTP.Context(), objects.Ask{Who: iam.Service, Action: iam.ListBucket, Bucket: name})
	return err
}

// Headers that name the account that must own a bucket.
const (
	expectedOwner       = "X-Amz-Expected-Bucket-Owner"
	expectedSourceOwner = "X-Amz-Source-Expected-Bucket-Owner"
)

// ownerCheck is the check that such a header asks for; nil: there is none.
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

// isAccountID says whether s is 12 digits.
func isAccountID(s string) bool {
	return len(s) == 12 && strings.Trim(s, "0123456789") == ""
}

// ownerName is the display name of an account, "" if it is not known any more.
func (s *Server) ownerName(canonicalID string) string {
	if a := s.directory.ByID(canonicalID); a != nil {
		return a.DisplayName
	}
	return ""
}
