package mc

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"minikv/internal/s3client"
)

// store is a server that can be asked.
type store struct {
	alias
	name string
	s3   *s3.Client
	http *http.Client
}

// open makes the clients of a store.
func (s *session) open(name string, a alias) *store {
	client := &http.Client{Transport: s.transport(a)}
	return &store{a, name, s3client.New(s3client.Config{
		URL: a.URL, VirtualHost: a.Path == "off", Credentials: s3client.Static(a.AccessKey, a.SecretKey, a.SessionToken), HTTP: client.Do,
	}).SDK, client}
}

// rootCAs are the system's and those in certs/CAs beside the configuration.
func (s *session) rootCAs() *x509.CertPool {
	files, _ := filepath.Glob(filepath.Join(filepath.Dir(s.configFile()), "certs", "CAs", "*"))
	if len(files) == 0 {
		return nil // the system's
	}
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool()
	}
	for _, name := range files {
		if b, err := os.ReadFile(name); err == nil {
			pool.AppendCertsFromPEM(b)
		}
	}
	return pool
}

// noRetries is for questions whose answer is waited for in a loop of the caller.
func noRetries(o *s3.Options) { o.Retryer = aws.NopRetryer{} }

// checkCredentials asks a store whether credentials are good. Who may not list buckets has good
// ones, too.
func (s *session) checkCredentials(ctx context.Context, a alias) error {
	_, err := s.open("", a).s3.ListBuckets(ctx, &s3.ListBucketsInput{}, noRetries)
	if errorCode(err) == "AccessDenied" {
		return nil
	}
	return err
}

// place is what an argument names: a file, or something of a store.
type place struct {
	arg    string // as it was written
	store  *store // nil: a file
	bucket string
	key    string // or the name of the file
}

// place finds out what an argument names. What begins with an alias is of that store.
func (s *session) place(arg string) (place, error) {
	name, rest, _ := strings.Cut(arg, "/")
	if !aliasName.MatchString(name) {
		return place{arg: arg, key: arg}, nil
	}
	a, found, err := s.alias(name)
	if err != nil || !found {
		return place{arg: arg, key: arg}, err
	}
	bucket, key, _ := strings.Cut(strings.TrimLeft(rest, "/"), "/")
	return place{arg: arg, store: s.open(name, a), bucket: bucket, key: key}, nil
}

// remote is place for what can't be a file.
func (s *session) remote(arg string) (place, error) {
	p, err := s.place(arg)
	if err == nil && p.store == nil {
		name, _, _ := strings.Cut(arg, "/")
		err = fmt.Errorf("there is no alias `%s`: make it with `mc alias set %s URL ACCESSKEY SECRETKEY`", name, name)
	}
	return p, err
}

var errNoBucket = errors.New("the name of a bucket is missing: ALIAS/BUCKET")

// inBucket is remote for what has a bucket.
func (s *session) inBucket(arg string) (place, error) {
	p, err := s.remote(arg)
	if err == nil && p.bucket == "" {
		err = errNoBucket
	}
	return p, err
}

// forEachArg does something with every bucket that arguments name, and goes on after a failure.
func (s *session) forEachArg(ctx context.Context, args []string, what string, do func(context.Context, place) error) error {
	var failed error
	for _, arg := range args {
		p, err := s.inBucket(arg)
		if err == nil {
			err = do(ctx, p)
		}
		if err != nil {
			s.printError(unable(err, what+" `%s`", arg))
			failed = errReported
		}
	}
	return failed
}
