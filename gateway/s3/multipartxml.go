package s3

import "minikv/internal/digest"

// Part is one part of ListParts or GetObjectAttributes.
type Part struct {
	Number     uint32
	ModifiedMS int64 // used only by ListParts
	ETag       digest.ETag
	Size       uint64
	Checksum   digest.Checksum // zero if the part has no checksum
}

// PartsResult is one page of the result of ListParts.
type PartsResult struct {
	Bucket, Key        string
	Params             *PartsParams
	OwnerID, OwnerName string // the owner of the object that the upload creates

	InitiatorID, InitiatorName string

	ChecksumAlgorithm digest.Algorithm // the algorithm chosen when the upload was created
	ChecksumType      digest.Type
	StorageClass      string // empty for STANDARD
	Parts             []Part
	Truncated         bool
}

// AppendParts appends the response body of ListParts.
func AppendParts(dst []byte, r *PartsResult) []byte {
	dst = AppendRoot(dst, "ListPartsResult")
	dst = AppendElement(dst, "Bucket", r.Bucket)
	dst = appendEcho(dst, "Key", r.Key)
	dst = AppendElement(dst, "UploadId", r.Params.UploadID)
	dst = appendOwner(dst, "Initiator", r.InitiatorID, r.InitiatorName)
	dst = appendOwner(dst, "Owner", r.OwnerID, r.OwnerName)
	dst = appendStorageClass(dst, r.StorageClass)
	dst = appendNumber(dst, "PartNumberMarker", uint64(r.Params.Marker))
	dst = appendNumber(dst, "NextPartNumberMarker", uint64(lastPart(r.Parts, r.Params.Marker)))
	dst = appendNumber(dst, "MaxParts", uint64(r.Params.MaxParts))
	dst = appendBool(dst, "IsTruncated", r.Truncated)
	dst = appendChecksumKind(dst, r.ChecksumAlgorithm, r.ChecksumType)
	for i := range r.Parts {
		p := &r.Parts[i]
		dst = append(dst, "<Part>"...)
		dst = appendNumber(dst, "PartNumber", uint64(p.Number))
		dst = appendModified(dst, p.ModifiedMS)
		dst = appendETag(dst, p.ETag)
		dst = appendNumber(dst, "Size", p.Size)
		dst = appendChecksum(dst, p.Checksum)
		dst = append(dst, "</Part>"...)
	}
	return append(dst, "</ListPartsResult>"...)
}

// lastPart returns the part number marker for the next page: the number of the last part, or marker
// if there are no parts.
func lastPart(parts []Part, marker uint32) uint32 {
	if len(parts) == 0 {
		return marker
	}
	return parts[len(parts)-1].Number
}

// appendChecksum appends the element for c, such as ChecksumCRC32. It appends nothing for a zero
// checksum.
func appendChecksum(dst []byte, c digest.Checksum) []byte {
	if c.IsZero() {
		return dst
	}
	name := c.Algorithm.Element()
	return AppendClose(c.Append(AppendOpen(dst, name)), name)
}

// appendTypedChecksum appends a checksum and its type.
func appendTypedChecksum(dst []byte, c digest.Checksum) []byte {
	if c.IsZero() {
		return dst
	}
	return AppendElement(appendChecksum(dst, c), "ChecksumType", c.Type.String())
}

// Upload is one upload of ListMultipartUploads.
type Upload struct {
	Key, UploadID      string
	InitiatedMS        int64
	OwnerID, OwnerName string // the owner of the object that the upload creates

	InitiatorID, InitiatorName string

	ChecksumAlgorithm digest.Algorithm
	ChecksumType      digest.Type
	StorageClass      string // empty for STANDARD
}

// UploadsResult is one page of the result of ListMultipartUploads.
type UploadsResult struct {
	Bucket    string
	Params    *UploadsParams
	Uploads   []Upload
	Prefixes  []string
	Truncated bool
	// NextKey and NextUploadID are the markers for the next page: the last key or common prefix, and
	// its upload ID, which is empty for a prefix. On the last page, they identify the last upload, if
	// there is one.
	NextKey, NextUploadID string
}

// AppendUploads appends the response body of ListMultipartUploads.
func AppendUploads(dst []byte, r *UploadsResult) []byte {
	p := r.Params
	dst = AppendRoot(dst, "ListMultipartUploadsResult")
	dst = AppendElement(dst, "Bucket", r.Bucket)
	dst = appendEncoded(dst, "KeyMarker", p.KeyMarker, p.EncodingURL)
	dst = AppendElement(dst, "UploadIdMarker", p.UploadIDMarker)
	dst = appendEncoded(dst, "NextKeyMarker", r.NextKey, p.EncodingURL)
	dst = AppendElement(dst, "NextUploadIdMarker", r.NextUploadID)
	dst = appendEncoded(dst, "Prefix", p.Prefix, p.EncodingURL)
	if p.Delimiter != "" {
		dst = appendEncoded(dst, "Delimiter", p.Delimiter, p.EncodingURL)
	}
	if p.EncodingURL {
		dst = append(dst, "<EncodingType>url</EncodingType>"...)
	}
	dst = appendNumber(dst, "MaxUploads", uint64(p.MaxUploads))
	dst = appendBool(dst, "IsTruncated", r.Truncated)
	for i := range r.Uploads {
		dst = r.Uploads[i].append(dst, p.EncodingURL)
	}
	dst = appendPrefixes(dst, r.Prefixes, p.EncodingURL)
	return append(dst, "</ListMultipartUploadsResult>"...)
}

func (u *Upload) append(dst []byte, url bool) []byte {
	dst = append(dst, "<Upload>"...)
	dst = appendEncoded(dst, "Key", u.Key, url)
	dst = AppendElement(dst, "UploadId", u.UploadID)
	dst = appendOwner(dst, "Initiator", u.InitiatorID, u.InitiatorName)
	dst = appendOwner(dst, "Owner", u.OwnerID, u.OwnerName)
	dst = appendStorageClass(dst, u.StorageClass)
	dst = append(dst, "<Initiated>"...)
	dst = AppendTime(dst, u.InitiatedMS)
	dst = append(dst, "</Initiated>"...)
	dst = appendChecksumKind(dst, u.ChecksumAlgorithm, u.ChecksumType)
	return append(dst, "</Upload>"...)
}

// AppendInitiate appends the response body of CreateMultipartUpload. The caller returns the
// checksum algorithm and type in headers.
func AppendInitiate(dst []byte, bucket, key, uploadID string) []byte {
	dst = AppendRoot(dst, "InitiateMultipartUploadResult")
	dst = AppendElement(dst, "Bucket", bucket)
	dst = appendEcho(dst, "Key", key)
	dst = AppendElement(dst, "UploadId", uploadID)
	return append(dst, "</InitiateMultipartUploadResult>"...)
}

// AppendComplete appends the response body of CompleteMultipartUpload.
func AppendComplete(dst []byte, location, bucket, key string, e digest.ETag, c digest.Checksum) []byte {
	dst = AppendRoot(dst, "CompleteMultipartUploadResult")
	dst = AppendElement(dst, "Location", location)
	dst = AppendElement(dst, "Bucket", bucket)
	dst = appendEcho(dst, "Key", key)
	dst = appendETag(dst, e)
	dst = appendTypedChecksum(dst, c)
	return append(dst, "</CompleteMultipartUploadResult>"...)
}
