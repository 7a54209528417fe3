package s3

import "minikv/internal/digest"

// DeleteResult is the outcome for one key of DeleteObjects.
type DeleteResult struct {
	Key       string
	VersionID string // the version ID in the request
	Err       *Error // nil if the key was deleted
	// DeleteMarker is true if a delete marker was created or removed. MarkerVersionID is the marker's
	// version ID.
	DeleteMarker    bool
	MarkerVersionID string
}

// AppendDeleteResults appends the response body of DeleteObjects. If quiet is true, it lists only
// the errors.
func AppendDeleteResults(dst []byte, results []DeleteResult, quiet bool) []byte {
	dst = AppendRoot(dst, "DeleteResult")
	for i := range results {
		r := &results[i]
		switch {
		case r.Err != nil:
			dst = r.appendError(dst)
		case !quiet:
			dst = r.appendDeleted(dst)
		}
	}
	return append(dst, "</DeleteResult>"...)
}

func (r *DeleteResult) appendDeleted(dst []byte) []byte {
	dst = append(dst, "<Deleted>"...)
	dst = AppendElement(dst, "Key", r.Key)
	if r.VersionID != "" {
		dst = AppendElement(dst, "VersionId", r.VersionID)
	}
	if r.DeleteMarker {
		dst = append(dst, "<DeleteMarker>true</DeleteMarker>"...)
		dst = AppendElement(dst, "DeleteMarkerVersionId", r.MarkerVersionID)
	}
	return append(dst, "</Deleted>"...)
}

func (r *DeleteResult) appendError(dst []byte) []byte {
	dst = append(dst, "<Error>"...)
	dst = AppendElement(dst, "Key", r.Key)
	if r.VersionID != "" {
		dst = AppendElement(dst, "VersionId", r.VersionID)
	}
	dst = AppendElement(dst, "Code", string(r.Err.Code))
	dst = AppendElement(dst, "Message", r.Err.Message)
	return append(dst, "</Error>"...)
}

// AppendCopyObject appends the response body of CopyObject.
func AppendCopyObject(dst []byte, e digest.ETag, modifiedMS int64, c digest.Checksum) []byte {
	return appendCopy(dst, "CopyObjectResult", e, modifiedMS, appendTypedChecksum, c)
}

// AppendCopyPart appends the response body of UploadPartCopy.
func AppendCopyPart(dst []byte, e digest.ETag, modifiedMS int64, c digest.Checksum) []byte {
	return appendCopy(dst, "CopyPartResult", e, modifiedMS, appendChecksum, c)
}

func appendCopy(dst []byte, root string, e digest.ETag, modifiedMS int64,
	sum func([]byte, digest.Checksum) []byte, c digest.Checksum) []byte {
	dst = AppendRoot(dst, root)
	dst = appendModified(dst, modifiedMS)
	dst = appendETag(dst, e)
	return AppendClose(sum(dst, c), root)
}
