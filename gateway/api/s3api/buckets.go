package s3api

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"

	"minikv/gateway/bucketconfig"
	"minikv/gateway/s3"
	"minikv/gateway/server/s3port"
	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// bucketsPerEntry is how many listed buckets take the memory of one listed object with a long key.
const bucketsPerEntry = 8

func (c *call) listBuckets() error {
	p, err := s3.ParseBuckets(c.query)
	if err != nil {
		return err
	}
	if err := c.HoldListing(p.MaxBuckets / bucketsPerEntry); err != nil {
		return err
	}
	res := s3.BucketsResult{Params: &p, OwnerID: c.Account.CanonicalID, OwnerName: c.Account.DisplayName}
	for q := (&metapb.ListBucketsQuery{Prefix: p.Prefix, After: p.After}); ; q.After = res.Next {
		// The region filter may drop buckets, so filling one page can take several queries.
		q.Limit = uint32(p.MaxBuckets - len(res.Buckets))
		ans, err := c.s.objects.ListBucketsFor(c.HTTP.Context(), c.ask(), q)
		if err != nil {
			return err
		}
		res.Next = ""
		for _, b := range ans.GetBuckets() {
			if p.Region == "" || p.Region == c.s.regionOf(b) {
				res.Buckets = append(res.Buckets, s3.BucketEntry{Name: b.Name, CreatedMS: b.CreatedMs, Region: c.s.regionOf(b)})
			}
			if ans.Truncated {
				res.Next = b.Name
			}
		}
		if res.Next == "" || len(res.Buckets) == p.MaxBuckets {
			break
		}
	}
	c.SendXML(func(dst []byte) []byte { return s3.AppendBuckets(dst, &res) })
	return nil
}

// regionOf returns the region to report for a bucket. Clients sign their requests for that region,
// so it is the bucket's own region only if the server accepts signatures for it, and the server's
// region otherwise.
func (s *Server) regionOf(b *metapb.BucketRow) string {
	if r := b.GetRegion(); r != "" && (s.anyRegion || r == "us-east-1") {
		return r
	}
	return s.region
}

func (c *call) createBucket() error {
	b, err := c.readCreateBucketBody()
	if err != nil {
		return err
	}
	region, err := c.s.regionFor(b.Location)
	if err != nil {
		return err
	}
	if err := c.checkNamespace(region); err != nil {
		return err
	}
	c.locationConstraint, c.sentTags = b.Location, b.Tags
	docs := bucketconfig.Set{}
	if len(b.Tags) > 0 {
		docs["tagging"] = bucketconfig.Tagging(b.Tags)
	}
	acl, err := s3.ACLOfHeader(c.Headers, true, c.Account.CanonicalID, c.s.directory)
	if err != nil {
		return err
	}
	if acl != nil {
		docs["acl"] = &bucketconfig.ACL{ACL: acl}
	}
	plain := len(docs) == 0
	if o := bucketconfig.Ownership(c.Get("X-Amz-Object-Ownership")); o != "" {
		// Release 1df4e69 accepted a repeated CreateBucket with ObjectWriter, so that ownership still
		// counts as a plain request.
		docs[bucketconfig.OwnershipName], plain = o, plain && o == bucketconfig.ObjectWriter
	}
	lock := strings.EqualFold(c.Get("X-Amz-Bucket-Object-Lock-Enabled"), "true")
	cmd := &metapb.CreateBucket{Owner: c.Account.CanonicalID, Region: region, ObjectLock: lock}
	if b.Location == irelandAlias {
		cmd.Location = b.Location
	}
	_, err = c.s.objects.CreateBucket(c.HTTP.Context(), c.ask(), cmd, docs)
	if errs.Is(err, errs.BucketOwned) && c.s.region == "us-east-1" && plain && !lock {
		// In us-east-1, AWS lets the owner create a bucket again. A request with settings still fails,
		// because they would not be applied to the existing bucket.
		err = nil
	}
	if err != nil {
		return err
	}
	c.Set("Location", "/"+string(c.bucket))
	c.SendEmpty(http.StatusOK)
	return nil
}

// checkNamespace refuses a new bucket whose name is not in the namespace that the request names, or
// is in that of another account. The ID of an account at AWS reserves nothing, so that its buckets
// can be imported under their names.
func (c *call) checkNamespace(region string) error {
	if c.Get(s3.HeaderNamespace) == s3.AccountRegional {
		return s3.CheckRegionalName(string(c.bucket), c.Account.AccountID, cmp.Or(region, c.s.region))
	}
	owner := s3.NamespaceAccount(string(c.bucket))
	if owner == "" || owner == c.Account.AccountID {
		return nil
	}
	isReserved, err := c.s.identity.HasAccount(c.HTTP.Context(), owner)
	if err != nil || !isReserved {
		return err
	}
	return s3.Errorf(s3.CodeInvalidBucketNamespace, "Only the account %s can create a bucket with this name.", owner).
		With("BucketName", string(c.bucket))
}

// irelandAlias is the legacy name of eu-west-1. GetBucketLocation returns it for a bucket that was
// created with it.
const irelandAlias = "EU"

// regionFor returns the region of a new bucket with the given location constraint. If the server
// has a fixed region, any other constraint is refused. Otherwise every constraint is accepted, and
// one that is not a valid region name, as used by other S3 servers, selects the default region.
func (s *Server) regionFor(location string) (string, error) {
	region := location
	if region == irelandAlias {
		region = "eu-west-1"
	}
	switch {
	case region == "" || region == s.region:
		return s.region, nil
	case !s.anyRegion:
		return "", s3.NewError(s3.CodeInvalidLocationConstraint, "").With("LocationConstraint", location)
	case !s3.IsRegion(region):
		return s.region, nil
	}
	return region, nil
}

// readCreateBucketBody reads and parses the optional body of CreateBucket.
func (c *call) readCreateBucketBody() (s3.NewBucket, error) {
	if !c.hasBody() {
		return s3.NewBucket{}, nil
	}
	body, err := c.readXML(s3.SmallBodyMax)
	if err != nil {
		return s3.NewBucket{}, err
	}
	return s3.ParseCreateBucket(body)
}

// hasBody reports whether the request declares a body, even an empty one.
func (c *call) hasBody() bool {
	return len(c.HTTP.Header["Content-Length"]) > 0 || len(c.HTTP.TransferEncoding) > 0 || c.Auth.Payload.Mode.Framed()
}

func (c *call) headBucket() error {
	row, err := c.bucketRow()
	if err != nil {
		return err
	}
	c.setRegionHeader(row)
	if err := c.setTotalsHeader(row); err != nil {
		return err
	}
	c.Set("x-amz-access-point-alias", "false")
	c.Header()["Content-Type"] = s3port.XML
	c.SendEmpty(http.StatusOK)
	return nil
}

// setTotalsHeader adds the totals of a bucket to the response, if the request asks for them.
func (c *call) setTotalsHeader(b *metapb.BucketRow) error {
	if c.Get(ops.TotalsHeader) == "" {
		return nil
	}
	totals, err := c.s.objects.Totals(c.HTTP.Context(), b)
	if totals != nil {
		c.Set(ops.TotalsHeader, fmt.Sprintf(ops.TotalsFormat, totals.Objects, totals.Bytes))
	}
	return err
}

// setRegionHeader sets x-amz-bucket-region, from which clients learn which region to sign for.
func (c *call) setRegionHeader(b *metapb.BucketRow) { c.Set("x-amz-bucket-region", c.s.regionOf(b)) }

func (c *call) deleteBucket() error {
	permit, err := c.allow()
	if err != nil {
		return err
	}
	// Check the name here, because a bucket that existed before it became the REST API's bucket is not
	// marked as such in its row.
	if c.s.restBucket != "" && string(c.bucket) == c.s.restBucket {
		return s3.Errorf(s3.CodeInvalidRequest, "The bucket %s is used by the REST API (rest-bucket) and cannot be deleted.", c.s.restBucket)
	}
	if err := c.s.objects.DeleteBucket(c.HTTP.Context(), permit); err != nil {
		if errs.Is(err, errs.BucketNotEmpty) {
			return c.explainNotEmpty(err)
		}
		return err
	}
	c.SendEmpty(http.StatusNoContent)
	return nil
}

// explainNotEmpty adds what ListObjects does not show to a BucketNotEmpty error: that versions
// count, and that snapshots would keep the bucket even if the client emptied it.
func (c *call) explainNotEmpty(notEmpty error) error {
	row, err := c.bucketRow()
	if err != nil {
		return err
	}
	e := c.s3Error(notEmpty)
	if row.Versioning != metapb.Versioning_UNVERSIONED {
		e = s3.NewError(s3.CodeBucketNotEmpty, "The bucket you tried to delete is not empty. You must delete all versions in the bucket.")
	}
	if row.Snapshots > 0 {
		e.With("HasSnapshots", "true")
	}
	return e
}

func (c *call) getBucketLocation() error {
	row, err := c.bucketRow()
	if err != nil {
		return err
	}
	location := c.s.regionOf(row)
	if row.Location != "" && location == row.Region {
		location = row.Location
	}
	c.SendXML(func(dst []byte) []byte { return s3.AppendLocation(dst, location) })
	return nil
}
