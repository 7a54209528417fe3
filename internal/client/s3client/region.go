package s3client

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"minikv/internal/lazyregexp"
)

// Open returns a client after it has detected the server's region and whether the server needs
// virtual-hosted bucket names. The client's SDK retries with the same limits as Retry.
func Open(ctx context.Context, cfg Config) (*Client, error) {
	u, err := ParseURL(cfg.URL)
	if err != nil {
		return nil, err
	}
	hinted, public := AWSHost(u.Hostname())
	isAWS := public && u.Port() == ""
	cfg.URL = u.String()
	cfg.Region = cmp.Or(hinted, RegionDefault)
	cfg.VirtualHost = isAWS
	if !isAWS {
		if cfg.Region, cfg.VirtualHost, err = New(cfg).probe(ctx, cfg.Region); err != nil {
			return nil, err
		}
	}
	return newClient(cfg, isAWS, AttemptsMax), nil
}

// awsS3 matches the host names of AWS's S3, also those for FIPS, IPv6, VPC endpoints and China.
var awsS3 = lazyregexp.New(`^(.*\.vpce-[^.]+\.)?s3(-fips)?(\.dualstack)?(?:[.-]([a-z]{2}(?:-[a-z]+)+-\d+))?(\.vpce)?\.amazonaws\.com(\.cn)?$`)

// AWSHost returns the region in an AWS S3 host name, or "" if there is none. public is true for the
// general endpoints of AWS, which are interchangeable. Any other host, such as a VPC endpoint or a
// load balancer, must be called under its own name.
func AWSHost(host string) (region string, public bool) {
	m := awsS3.FindStringSubmatch(strings.ToLower(host))
	if m == nil {
		return "", false
	}
	return m[4], m[1]+m[2]+m[3]+m[5]+m[6] == ""
}

// expectedRegion extracts the region from the error messages of servers that do not report it
// anywhere else.
var expectedRegion = lazyregexp.New(`(?:expecting|expected)[^'"/]*(?:['"]|/)([a-z0-9-]{2,32})(?:['"]|/s3/)`)

// probe sends ListBuckets to detect the server's region and addressing style. A server that refuses
// the region names the right one in its error, and a server that refuses path-style requests
// returns a specific error code.
func (c *Client) probe(ctx context.Context, first string) (region string, virtual bool, err error) {
	region = first
	for range 2 {
		// Only throttling is retried, so that a mistyped address fails immediately.
		var resp *http.Response
		err := retryIf(ctx, Throttled, AttemptsMax, func() (err error) {
			resp, err = c.Send(ctx, Request{Method: http.MethodGet, Region: region})
			return err
		})
		if err == nil {
			_, readErr := io.Copy(io.Discard, resp.Body)
			return region, false, errors.Join(readErr, resp.Body.Close())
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
		// Other errors are ignored, because credentials that may not list buckets may still read them.
		return region, false, nil
	}
	return region, false, nil
}

// region returns the region that the error names, or "" if it names none.
func (r *Error) region() string {
	if m := expectedRegion.FindStringSubmatch(r.Message); r.Region == "" && m != nil {
		return m[1]
	}
	return r.Region
}

// At returns an SDK option that sends an operation to the bucket's region.
func (c *Client) At(ctx context.Context, bucket string) func(*s3.Options) {
	region := c.RegionOf(ctx, bucket)
	return func(o *s3.Options) { o.Region = region }
}

// RegionOf returns the region of a bucket, and caches it. On AWS, each bucket has its own region.
// Other servers may check the region only in requests to a bucket, which Open does not send.
func (c *Client) RegionOf(ctx context.Context, bucket string) string {
	if known, ok := c.regions.Load(bucket); ok {
		return known.(string)
	}
	region := c.cfg.Region
	if bucket == "" {
		return region
	}
	q := Request{Method: http.MethodGet, Bucket: bucket, Region: region, Query: url.Values{"max-keys": {"0"}, "list-type": {"2"}}}
	// A failure is ignored here, because the caller's own request will report it.
	_ = Retry(ctx, func() error {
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
