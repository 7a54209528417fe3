package transfer

import (
	"context"
	"crypto/tls"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"

	"minikv/internal/client/s3client"
)

// S3Config holds the address of an S3 server and the settings for connecting to it.
type S3Config struct {
	URL         string
	Credentials aws.CredentialsProvider
	TLS         *tls.Config
	// Connections is the expected number of concurrent requests. It sizes the pool of idle
	// connections, and limits how many parts are uploaded concurrently.
	Connections int
}

// S3 is a Store that is backed by an S3 server.
type S3 struct {
	client      *s3client.Client
	http        *http.Client
	credentials aws.CredentialsProvider
	url         *url.URL

	detectedProduct atomic.Uint32 // a product value, or 0 until it is recognized
	buckets         sync.Map      // bucket name to *s3client.Bucket
	owners          sync.Map      // bucket name to the canonical ID of its owner
	keyNames        sync.Map      // KMS key ID to key name

	partSlots chan struct{} // semaphore that limits concurrent part uploads
}

// OpenS3 connects to a server and finds out its region and how buckets are addressed there.
func OpenS3(ctx context.Context, cfg S3Config) (*S3, error) {
	return openS3(ctx, cfg, s3client.NewHTTP(cfg.TLS, cfg.Connections))
}

func openS3(ctx context.Context, cfg S3Config, client *http.Client) (_ *S3, err error) {
	s := &S3{credentials: cfg.Credentials, http: client, partSlots: make(chan struct{}, max(cfg.Connections, 1))}
	if s.url, err = s3client.ParseURL(cfg.URL); err != nil {
		return nil, err
	}
	send := func(r *http.Request) (*http.Response, error) {
		resp, err := s.http.Do(r)
		if err == nil {
			s.recognize(resp.Header)
		}
		return resp, err
	}
	s.client, err = s3client.Open(ctx, s3client.Config{URL: cfg.URL, Credentials: cfg.Credentials, HTTP: s3client.WithExactKeys(send)})
	if err != nil {
		return nil, err
	}
	return s, nil
}

func (s *S3) String() string { return s.url.String() }

func (s *S3) bucket(name string) *s3client.Bucket {
	b, known := s.buckets.Load(name)
	if !known {
		b, _ = s.buckets.LoadOrStore(name, &s3client.Bucket{Client: s.client, Name: name, Around: s.client.Retrying})
	}
	return b.(*s3client.Bucket)
}
