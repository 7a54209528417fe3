package iam

import (
	"strings"

	"minikv/internal/policy"
)

// Action is the name of an IAM action, such as "s3:GetObject".
//
// Source: https://docs.aws.amazon.com/service-authorization/latest/reference/list_amazons3.html
type Action string

// These are the actions that code refers to by name. The others appear only as strings, mostly in
// the table of S3 operations.
const (
	ListAllMyBuckets           Action = "s3:ListAllMyBuckets"
	CreateBucket               Action = "s3:CreateBucket"
	TagResource                Action = "s3:TagResource" // needed to create a bucket with tags
	DeleteBucket               Action = "s3:DeleteBucket"
	PutBucketOwnershipControls Action = "s3:PutBucketOwnershipControls" // also needed to create a bucket with ownership controls
	ListBucket                 Action = "s3:ListBucket"
	ListBucketVersions         Action = "s3:ListBucketVersions"
	GetBucketCORS              Action = "s3:GetBucketCORS"
	GetBucketWebsite           Action = "s3:GetBucketWebsite"
	PutBucketWebsite           Action = "s3:PutBucketWebsite"
	DeleteBucketWebsite        Action = "s3:DeleteBucketWebsite"
	GetObject                  Action = "s3:GetObject"
	GetObjectAttributes        Action = "s3:GetObjectAttributes"
	GetObjectTagging           Action = "s3:GetObjectTagging"
	PutObject                  Action = "s3:PutObject"
	PutObjectTagging           Action = "s3:PutObjectTagging"
	DeleteObject               Action = "s3:DeleteObject"
	DeleteObjectTagging        Action = "s3:DeleteObjectTagging"
	AbortMultipartUpload       Action = "s3:AbortMultipartUpload"
	ListUploadParts            Action = "s3:ListMultipartUploadParts"
	ListUploads                Action = "s3:ListBucketMultipartUploads"
	GetObjectACL               Action = "s3:GetObjectAcl"
	PutObjectACL               Action = "s3:PutObjectAcl"
	GetBucketACL               Action = "s3:GetBucketAcl"
	PutBucketACL               Action = "s3:PutBucketAcl" // also needed to create a bucket with a non-private ACL
	PutBucketVersioning        Action = "s3:PutBucketVersioning"
	PutBucketObjectLock        Action = "s3:PutBucketObjectLockConfiguration" // also needed to create a bucket with object lock
	GetObjectRetention         Action = "s3:GetObjectRetention"
	PutObjectRetention         Action = "s3:PutObjectRetention"
	GetObjectLegalHold         Action = "s3:GetObjectLegalHold"
	PutObjectLegalHold         Action = "s3:PutObjectLegalHold"
	BypassGovernance           Action = "s3:BypassGovernanceRetention"
	ReplicateObject            Action = "s3:ReplicateObject"
	ReplicateDelete            Action = "s3:ReplicateDelete"
	ReplicateTags              Action = "s3:ReplicateTags"
	GetBucketPolicy            Action = "s3:GetBucketPolicy"
	PutBucketPolicy            Action = "s3:PutBucketPolicy"
	DeleteBucketPolicy         Action = "s3:DeleteBucketPolicy"
)

// ReadPast is required, in addition to the request's own action, to read a bucket as of a past
// moment.
const ReadPast Action = "undo:Read"

// OnVersion returns the action that applies when a request names an object version, such as
// s3:GetObjectVersion for s3:GetObject. An action without such a variant is returned unchanged.
func (a Action) OnVersion() Action {
	if v := strings.Replace(string(a), "Object", "ObjectVersion", 1); policy.Known(v) {
		return Action(v)
	}
	return a
}
