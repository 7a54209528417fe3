// Package s3client is the client for other S3 stores. Import and export, read-through, replication,
// the built-in mc and minikv doctor all use it.
//
// A Bucket lists, describes and writes objects, and checks each response: the AWS SDK accepts any
// XML as an empty result. A Client also has the SDK's client for typed operations, and Send for
// other requests. The caller provides the HTTP client, so a gateway keeps its limits on which
// addresses it may reach.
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

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// RegionDefault is the region of servers that have none.
const RegionDefault = "us-east-1"

// HTTP sends a request, as the Do method of an http.Client does.
type HTTP func(*http.Request) (*http.Response, error)

// Do implements the SDK's HTTPClient.
func (h HTTP) Do(r *http.Request) (*http.Response, error) { return h(r) }

// Config says where an S3 server is and how to authenticate there.
type Config struct {
	URL         string
	Region      string // "": RegionDefault
	VirtualHost bool   // the host name, not the path, names the bucket
	Credentials aws.CredentialsProvider
	HTTP        HTTP
	Retryer     aws.Retryer // of the SDK's operations; nil: the SDK's default
}

// Client is the client of one server. It is safe for concurrent use.
type Client struct {
	SDK *s3.Client

	cfg     Config
	aws     bool     // the server is AWS, where each region has its own host
	regions sync.Map // by bucket
	signer  atomic.Pointer[signer]
}

// New returns a client without contacting the server. Open also finds the server's region.
func New(cfg Config) *Client { return newClient(cfg, false) }

func newClient(cfg Config, isAWS bool) *Client {
	cfg.URL, cfg.Region = strings.TrimSuffix(cfg.URL, "/"), cmp.Or(cfg.Region, RegionDefault)
	o := s3.Options{
		Region: cfg.Region, Credentials: cfg.Credentials, HTTPClient: cfg.HTTP, Retryer: cfg.Retryer, UsePathStyle: !cfg.VirtualHost,
		RequestChecksumCalculation: aws.RequestChecksumCalculationWhenRequired,
		ResponseChecksumValidation: aws.ResponseChecksumValidationWhenRequired,

		DisableLogOutputChecksumValidationSkipped: true,
	}
	if !isAWS {
		o.BaseEndpoint = &cfg.URL
	}
	return &Client{SDK: s3.New(o), cfg: cfg, aws: isAWS}
}

// String returns the server's URL.
func (c *Client) String() string { return c.cfg.URL }

// IsAWS reports whether Open has recognized one of the public endpoints of AWS.
func (c *Client) IsAWS() bool { return c.aws }

// Endpoint returns the URL at which the server has the buckets of a region.
func (c *Client) Endpoint(region string) string {
	if c.aws {
		return "https://s3." + region + ".amazonaws.com"
	}
	return c.cfg.URL
}

// Static returns fixed credentials, or none if the access key is empty.
func Static(accessKey, secretKey, sessionToken string) aws.CredentialsProvider {
	if accessKey == "" {
		return aws.AnonymousCredentials{}
	}
	return credentials.NewStaticCredentialsProvider(accessKey, secretKey, sessionToken)
}

// ErrURL is the error of ParseURL.
var ErrURL = errors.New("not the address of an S3 server")

// ParseURL parses the address of a server as a user gives it: a scheme and a host, and no path.
func ParseURL(address string) (*url.URL, error) {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || strings.Trim(u.Path, "/") != "" || u.User != nil {
		return nil, fmt.Errorf("%w: %q; allowed: http://host:port or https://host:port", ErrURL, address)
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host}, nil
}
