package iam

// Former names of actions.
const (
	// Deprecated: Use ListUploads.
	ListBucketMultipartUploads = ListUploads
	// Deprecated: Use ListUploadParts.
	ListMultipartUploadParts = ListUploadParts
	// Deprecated: Use Action("s3:GetBucketLocation").
	GetBucketLocation Action = "s3:GetBucketLocation"
	// Deprecated: Each configuration of a bucket has an action of its own.
	GetBucketConfiguration Action = "s3:GetBucketConfiguration"
)
