package s3

// AppendVersions appends the response body of ListObjectVersions, with a Version or DeleteMarker
// element for each entry. A page that ends with a common prefix has no NextVersionIdMarker.
// AppendVersions does not allocate if dst has enough capacity.
//
// Source: https://docs.aws.amazon.com/AmazonS3/latest/API/API_ListObjectVersions.html
func AppendVersions(dst []byte, r *ListResult) []byte {
	p := r.Params
	dst = AppendRoot(dst, "ListVersionsResult")
	dst = AppendElement(dst, "Name", r.Bucket)
	dst = appendEncoded(dst, "Prefix", p.Prefix, p.EncodingURL)
	dst = appendEncoded(dst, "KeyMarker", p.Marker, p.EncodingURL)
	dst = AppendElement(dst, "VersionIdMarker", p.VersionMarker)
	if r.Truncated {
		dst = r.appendNextVersion(dst)
	}
	dst = appendNumber(dst, "MaxKeys", uint64(p.MaxKeys))
	if p.Delimiter != "" {
		dst = appendEncoded(dst, "Delimiter", p.Delimiter, p.EncodingURL)
	}
	if p.EncodingURL {
		dst = append(dst, "<EncodingType>url</EncodingType>"...)
	}
	dst = appendBool(dst, "IsTruncated", r.Truncated)
	for i := range r.Entries {
		dst = r.Entries[i].appendVersion(dst, p.EncodingURL)
	}
	dst = appendPrefixes(dst, r.Prefixes, p.EncodingURL)
	return append(dst, "</ListVersionsResult>"...)
}

func (r *ListResult) appendNextVersion(dst []byte) []byte {
	dst = appendEncoded(dst, "NextKeyMarker", r.Next, r.Params.EncodingURL)
	if r.NextPrefix || len(r.Entries) == 0 {
		return dst
	}
	return AppendElement(dst, "NextVersionIdMarker", r.NextVersion)
}

func (e *Entry) appendVersion(dst []byte, url bool) []byte {
	if e.DeleteMarker {
		return e.appendMarker(dst, url)
	}
	dst = append(dst, "<Version>"...)
	dst = appendEncoded(dst, "Key", e.Key, url)
	dst = AppendElement(dst, "VersionId", e.VersionID)
	dst = appendBool(dst, "IsLatest", !e.Old)
	dst = e.appendCommonFields(dst)
	dst = appendOwner(dst, "Owner", e.OwnerID, e.OwnerName)
	dst = appendStorageClass(dst, e.StorageClass)
	if e.Described != nil {
		dst = e.Described.append(dst)
	}
	return append(dst, "</Version>"...)
}

func (e *Entry) appendMarker(dst []byte, url bool) []byte {
	dst = appendEncoded(append(dst, "<DeleteMarker>"...), "Key", e.Key, url)
	dst = AppendElement(dst, "VersionId", e.VersionID)
	dst = appendModified(appendBool(dst, "IsLatest", !e.Old), e.ModifiedMS)
	return append(appendOwner(dst, "Owner", e.OwnerID, e.OwnerName), "</DeleteMarker>"...)
}
