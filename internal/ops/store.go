package ops

import (
	"time"

	"minikv/internal/errs"
)

// Operations on the settings that are stored in the metadata, and apply to the whole store.
var (
	StoreShow = newOp[None, StoreSettings](Spec{
		Name: "store/show", Kind: Ask, Place: Gateway,
		Description: "Returns the settings of the whole store.",
	})
	StoreSet = newOp[StoreSetRequest, StoreSettings](Spec{
		Name: "store/set", Kind: Do, Place: Gateway,
		Description: "Changes the settings of the whole store that the request names, and returns all.",
	})
)

// StoreSettings are the settings of the whole store.
type StoreSettings struct {
	MinIOAccess         bool   `json:"minio_access"`              // whether MinIO's more lenient access rules apply
	UploadExpirySeconds int64  `json:"upload_expiry_seconds"`     // how long a multipart upload is kept after its last part; 0 if it is kept forever
	AbortedUploads      uint64 `json:"aborted_uploads,omitempty"` // existing uploads that the requested expiry aborts at once
}

// StoreSetRequest changes the settings of the whole store. An absent field keeps its value.
type StoreSetRequest struct {
	MinIOAccess         *bool  `json:"minio_access,omitempty"`          // apply MinIO's more lenient access rules
	UploadExpirySeconds *int64 `json:"upload_expiry_seconds,omitempty"` // abort multipart uploads this long after their last part; 0 for never
	DryRun              bool   `json:"dry_run,omitempty"`               // only count the uploads that would be aborted
}

// uploadExpiryMax keeps the expiry far from the limit of a time.Duration.
const uploadExpiryMax = 100 * 365 * 24 * time.Hour

// Check requires at least one setting, and a valid expiry.
func (q *StoreSetRequest) Check() error {
	if q.MinIOAccess == nil && q.UploadExpirySeconds == nil {
		return errs.E("store", errs.Invalid, "the request names no setting")
	}
	if s := q.UploadExpirySeconds; s != nil && (*s < 0 || *s > int64(uploadExpiryMax.Seconds())) {
		return errs.E("store", errs.Invalid, "an upload expiry of %d seconds is not allowed; allowed: 0 for never, or up to 100 years", *s)
	}
	return nil
}
