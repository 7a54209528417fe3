// Package s3api implements the S3 API over gateway/objects.
//
// A request passes, in this order: the guard (one way to read it), the target and its query, the
// signature, the operation table, headers that ask for what is not there, names, the length and
// digests of the body, whether the caller may, and only then conditions and bytes.
//
//	F1 Nothing is done for a request with a wrong signature, whatever its operation. Who sends none is
//	   anonymous, and gets what policies and ACLs allow to everybody.
//	F2 The path and query that are acted on are those that were signed.
//	F3 No byte of a body is read before the request is authenticated, authorized and its headers are found good; but for the fields
//	   of a form upload, which are its headers: at most 20 KiB.
//	F4 Nothing is stored of a body that is not what was signed or declared.
//	F5 An answer is whole or visibly broken: after its headers a failure ends the connection.
//	F6 Every answer has a request id, which the log has too.
package s3api

import (
	"slices"

	"go.uber.org/zap"

	"minikv/gateway/iam"
	"minikv/gateway/identity"
	"minikv/gateway/internal/s3port"
	"minikv/gateway/internal/watch"
	"minikv/gateway/objects"
	"minikv/sigv4"
)

// Config is what S3 needs beyond that of the port. All fields are optional.
type Config struct {
	AnyRegion         bool     // buckets may be created for any region, not only that of the port
	Websites          []string // domains below which buckets are websites, in lower case
	RESTBucket        string   // cannot be deleted
	Encrypts          bool     // objects are encrypted unless the request or bucket says otherwise
	CustomerKeysPlain bool     // accept SSE-C keys without TLS
	DefaultMaster     string   // the ARN of the store's own KMS key
	// ConsoleURL returns the URL of the web console for a client that uses a host.
	ConsoleURL func(host string) string
	// Watches serves MinIO's event streams.
	Watches *watch.Port
}

// Server has the state that S3 requests share. Safe for concurrent use.
type Server struct {
	objects   *objects.Objects
	directory *iam.Directory
	identity  *identity.Directory
	verifier  *sigv4.Verifier
	log       *zap.Logger

	region     string // of buckets that were made for none
	anyRegion  bool
	sites      []string // domains of websites
	allDomains []string // those of the API and those of websites
	restBucket string   // the bucket of the REST API

	encrypts          bool
	customerKeysPlain bool
	defaultMaster     string
	consoleURL        func(host string) string // may be nil
	watches           *watch.Port              // may be nil

	ambiguousHost  ambiguousHostWarning
	nonBucketHosts nonBucketHosts
}

// New returns a Server. Its methods Website, Preflight and Protocol are rows for the port's table.
func New(port s3port.Config, cfg Config) *Server {
	return &Server{
		objects: port.Objects, directory: port.Directory, identity: port.Identities, verifier: port.Verifier, log: port.Log,
		region: port.Region, anyRegion: cfg.AnyRegion, restBucket: cfg.RESTBucket,
		sites: cfg.Websites, allDomains: slices.Concat(port.Domains, cfg.Websites),
		encrypts: cfg.Encrypts, customerKeysPlain: cfg.CustomerKeysPlain, defaultMaster: cfg.DefaultMaster,
		consoleURL: cfg.ConsoleURL, watches: cfg.Watches,
	}
}
