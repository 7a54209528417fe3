package mc

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"path/filepath"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"minikv/cmd/minikv/objectcmd"
	"minikv/internal/certs"
	"minikv/internal/client/httpclient"
	"minikv/internal/client/s3client"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/throttle"
)

// store is an S3 server with its alias and the clients for it.
type store struct {
	alias
	name string
	s3   *s3.Client
	http *http.Client

	client *s3client.Client // the owner of s3
}

// open creates the clients for an alias.
func (s *session) open(name string, a alias) *store {
	client := httpclient.New(httpclient.Options{Transport: s.transport(a)})
	opened := s3client.New(s3client.Config{
		URL: a.URL, VirtualHost: a.Path == "off", Credentials: s3client.Static(a.AccessKey, a.SecretKey, a.SessionToken), HTTP: client.Do,
	})
	return &store{a, name, opened.SDK, client, opened}
}

// rootCAs returns the system's certificate authorities plus those in certs/CAs in the configuration
// directory.
func (s *session) rootCAs() *x509.CertPool {
	pool, err := certs.SystemPoolWith(filepath.Join(filepath.Dir(s.configFile()), "certs", "CAs") + "/")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.warn("%v", err)
	}
	return pool // nil after an error, which selects the system's
}

// noRetries disables the SDK's retries, for a request that the user's script repeats in its own
// loop.
func noRetries(o *s3.Options) { o.Retryer = aws.NopRetryer{} }

// checkCredentials verifies the credentials of an alias by listing buckets. AccessDenied counts as
// success, because valid credentials may lack that permission. It waits for a server that is
// starting, because jobs begin as soon as the port is open.
func (s *session) checkCredentials(ctx context.Context, a alias) error {
	client := s.open("", a).s3
	for {
		_, err := client.ListBuckets(ctx, &s3.ListBucketsInput{}, noRetries)
		if errorCode(err) == "AccessDenied" {
			return nil
		}
		if errorCode(err) != minioadmin.CodeStarting {
			return err
		}
		throttle.NoteRetry(ctx, err)
		if throttle.Sleep(ctx, readyPollInterval) != nil {
			return err
		}
	}
}

// place is a parsed path argument. It names either a local file, or a bucket and key in a store.
type place struct {
	arg    string // the argument as the user wrote it
	store  *store // nil for a local file
	bucket string
	key    string // the object key, or the path of a local file
}

func (p place) path() objectcmd.Path { return objectcmd.Path{Bucket: p.bucket, Key: p.key} }

// place parses a path argument. If its first element is an alias, the argument refers to that
// store, and otherwise to a local file.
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

// remote is like place, but returns an error if the argument does not begin with an alias.
func (s *session) remote(arg string) (place, error) {
	p, err := s.place(arg)
	if err == nil && p.store == nil {
		name, _, _ := strings.Cut(arg, "/")
		err = fmt.Errorf("there is no alias `%s`: make it with `mc alias set %s URL ACCESSKEY SECRETKEY`", name, name)
	}
	return p, err
}

var errNoBucket = errors.New("the name of a bucket is missing: ALIAS/BUCKET")

// inBucket is like remote, but also requires the argument to name a bucket.
func (s *session) inBucket(arg string) (place, error) {
	p, err := s.remote(arg)
	if err == nil && p.bucket == "" {
		err = errNoBucket
	}
	return p, err
}

// forEachArg calls do for each argument, which must have the form ALIAS/BUCKET[/KEY]. It prints
// each error and continues, and returns errReported if there was one.
func (s *session) forEachArg(ctx context.Context, args []string, what string, do func(context.Context, place) error) error {
	visit := func(arg string) error {
		p, err := s.inBucket(arg)
		if err != nil {
			return err
		}
		return do(ctx, p)
	}
	var failed error
	for _, arg := range args {
		if err := visit(arg); err != nil {
			s.printError(unable(err, what+" `%s`", arg))
			failed = errReported
		}
	}
	return failed
}
