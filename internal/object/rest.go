package object

// These response headers of the REST API describe an object.
const (
	// RevisionHeader has the object's revision.
	RevisionHeader = "X-Minikv-Revision"
	// OpaqueETagHeader is set if the object's ETag is not the MD5 of its data; see HasMD5ETag.
	OpaqueETagHeader = "X-Minikv-Opaque-Etag"
)
