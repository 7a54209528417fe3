package iam

// These are former names of actions.
const (
	// Deprecated: Use ListUploads.
	ListBucketMultipartUploads = ListUploads
	// Deprecated: Use ListUploadParts.
	ListMultipartUploadParts = ListUploadParts
	// Deprecated: Use Action("s3:GetBucketLocation").
	GetBucketLocation Action = "s3:GetBucketLocation"
	// Deprecated: Each bucket configuration has its own action.
	GetBucketConfiguration Action = "s3:GetBucketConfiguration"
)
