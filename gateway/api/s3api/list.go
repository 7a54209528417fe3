package s3api

import (
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/proto/metapb"
)

func (c *call) listObjects() error { return c.listCurrent(false) }

func (c *call) listObjectsV2() error { return c.listCurrent(true) }

func (c *call) listCurrent(v2 bool) error {
	p, err := s3.ParseList(c.query, v2)
	if err != nil {
		return err
	}
	p.AlwaysNextMarker = c.s.asMinIO
	if v2 && c.query.Get("metadata") == "true" && p.MaxKeys > 0 {
		return c.listWithMetadata(&p)
	}
	return c.list(&p, s3.AppendList)
}

// list responds with a page of current objects, which render writes as XML.
func (c *call) list(p *s3.ListParams, render func(dst []byte, r *s3.ListResult) []byte) error {
	res := s3.ListResult{Bucket: string(c.bucket), Params: p}
	if p.MaxKeys == 0 {
		row, err := c.bucketRow()
		if err != nil {
			return err
		}
		c.setRegionHeader(row)
		c.SendXML(func(dst []byte) []byte { return render(dst, &res) })
		return nil
	}
	if err := c.HoldListing(p.MaxKeys); err != nil {
		return err
	}
	page, err := c.s.objects.ListNames(c.HTTP.Context(), c.ask(), &metapb.ListObjectsQuery{
		Prefix: p.Prefix, Delimiter: p.Delimiter, After: p.After, Limit: uint32(p.MaxKeys),
	})
	if err != nil {
		return err
	}
	c.setRegionHeader(page.Bucket)
	c.s.fillList(&res, page)
	c.SendXML(func(dst []byte) []byte { return render(dst, &res) })
	return nil
}

func (s *Server) fillList(res *s3.ListResult, page *objects.Names) {
	res.Entries = make([]s3.Entry, 0, len(page.Entries))
	// Cache the previous entry's owner, since most entries have the same one.
	owner, name := "", ""
	for i := range page.Entries {
		e := &page.Entries[i]
		res.Next, res.NextPrefix = e.Key, e.Prefix
		if e.Prefix {
			res.Prefixes = append(res.Prefixes, e.Key)
			continue
		}
		out := s3.Entry{
			Key: e.Key, ModifiedMS: e.ModifiedMS, Size: e.Size, ETag: e.ETag,
			ChecksumAlgorithm: e.ChecksumAlgorithm, ChecksumType: e.ChecksumType, StorageClass: e.StorageClass,
		}
		if res.Params.FetchOwner {
			if e.Owner != owner {
				owner, name = e.Owner, s.ownerName(e.Owner)
			}
			out.OwnerID, out.OwnerName = owner, name
		}
		res.Entries = append(res.Entries, out)
	}
	if res.Truncated = page.Truncated; !res.Truncated {
		res.Next, res.NextPrefix = "", false
	}
}
