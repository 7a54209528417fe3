package s3api

import (
	"strings"

	"minikv/gateway/bucketconfig"
	"minikv/gateway/events/notify"
	"minikv/gateway/s3"
	"minikv/proto/metapb"
)

const skipValidationHeader = "X-Amz-Skip-Destination-Validation"

// prepareNotification validates the targets of a notification configuration. The request must
// already be authorized.
func (c *call) prepareNotification(n *bucketconfig.Notification, bucket *metapb.BucketRow) error {
	skip := strings.ToLower(c.Get(skipValidationHeader))
	if skip != "" && skip != "true" && skip != "false" {
		return s3.InvalidArgument(strings.ToLower(skipValidationHeader), skip, "x-amz-skip-destination-validation must be true or false.")
	}
	return c.Port.Notify.Prepare(c.WithRequester(c.HTTP.Context(), ""), n, notify.Request{
		Bucket: bucket, SkipTest: skip == "true", ID: c.ID, HostID: c.Port.HostID(), Documents: c.Port.Objects.Documents,
	})
}
