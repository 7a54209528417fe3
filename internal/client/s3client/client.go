// Package s3client is the client for other S3 stores. Import and export, read-through, replication,
// backups, the built-in mc and minikv doctor all use it.
//
// A [Bucket] lists, reads the metadata of, and writes objects. It validates each response, because
// the AWS SDK accepts any XML as an empty result. A [Client] also provides the SDK's client for
// typed operations, and [Client.Send] for other requests. The caller supplies the HTTP client, so
// that a gateway's restrictions on outgoing addresses apply.
//
// Only this package decides what a server's error means: [Temporary] says whether to try again, and
// a Bucket finds out by trials which features its server lacks (negotiate.go, conditions.go).
//
// Begin reading at [Client.Send] and bucket.go.
package s3client

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/middleware"

	"minikv/internal/object"
)

// RegionDefault is the region that is used for servers that have no region of their own.
const RegionDefault = "us-east-1"

// HTTP sends a request, as the Do method of an http.Client does.
type HTTP func(*http.Request) (*http.Response, error)

// Do implements the SDK's HTTPClient.
func (h HTTP) Do(r *http.Request) (*http.Response, error) { return h(r) }

// WithExactKeys returns an HTTP whose requests a minikv server never takes for another key; see
// object.ExactKeysHeader. Other servers ignore the header.
func WithExactKeys(send HTTP) HTTP {
	return func(r *http.Request) (*http.Response, error) {
		r.Header.Set(object.ExactKeysHeader, "true")
		return send(r)
	}
}

// Config holds the address of an S3 server and the credentials for it.
type Config struct {
	URL         string
	Region      string // if empty, RegionDefault
	VirtualHost bool   // if true, the bucket is part of the host name instead of the path
	Credentials aws.CredentialsProvider
	HTTP        HTTP
	// WaitMax, if not 0, is how long a request may wait for the end of a server's Retry-After. If more
	// time is left, the request fails at once with SlowDown.
	WaitMax time.Duration
}

// Client is the client of one server. It is safe for concurrent use.
type Client struct {
	SDK *s3.Client

	cfg Config
	// aws is true if the server is AWS, where each region has its own host.
	aws     bool
	regions sync.Map // cache of regions, keyed by bucket name
	signer  atomic.Pointer[signer]
	// notBefore is when the pause ends for which the server has asked, in Unix nanoseconds.
	notBefore atomic.Int64
}

// New returns a client without contacting the server. Its SDK makes only a few attempts. Open also
// finds the server's region.
func New(cfg Config) *Client { return newClient(cfg, false, attemptsFew) }

func newClient(cfg Config, isAWS bool, attempts int) *Client {
	cfg.URL, cfg.Region = strings.TrimSuffix(cfg.URL, "/"), cmp.Or(cfg.Region, RegionDefault)
	c := &Client{cfg: cfg, aws: isAWS}
	o := s3.Options{
		Region: cfg.Region, Credentials: cfg.Credentials, HTTPClient: HTTP(c.do), UsePathStyle: !cfg.VirtualHost,
		Retryer:                    retryer(attempts),
		APIOptions:                 []func(*middleware.Stack) error{signOnlyWhatAllAccept},
		RequestChecksumCalculation: aws.RequestChecksumCalculationWhenRequired,
		ResponseChecksumValidation: aws.ResponseChecksumValidationWhenRequired,

		DisableLogOutputChecksumValidationSkipped: true,
	}
	if !isAWS {
		o.BaseEndpoint = &cfg.URL
	}
	c.SDK = s3.New(o)
	return c
}

// String returns the server's URL.
func (c *Client) String() string { return c.cfg.URL }

// IsAWS reports whether Open has recognized one of the public endpoints of AWS.
func (c *Client) IsAWS() bool { return c.aws }

// Endpoint returns the URL at which the server serves the buckets of a region.
func (c *Client) Endpoint(region string) string {
	if c.aws {
		return "https://s3." + region + ".amazonaws.com"
	}
	return c.cfg.URL
}

// Static returns a provider of fixed credentials, or of anonymous ones if accessKey is empty.
func Static(accessKey, secretKey, sessionToken string) aws.CredentialsProvider {
	if accessKey == "" {
		return aws.AnonymousCredentials{}
	}
	return credentials.NewStaticCredentialsProvider(accessKey, secretKey, sessionToken)
}

// ErrURL is wrapped by all errors that ParseURL returns.
var ErrURL = errors.New("not the address of an S3 server")

// ParseURL parses a server's address as a user enters it. The address must have the scheme http or
// https and a host, and no path or credentials.
func ParseURL(address string) (*url.URL, error) {
	u, err := url.Parse(address)
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if !isHTTP || u.Host == "" || strings.Trim(u.Path, "/") != "" || u.User != nil {
		return nil, fmt.Errorf("%w: %q; allowed: http://host:port or https://host:port", ErrURL, address)
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host}, nil
}
