package minioapi

import (
	"cmp"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"

	"minikv/gateway/auth/iam"
	"minikv/gateway/s3"
	"minikv/gateway/server/s3port"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// storageRules reads or replaces a bucket's storage rules for `minikv import` and `minikv export`,
// which use only the S3 port. Any caller who may list the bucket may read the rules, but only root
// may change them.
func (c *call) storageRules(query url.Values, body []byte) error {
	row, err := c.listableBucket(query)
	if err != nil {
		return err
	}
	if c.HTTP.Method == http.MethodPut {
		return c.setStorageRules(row, body)
	}
	text, err := json.Marshal(storageRulesOf(row))
	if err == nil {
		c.SendAs(s3port.JSON, http.StatusOK, text)
	}
	return err
}

// listableBucket returns the row of the bucket that the query names, if the caller may list it.
func (c *call) listableBucket(query url.Values) (*metapb.BucketRow, error) {
	bucket, err := object.ParseBucket(query.Get("bucket"))
	if err != nil {
		return nil, err
	}
	return c.Port.Objects.Bucket(c.HTTP.Context(), c.ask(iam.ListBucket, bucket))
}

func storageRulesOf(b *metapb.BucketRow) []ops.StorageSetRequest {
	rules := []ops.StorageSetRequest{}
	for _, r := range b.Storage {
		rule := ops.StorageSetRequest{Class: r.StorageClass}
		if r.Pool != nil {
			rule.Code = object.Code(*r.Pool).String()
		}
		if r.Compression != 0 {
			rule.Compress = object.Compression(r.Compression).String()
		}
		rules = append(rules, rule)
	}
	slices.SortFunc(rules, func(a, b ops.StorageSetRequest) int { return cmp.Compare(a.Class, b.Class) })
	return rules
}

func (c *call) setStorageRules(b *metapb.BucketRow, body []byte) error {
	var rules []ops.StorageSetRequest
	switch {
	case !c.Account.Operator():
		return s3.NewError(s3.CodeAccessDenied, "Changing storage rules requires root credentials.")
	case json.Unmarshal(body, &rules) != nil:
		return s3.NewError(s3.CodeInvalidRequest, "The body is not a JSON list of storage rules.")
	case c.Port.Operations == nil:
		return s3.NewError(s3.CodeNotImplemented, "This gateway has no admin operations.")
	}
	// The list replaces the bucket's rules, so whatever it leaves out returns to the default.
	for _, old := range b.Storage {
		if !slices.ContainsFunc(rules, func(r ops.StorageSetRequest) bool { return r.Class == old.StorageClass }) {
			rules = append(rules, ops.StorageSetRequest{Class: old.StorageClass})
		}
	}
	for _, rule := range rules {
		rule.Bucket = b.Name
		rule.Code = cmp.Or(rule.Code, "default")
		rule.Compress = cmp.Or(rule.Compress, "default")
		if _, err := ops.Call(c.HTTP.Context(), c.Port.Operations, ops.StorageSet, &rule, nil); errs.Is(err, errs.Invalid) {
			return s3.NewError(s3.CodeInvalidRequest, errs.Message(err))
		} else if err != nil {
			return err
		}
	}
	c.SendEmpty(http.StatusNoContent)
	return nil
}
