package transfer

// This file has the requests that bypass the AWS SDK. The SDK would accept any XML, such as an
// error page, as an empty result.

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"minikv/internal/client/s3client"
	"minikv/internal/minio/minioadmin"
)

var (
	errUnsupported   = s3client.ErrUnsupported
	errNoCredentials = errors.New("there are no credentials")
)

// properties returns the subresources of an object, or of the bucket if o is nil.
func (s *S3) properties(bucket string, o *Object) s3client.Properties {
	var of s3client.Entry
	if o != nil {
		of = s3client.Entry{Key: o.Key, Version: o.Version, ETag: o.ETag}
	}
	return s.bucket(bucket).Properties(of, nil)
}

// document reads an XML subresource of an object, or of the bucket if o is nil. It returns an
// element without children if the subresource is not set.
func (s *S3) document(ctx context.Context, bucket string, o *Object, name, root string) (*element, error) {
	doc := new(element)
	if err := s.properties(bucket, o).Decode(ctx, name, root, doc); err != nil {
		return nil, err
	}
	doc.XMLName.Local = root // Servers differ in the name of the root element.
	return doc, nil
}

func (s *S3) put(ctx context.Context, bucket, key string, query url.Values, body string, header http.Header) error {
	_, err := s.bucket(bucket).Change(ctx, s3client.Request{Method: http.MethodPut, Key: key, Query: query, Body: body, Header: header})
	return err
}

// Admin returns a client for the server's MinIO admin API, which minikv also implements. It returns
// an error if s has no credentials.
func (s *S3) Admin(ctx context.Context) (*minioadmin.Client, error) {
	keys, err := s.credentials.Retrieve(ctx)
	if err != nil || !keys.HasKeys() {
		return nil, errors.Join(errNoCredentials, ctx.Err())
	}
	return &minioadmin.Client{
		URL: s.url.String(), AccessKey: keys.AccessKeyID, SecretKey: keys.SecretAccessKey, SessionToken: keys.SessionToken, HTTP: s.http,
	}, nil
}

// admin calls the admin API, and retries after temporary errors.
func (s *S3) admin(ctx context.Context, call minioadmin.Call, into any) error {
	client, err := s.Admin(ctx)
	if err != nil {
		return err
	}
	return s3client.Retry(ctx, func() error { return client.Do(ctx, call, into) })
}

// product is a bit mask that identifies an S3 server implementation, or a set of them.
type product uint32

const (
	productOther product = 1 << iota
	productMinIO
	productMinikv
)

// recognize detects the server's product from the Server header of a response.
func (s *S3) recognize(h http.Header) {
	for _, name := range h.Values("Server") {
		if name == "minikv" {
			s.detectedProduct.Store(uint32(productMinikv))
		} else if strings.HasPrefix(name, "MinIO") {
			s.detectedProduct.Store(uint32(productMinIO))
		}
	}
}

// identify recognizes MinIO and minikv behind a proxy that replaces the Server header. It uses
// their responses to an admin call that only minikv implements.
func (s *S3) identify(ctx context.Context) {
	if s.client.IsAWS() || s.product() != productOther {
		return
	}
	err := s.probeAdmin(ctx)
	switch code := s3client.Code(err); {
	case strings.HasPrefix(code, "XMinio"):
		s.detectedProduct.Store(uint32(productMinIO))
	// These errors come from minikv. Other S3 servers respond with XML, from which the admin client
	// extracts no error code.
	case code == "NoSuchEntity", code == "NotFoundException", code == "AccessDenied":
		s.detectedProduct.Store(uint32(productMinikv))
	}
}

// probeAdmin asks once for a KMS key that is not expected to exist.
func (s *S3) probeAdmin(ctx context.Context) error {
	client, err := s.Admin(ctx)
	if err != nil {
		return err
	}
	call := minioadmin.Call{Method: http.MethodGet, Path: kmsKeyPath, Query: url.Values{"id": {"minikv-import-probe"}}}
	return client.Do(ctx, call, nil)
}

func (s *S3) product() product { return max(product(s.detectedProduct.Load()), productOther) }

// lacks reports whether the server's product is known not to support a property.
func (s *S3) lacks(prop *property) bool {
	return prop.lacks&s.product() != 0
}
