package bench

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"minikv/cmd/minikv/bench/wire"
	"minikv/sigv4"
)

// store is a server under test, with its clients and the location of its test objects.
type store struct {
	server  *wire.Server
	cfg     Config
	objects *objects
	clients []*client

	bucketName string
	prefix     string // prefix of all keys
	bucketPath string // URL path of the bucket
	prefixPath string // URL path of the bucket and the key prefix
	ownsBucket bool   // this run created the bucket

	processes []int // process IDs of the server; nil if unknown
}

func newStore(server *wire.Server, cfg Config, o *objects, prefix string) *store {
	s := &store{server: server, cfg: cfg, objects: o, bucketName: cfg.Bucket, prefix: prefix, bucketPath: "/" + sigv4.EncodePath(cfg.Bucket)}
	s.prefixPath = s.bucketPath + "/" + sigv4.EncodePath(prefix)
	for i := range cfg.Clients {
		s.clients = append(s.clients, newClient(s, i))
	}
	return s
}

// bucketRequest sends one request for the bucket over the first client's connection, and returns
// the response body. doing describes the request in errors.
func (s *store) bucketRequest(ctx context.Context, doing, method, query, body string) (textSink, error) {
	var text textSink
	c := s.clients[0]
	if err := c.connect(ctx); err != nil {
		return nil, err
	}
	r := wire.Request{Method: method, Path: s.bucketPath, Query: query}
	if body != "" {
		r.Body = [][]byte{[]byte(body)}
	}
	_, err := c.send(doing, &r, &text)
	return text, err
}

// open checks the bucket, and creates it if it does not exist. It returns an error if the server is
// not an S3 server, if keys with the prefix already exist, or if the bucket is versioned, because
// the cleanup would then leave versions behind.
func (s *store) open(ctx context.Context) error {
	list := "list-type=2&max-keys=1&prefix=" + sigv4.EncodeQuery(s.prefix)
	doing := "check the bucket " + s.bucketName
	found, err := s.bucketRequest(ctx, doing, http.MethodGet, list, "")
	if region := s.wantedRegion(err); region != "" {
		s.server.Signer.Region = region
		found, err = s.bucketRequest(ctx, doing, http.MethodGet, list, "")
	}
	var f *Fault
	switch {
	case errors.As(err, &f) && f.Code == "NoSuchBucket":
		return s.createBucket(ctx)
	case err != nil:
		return err
	case !strings.Contains(string(found), "<ListBucketResult"):
		return &Fault{Doing: doing, Status: http.StatusOK, Message: string(found[:min(len(found), 100)])}
	case xmlElement(found, "Key") != "":
		return fmt.Errorf("bucket %s has keys that begin with %q, which this run did not write: choose another --prefix", s.bucketName, s.prefix)
	}
	if v, err := s.bucketRequest(ctx, "check for versions", http.MethodGet, "versioning=", ""); err == nil && xmlElement(v, "Status") != "" {
		return fmt.Errorf("bucket %s has versioning enabled, so the test objects would remain: choose another --bucket", s.bucketName)
	}
	return nil
}

// wantedRegion returns the signing region that the error response err names, if that differs from
// the current region. Otherwise it returns "".
func (s *store) wantedRegion(err error) string {
	var f *Fault
	if errors.As(err, &f) && f.Region != s.server.Signer.Region {
		return f.Region
	}
	return ""
}

func (s *store) createBucket(ctx context.Context) error {
	body := ""
	if r := s.server.Signer.Region; r != "us-east-1" {
		body = `<CreateBucketConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><LocationConstraint>` + r +
			`</LocationConstraint></CreateBucketConfiguration>`
	}
	_, err := s.bucketRequest(ctx, "create the bucket "+s.bucketName, http.MethodPut, "", body)
	s.ownsBucket = err == nil
	return err
}

func escapeXML(s string) string {
	var b strings.Builder
	_ = xml.EscapeText(&b, []byte(s)) // writes to a Builder cannot fail
	return b.String()
}
