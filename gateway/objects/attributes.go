package objects

import (
	"minikv/gateway/s3"
	"minikv/proto/metapb"
)

// AttributesOf converts an object's S3 metadata to the form that object rows store.
func AttributesOf(m *s3.Metadata) *metapb.Attributes {
	a := &metapb.Attributes{
		ContentType: m.ContentType, ContentEncoding: m.ContentEncoding, ContentLanguage: m.ContentLanguage,
		ContentDisposition: m.ContentDisposition, CacheControl: m.CacheControl, Expires: m.Expires,
		StorageClass: m.StorageClass, Redirect: m.Redirect,
	}
	for _, f := range m.User {
		a.UserMetadata = append(a.UserMetadata, &metapb.Pair{Name: f.Name, Value: f.Value})
	}
	return a
}

// MetadataOf is the inverse of AttributesOf.
func MetadataOf(a *metapb.Attributes) s3.Metadata {
	m := s3.Metadata{
		ContentType: a.GetContentType(), ContentEncoding: a.GetContentEncoding(), ContentLanguage: a.GetContentLanguage(),
		ContentDisposition: a.GetContentDisposition(), CacheControl: a.GetCacheControl(), Expires: a.GetExpires(),
		StorageClass: a.GetStorageClass(), Redirect: a.GetRedirect(),
	}
	if n := len(a.GetUserMetadata()); n > 0 {
		m.User = make([]s3.Field, n)
		for i, p := range a.UserMetadata {
			m.User[i] = s3.Field{Name: p.Name, Value: p.Value}
		}
	}
	return m
}

// Metadata returns the object's metadata for response headers. Buckets from before format level 10
// keep the RFC 2047 B encoding for all values that need encoding, because clients compare these
// headers without decoding them.
func (obj *Object) Metadata() s3.Metadata {
	m := MetadataOf(obj.Row.GetAttributes())
	m.QEncoding = obj.Bucket.GetObjectWriter()
	return m
}

// neverETag matches no ETag. It represents an If-Match or If-None-Match header that contains no
// valid ETag.
const neverETag = "-"

// ConditionsOf converts the conditional headers of a read, a copy or a REST write to their metadata
// form. It returns nil if there are none.
func ConditionsOf(c *s3.ReadConditions) *metapb.Conditions {
	if !c.Any() {
		return nil
	}
	out := &metapb.Conditions{IfModifiedSinceS: c.IfModifiedSince, IfUnmodifiedSinceS: c.IfUnmodifiedSince}
	out.IfMatchAny, out.IfMatch = MatchOf(c.IfMatch)
	if c.IfNoneMatch.Set {
		out.IfNoneMatchAny, out.IfNoneMatch = MatchOf(c.IfNoneMatch)
	}
	return out
}

// MatchOf converts an If-Match or If-None-Match header to its metadata form: whether it is "*", and
// its ETags.
func MatchOf(m s3.Match) (any bool, etags []string) {
	if !m.Set {
		return false, nil
	}
	for _, e := range m.ETags {
		etags = append(etags, e.String())
	}
	if !m.Any && len(etags) == 0 {
		etags = []string{neverETag}
	}
	return m.Any, etags
}
