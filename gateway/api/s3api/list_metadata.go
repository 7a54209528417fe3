package s3api

import (
	"net/http"
	"net/url"

	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/lazyregexp"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// listWithMetadata responds with a page of objects, including the metadata and tags of those that
// the caller may read. MinIO's clients request this with metadata=true, and `mc find` uses it to
// filter objects.
func (c *call) listWithMetadata(p *s3.ListParams) error {
	if err := c.HoldListing(p.MaxKeys); err != nil {
		return err
	}
	page, err := c.s.objects.List(c.HTTP.Context(), c.ask(), &metapb.ListObjectsQuery{
		Prefix: p.Prefix, Delimiter: p.Delimiter, After: p.After, Limit: uint32(p.MaxKeys),
	})
	if err != nil {
		return err
	}
	c.setRegionHeader(page.Bucket)
	res := s3.ListResult{Bucket: string(c.bucket), Params: p, Truncated: page.Truncated}
	for _, e := range page.Entries {
		if page.Truncated {
			res.Next, res.NextPrefix = e.Key, e.Row == nil
		}
		if e.Row == nil {
			res.Prefixes = append(res.Prefixes, e.Key)
			continue
		}
		out := c.s.entryOf(e.Key, e.Row)
		out.Described = listingMetadata(e.Row)
		res.Entries = append(res.Entries, out)
	}
	c.SendXML(func(dst []byte) []byte { return s3.AppendList(dst, &res) })
	return nil
}

// entryOf converts an object row to a listing entry.
func (s *Server) entryOf(key string, row *metapb.ObjectRow) s3.Entry {
	sum := objects.DigestChecksum(row.Checksum)
	return s3.Entry{
		Key: key, ModifiedMS: row.ModifiedMs, Size: row.Size, ETag: objects.RowETag(row),
		VersionID: object.VersionID(row), ChecksumAlgorithm: sum.Algorithm, ChecksumType: sum.Type,
		StorageClass: row.GetAttributes().GetStorageClass(), OwnerID: row.Owner, OwnerName: s.ownerName(row.Owner),
	}
}

// elementName matches metadata names that can be used as XML element names.
var elementName = lazyregexp.New(`^[A-Za-z][\w.-]*$`)

func listingMetadata(row *metapb.ObjectRow) *s3.Described {
	d, a := new(s3.Described), row.GetAttributes()
	add := func(name, value string) {
		if value != "" && elementName.MatchString(name) {
			d.Metadata = append(d.Metadata, s3.Tag{Key: name, Value: value})
		}
	}
	add("content-type", a.GetContentType())
	add("content-encoding", a.GetContentEncoding())
	add("content-language", a.GetContentLanguage())
	add("content-disposition", a.GetContentDisposition())
	add("cache-control", a.GetCacheControl())
	add("expires", a.GetExpires())
	for _, m := range a.GetUserMetadata() {
		add(http.CanonicalHeaderKey("x-amz-meta-"+m.Name), m.Value)
	}
	tags := url.Values{}
	for _, t := range row.Tags {
		tags.Set(t.Name, t.Value)
	}
	d.Tags = tags.Encode()
	return d
}
