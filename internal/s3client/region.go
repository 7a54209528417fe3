package s3client

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// Open returns a client after finding out the server's region and how it addresses buckets. Its SDK
// retries for as long as Retry does.
func Open(ctx context.Context, cfg Config) (*Client, error) {
	u, err := ParseURL(cfg.URL)
	if err != nil {
		return nil, err
	}
	hinted, public := AWSHost(u.Hostname())
	isAWS := public && u.Port() == ""
	cfg.URL, cfg.Region, cfg.VirtualHost, cfg.Retryer = u.String(), cmp.Or(hinted, RegionDefault), isAWS, retryer()
	if !isAWS {
		if cfg.Region, cfg.VirtualHost, err = New(cfg).probe(ctx, cfg.Region); err != nil {
			return nil, err
		}
	}
	return newClient(cfg, isAWS), nil
}

// awsS3 matches the host names of AWS's S3, also those for FIPS, IPv6, VPC endpoints and China.
var awsS3 = regexp.MustCompile(`^(.*\.vpce-[^.]+\.)?s3(-fips)?(\.dualstack)?(?:[.-]([a-z]{2}(?:-[a-z]+)+-\d+))?(\.vpce)?\.amazonaws\.com(\.cn)?$`)

// AWSHost returns the region in a host name of AWS's S3. public means one of the general endpoints,
// which stand for each other. Any other host, such as a load balancer's, is called as it is.
func AWSHost(host string) (region string, public bool) {
	m := awsS3.FindStringSubmatch(strings.ToLower(host))
	if m == nil {
		return "", false
	}
	return m[4], m[1]+m[2]+m[3]+m[5]+m[6] == ""
}

// expectedRegion finds the region in messages of servers that do not name it elsewhere.
var expectedRegion = regexp.MustCompile(`(?:expecting|expected)[^'"/]*(?:['"]|/)([a-z0-9-]{2,32})(?:['"]|/s3/)`)

// probe asks for the list of buckets. A server that refuses the region names the right one, and one
// that refuses path style says so.
func (c *Client) probe(ctx context.Context, first string) (region string, virtual bool, err error) {
	region = first
	for range 2 {
		resp, err := c.Send(ctx, Request{Method: http.MethodGet, Region: region}) // once, so that a mistyped address fails at once
		if err == nil {
			_, err = io.Copy(io.Discard, resp.Body)
			return region, false, errors.Join(err, resp.Body.Close())
		}
		var r *Error
		if !errors.As(err, &r) {
			return region, false, err
		}
		named := r.region()
		switch r.Code {
		case "":
			return region, false, err
		case "SecondLevelDomainForbidden", "VirtualHostDomainRequired":
			return region, true, nil
		case "AuthorizationHeaderMalformed", "InvalidRegion", "AuthorizationQueryParametersError":
			if named == "" || named == region {
				return region, false, err
			}
			region = named
			continue
		case "InvalidAccessKeyId", "SignatureDoesNotMatch", "RequestTimeTooSkewed", "InvalidToken", "ExpiredToken":
			return region, false, err
		}
		return region, false, nil // credentials that may not list buckets may still read them
	}
	return region, false, nil
}

// region returns the region that an error names; "" if none.
func (r *Error) region() string {
	if m := expectedRegion.FindStringSubmatch(r.Message); r.Region == "" && m != nil {
		return m[1]
	}
	return r.Region
}

// At is an option that sends an operation of the SDK to the region of a bucket.
func (c *Client) At(ctx context.Context, bucket string) func(*s3.Options) {
	region := c.RegionOf(ctx, bucket)
	return func(o *s3.Options) { o.Region = region }
}

// RegionOf finds the region of a bucket. AWS has many; other servers may check it only here.
func (c *Client) RegionOf(ctx context.Context, bucket string) string {
	if known, ok := c.regions.Load(bucket); ok {
		return known.(string)
	}
	region := c.cfg.Region
	if bucket == "" {
		return region
	}
	q := Request{Method: http.MethodGet, Bucket: bucket, Region: region, Query: url.Values{"max-keys": {"0"}, "list-type": {"2"}}}
	_ = Retry(ctx, func() error { // the caller's own request reports a failure
		resp, err := c.Send(ctx, q)
		var r *Error
		if errors.As(err, &r) && r.region() != "" {
			region, err = r.region(), nil
		}
		if resp != nil {
			_ = resp.Body.Close()
		}
		return err
	})
	if ctx.Err() == nil {
		c.regions.Store(bucket, region)
	}
	return region
}
