package transfer

import (
	"context"
	"crypto/tls"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"

	"minikv/internal/s3client"
)

// S3Config says where an S3 server is, and who we are there.
type S3Config struct {
	URL         string
	Credentials aws.CredentialsProvider
	TLS         *tls.Config
	Connections int // that may wait for a next request
}

// S3 is an S3 server.
type S3 struct {
	client      *s3client.Client
	http        *http.Client
	credentials aws.CredentialsProvider
	url         *url.URL

	detectedProduct atomic.Uint32 // its product
	buckets         sync.Map      // *s3client.Bucket, by name
	owners          sync.Map      // canonical ids, by bucket
	keyNames        sync.Map      // of KMS keys, by their ids

	// What the server turned out not to take.
	noConditions, noChecksums atomic.Bool
	noClasses                 sync.Map // by storage class

	partSlots chan struct{} // bounds the parts that are written at once
}

// ErrURL is for an address that can't be one.
var ErrURL = s3client.ErrURL

// OpenS3 connects to a server and finds out its region and how buckets are addressed there.
func OpenS3(ctx context.Context, cfg S3Config) (_ *S3, err error) {
	s := &S3{credentials: cfg.Credentials, http: s3client.NewHTTP(cfg.TLS, cfg.Connections), partSlots: make(chan struct{}, max(cfg.Connections, 1))}
	if s.url, err = s3client.ParseURL(cfg.URL); err != nil {
		return nil, err
	}
	s.client, err = s3client.Open(ctx, s3client.Config{URL: cfg.URL, Credentials: cfg.Credentials, HTTP: func(r *http.Request) (*http.Response, error) {
		resp, err := s.http.Do(r)
		if err == nil {
			s.recognize(resp.Header)
		}
		return resp, err
	}})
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
