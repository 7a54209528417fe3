package s3api

import (
	"net/http"

	"minikv/gateway/api/configcheck"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// setVersionHeader sets x-amz-version-id, unless the bucket is unversioned.
func (c *call) setVersionHeader(v metapb.Versioning, version object.Versioned) {
	if v != metapb.Versioning_UNVERSIONED && len(version.GetVersion()) > 0 {
		c.Set("x-amz-version-id", object.VersionID(version))
	}
}

// setChangedVersionHeader sets x-amz-version-id after a write that modified an existing version.
func (c *call) setChangedVersionHeader(res *metapb.PutResult) {
	c.setVersionHeader(res.GetVersioning(), res)
}

// setNewVersionHeader sets x-amz-version-id after a write that created an object. As in S3, the
// header is omitted for the null version, which is written while versioning is suspended.
func (c *call) setNewVersionHeader(res *metapb.PutResult) {
	if !res.GetNullVersion() {
		c.setChangedVersionHeader(res)
	}
}

func (c *call) getVersioning() error {
	row, err := c.readConfigRow()
	if err != nil {
		return err
	}
	c.SendXML(func(dst []byte) []byte { return s3.AppendVersioning(dst, configcheck.VersioningWords[row.Versioning]) })
	return nil
}

func (c *call) putVersioning() error {
	permit, err := c.allow()
	if err != nil {
		return err
	}
	body, err := c.readXML(s3.SmallBodyMax)
	if err != nil {
		return err
	}
	word, err := s3.ParseVersioning(body)
	if err != nil {
		return err
	}
	if err := c.s.objects.SetVersioning(c.HTTP.Context(), permit, configcheck.VersioningOf(word)); err != nil {
		return err
	}
	c.SendEmpty(http.StatusOK)
	return nil
}

// listVersions lists versions and delete markers.
func (c *call) listVersions() error {
	p, err := s3.ParseVersions(c.query)
	if err != nil {
		return err
	}
	res := s3.ListResult{Bucket: string(c.bucket), Params: &p}
	if p.MaxKeys == 0 {
		row, err := c.bucketRow()
		if err != nil {
			return err
		}
		c.setRegionHeader(row)
		c.SendXML(func(dst []byte) []byte { return s3.AppendVersions(dst, &res) })
		return nil
	}
	q := &metapb.ListVersionsQuery{Prefix: p.Prefix, Delimiter: p.Delimiter, After: p.After, Limit: uint32(p.MaxKeys)}
	if err := objects.SetVersionMarker(q, p.VersionMarker); err != nil {
		return err
	}
	if err := c.HoldListing(p.MaxKeys); err != nil {
		return err
	}
	list, described := c.s.objects.ListVersions, c.query.Get("metadata") == "true"
	if described {
		list = c.s.objects.DescribeVersions
	}
	page, err := list(c.HTTP.Context(), c.ask(), q)
	if err != nil {
		return err
	}
	c.setRegionHeader(page.Bucket)
	c.s.fillVersions(&res, page, described)
	c.SendXML(func(dst []byte) []byte { return s3.AppendVersions(dst, &res) })
	return nil
}

// fillVersions converts a page. described adds metadata and tags, as in listWithMetadata.
func (s *Server) fillVersions(res *s3.ListResult, page *metapb.ListVersionsAnswer, described bool) {
	for _, e := range page.Entries {
		res.Next, res.NextPrefix = e.Key, e.Row == nil
		if e.Row == nil {
			res.Prefixes = append(res.Prefixes, e.Key)
			continue
		}
		res.NextVersion = objects.VersionMarker(e.Row)
		out := s.entryOf(e.Key, e.Row)
		out.DeleteMarker, out.Old = e.Row.DeleteMarker, !e.Latest
		if described {
			out.Described = listingMetadata(e.Row)
		}
		res.Entries = append(res.Entries, out)
	}
	if res.Truncated = page.Truncated; !res.Truncated {
		res.Next, res.NextPrefix = "", false
	}
}
