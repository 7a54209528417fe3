package harness

import (
	"errors"
	"testing"
	"time"

	"minikv/e2e/internal/icebergtest"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/minio/minio-go/v7"
	miniocreds "github.com/minio/minio-go/v7/pkg/credentials"
)

// AWS returns an aws-sdk-go-v2 client for the node with root's credentials. The options can change
// its configuration.
func (n *Node) AWS(options ...func(*s3.Options)) *s3.Client {
	return n.AWSAs(RootUser, RootPassword, options...)
}

// These are the number of attempts of Retries and the longest pause between two. Together they
// outlast the time for which a repeatedly stalling test machine can leave a cluster without a
// leader.
const (
	retriesMax      = 60
	retriesPauseMax = time.Second
)

// Retries is an option for Node.AWS that makes the SDK retry 5xx responses and network errors. A
// cluster may hold an election at any time, for example after the machine stalls for a second, and
// responds with 503 if that takes longer than a normal failover.
func Retries(o *s3.Options) {
	o.Retryer = retry.NewStandard(func(o *retry.StandardOptions) {
		o.MaxAttempts, o.MaxBackoff = retriesMax, retriesPauseMax
		o.BaseDelay = retriesPauseMax
	})
}

// AWSAs returns an aws-sdk-go-v2 client for the node with the given credentials. Retries are off,
// so that a test sees the server's first response. As with the SDK's default configuration,
// checksums are sent and verified wherever they are supported.
func (n *Node) AWSAs(key, secret string, options ...func(*s3.Options)) *s3.Client {
	o := s3.Options{
		Region:       "us-east-1",
		BaseEndpoint: aws.String(n.S3),
		UsePathStyle: true,
		Credentials:  credentials.NewStaticCredentialsProvider(key, secret, ""),
		HTTPClient:   n.HTTPClient(),
		Retryer:      aws.NopRetryer{},

		RequestChecksumCalculation: aws.RequestChecksumCalculationWhenSupported,
		ResponseChecksumValidation: aws.ResponseChecksumValidationWhenSupported,
	}
	// Suites that were written for a single process do not expect the 503 responses of an election, so
	// retry those.
	if Tiers() {
		o.Retryer = retry.NewStandard(func(o *retry.StandardOptions) {
			o.MaxAttempts, o.MaxBackoff = retriesMax, retriesPauseMax
			o.BaseDelay = retriesPauseMax
			o.Retryables = []retry.IsErrorRetryable{retry.RetryableHTTPStatusCode{Codes: map[int]struct{}{503: {}}}}
		})
	}
	return s3.New(o, options...)
}

// Minio returns a minio-go client for the node with root's credentials.
func (n *Node) Minio(t testing.TB, options ...func(*minio.Options)) *minio.Client {
	t.Helper()
	host := n.S3[len("http://"):]
	secure := n.CA != nil
	if secure {
		host = n.S3[len("https://"):]
	}
	o := &minio.Options{
		Creds:      miniocreds.NewStaticV4(RootUser, RootPassword, ""),
		Secure:     secure,
		Transport:  n.HTTPClient().Transport,
		Region:     "us-east-1",
		MaxRetries: 1,
	}
	for _, f := range options {
		f(o)
	}
	c, err := minio.New(host, o)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// Bucket creates a bucket that is named after the test, and returns its name.
func (n *Node) Bucket(t testing.TB) string {
	t.Helper()
	name := bucketName(t.Name())
	_, err := n.AWS(Retries).CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &name})
	// BucketAlreadyOwnedByYou means that an earlier attempt succeeded and its response was lost.
	if owned := (*types.BucketAlreadyOwnedByYou)(nil); err != nil && !errors.As(err, &owned) {
		t.Fatalf("create bucket %s: %v", name, err)
	}
	return name
}

// bucketName converts a test's name to a valid bucket name, which has at most 63 lower-case
// letters, digits and hyphens.
func bucketName(test string) string {
	b := []byte("b-")
	for i := 0; i < len(test) && len(b) < 62; i++ {
		c := test[i]
		switch {
		case 'A' <= c && c <= 'Z':
			b = append(b, c+'a'-'A')
		case 'a' <= c && c <= 'z' || '0' <= c && c <= '9':
			b = append(b, c)
		case b[len(b)-1] != '-':
			b = append(b, '-')
		}
	}
	for b[len(b)-1] == '-' {
		b = b[:len(b)-1]
	}
	return string(b)
}

// Iceberg returns root's client of the Iceberg catalog in a bucket.
func (n *Node) Iceberg(bucket string) *icebergtest.Client {
	return &icebergtest.Client{URI: n.S3 + "/_iceberg", Warehouse: bucket, AccessKey: RootUser, SecretKey: RootPassword, HTTP: n.HTTPClient()}
}
