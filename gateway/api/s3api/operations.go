package s3api

// operations maps operation names to their handlers. A handler either writes the response or
// returns an error. An error after the response has begun aborts the connection (F5).
var operations = map[string]func(c *call) error{
	"ListBuckets":       (*call).listBuckets,
	"CreateBucket":      (*call).createBucket,
	"HeadBucket":        (*call).headBucket,
	"DeleteBucket":      (*call).deleteBucket,
	"GetBucketLocation": (*call).getBucketLocation,
	"GetBucketAcl":      (*call).getBucketACL,
	"PutBucketAcl":      (*call).putBucketACL,

	"GetBucketVersioning":   (*call).getVersioning,
	"PutBucketVersioning":   (*call).putVersioning,
	"GetBucketPolicyStatus": (*call).getPolicyStatus,

	"PutBucketReplication":        (*call).setReplication,
	"DeleteBucketReplication":     (*call).setReplication,
	"GetBucketReplicationMetrics": (*call).serveMinIOReplication,
	"GetBucketReplicationResync":  (*call).serveMinIOReplication,
	"PutBucketReplicationResync":  (*call).serveMinIOReplication,

	"PutObject":           (*call).putObject,
	"PostObject":          (*call).postObject,
	"GetObject":           (*call).getObject,
	"HeadObject":          (*call).headObject,
	"DeleteObject":        (*call).deleteObject,
	"DeleteObjects":       (*call).deleteObjects,
	"CopyObject":          (*call).copyObject,
	"RenameObject":        (*call).renameObject,
	"ListObjects":         (*call).listObjects,
	"ListObjectsV2":       (*call).listObjectsV2,
	"ListObjectVersions":  (*call).listVersions,
	"GetObjectAttributes": (*call).getObjectAttributes,
	"GetObjectAcl":        (*call).getObjectACL,
	"PutObjectAcl":        (*call).putObjectACL,
	"GetObjectTagging":    (*call).getObjectTagging,
	"PutObjectTagging":    (*call).putObjectTagging,
	"DeleteObjectTagging": (*call).deleteObjectTagging,

	"GetObjectLockConfiguration": (*call).getBucketLock,
	"PutObjectLockConfiguration": (*call).putBucketLock,
	"GetObjectRetention":         (*call).getRetention,
	"PutObjectRetention":         (*call).putRetention,
	"GetObjectLegalHold":         (*call).getLegalHold,
	"PutObjectLegalHold":         (*call).putLegalHold,

	"CreateMultipartUpload":   (*call).createUpload,
	"UploadPart":              (*call).uploadPart,
	"UploadPartCopy":          (*call).uploadPartCopy,
	"CompleteMultipartUpload": (*call).completeUpload,
	"AbortMultipartUpload":    (*call).abortUpload,
	"ListParts":               (*call).listParts,
	"ListMultipartUploads":    (*call).listUploads,
}
