package minioapi

import (
	"encoding/json"
	"net/http"
	"net/url"

	"minikv/gateway/s3"
	"minikv/gateway/server/s3port"
	"minikv/internal/ops"
)

// leadingSlashes is like storageRules for a bucket's rule for leading slashes. The body is an
// ops.BucketSettings.
func (c *call) leadingSlashes(query url.Values, body []byte) error {
	row, err := c.listableBucket(query)
	if err != nil {
		return err
	}
	if c.HTTP.Method == http.MethodPut {
		return c.setLeadingSlashes(row.Name, body)
	}
	text, err := json.Marshal(ops.BucketSettings{LeadingSlashes: ops.SlashesWord(row.DropsSlashes)})
	if err != nil {
		return err
	}
	c.SendAs(s3port.JSON, http.StatusOK, text)
	return nil
}

func (c *call) setLeadingSlashes(bucket string, body []byte) error {
	var settings ops.BucketSettings
	switch {
	case !c.Account.Operator():
		return s3.NewError(s3.CodeAccessDenied, "Changing the rule for leading slashes requires root credentials.")
	case json.Unmarshal(body, &settings) != nil:
		return s3.NewError(s3.CodeInvalidRequest, "The body is not a JSON object with the settings of a bucket.")
	case c.Port.Operations == nil:
		return s3.NewError(s3.CodeNotImplemented, "This gateway has no admin operations.")
	}
	q := &ops.BucketSetRequest{BucketShowRequest: ops.BucketShowRequest{Bucket: bucket}, LeadingSlashes: settings.LeadingSlashes}
	if _, err := ops.Call(c.HTTP.Context(), c.Port.Operations, ops.BucketSet, q, nil); err != nil {
		return err
	}
	c.SendEmpty(http.StatusNoContent)
	return nil
}
