// Package s3api implements the handlers of the S3 API on top of gateway/objects. The wire format is
// in gateway/s3.
//
// [Server] holds the state that all requests share, and call holds the state of one request. Start
// reading at call.Handle in serve.go, which leads to handlers such as putObject and getObject.
//
// A request passes these steps in order. The port refuses requests with ambiguous framing. This
// package then parses the target and query, verifies the signature, looks up the operation,
// validates the names, and refuses headers for unsupported features. The handler checks the body's
// declared length and digests, authorizes the caller, and only then evaluates conditions and
// transfers data.
//
// Invariants:
//
//	F1 A request with a wrong signature has no effect, whatever its operation. A request without
//	   a signature is anonymous, and may do only what policies and ACLs allow to everyone.
//	F2 The path and query that are acted on are the ones that were signed.
//	F3 No byte of a body is read before the request is authenticated and authorized and its
//	   headers are validated. The exceptions are the fields of a form upload (at most 20 KiB),
//	   which serve as its headers, and the body of CreateBucket, which authorization depends on.
//	F4 Nothing is stored from a body that differs from what was signed or declared.
//	F5 A response is either complete or visibly broken. A failure after the headers have been
//	   sent aborts the connection.
//	F6 Every response has a request ID, which also appears in the log.
package s3api

import (
	"slices"

	"go.uber.org/zap"

	"minikv/gateway/auth/iam"
	"minikv/gateway/identity"
	"minikv/gateway/objects"
	"minikv/gateway/server/s3port"
	"minikv/gateway/server/watch"
	"minikv/sigv4"
)

// Config holds the settings of the S3 API in addition to s3port.Config. All fields are optional.
type Config struct {
	AnyRegion  bool     // allows buckets in any region, not only in the port's region
	Websites   []string // lowercase domains below which buckets are served as websites
	RESTBucket string   // the bucket of the REST API, which cannot be deleted
	// Encrypts is true if the store encrypts objects by default, that is, unless the request or the
	// bucket specifies otherwise.
	Encrypts          bool
	CustomerKeysPlain bool   // accept SSE-C keys without TLS
	DefaultMaster     string // the ARN of the store's default KMS key
	// ConsoleURL returns the URL of the web console for a client that reached the server at host.
	ConsoleURL func(host string) string
	// Watches serves MinIO's event streams.
	Watches *watch.Port
	// AsMinIO selects MinIO's behavior in minio_requests.go and minio_responses.go.
	AsMinIO bool
}

// Server holds the state that all S3 requests share. It is safe for concurrent use.
type Server struct {
	objects   *objects.Objects
	directory *iam.Directory
	identity  *identity.Directory
	verifier  *sigv4.Verifier
	log       *zap.Logger

	region     string // the region of buckets created without a location constraint
	anyRegion  bool
	sites      []string // the website domains
	allDomains []string // the API domains and the website domains
	restBucket string
	asMinIO    bool

	encrypts          bool
	customerKeysPlain bool
	defaultMaster     string
	consoleURL        func(host string) string // may be nil
	watches           *watch.Port              // may be nil

	ambiguousHost  ambiguousHostWarning
	nonBucketHosts nonBucketHosts
}

// New returns a Server. Its methods Website, Preflight and Protocol return entries for the S3
// port's table of protocols.
func New(port s3port.Config, cfg Config) *Server {
	return &Server{
		objects: port.Objects, directory: port.Directory, identity: port.Identities, verifier: port.Verifier, log: port.Log,
		region: port.Region, anyRegion: cfg.AnyRegion, restBucket: cfg.RESTBucket,
		sites: cfg.Websites, allDomains: slices.Concat(port.Domains, cfg.Websites),
		encrypts: cfg.Encrypts, customerKeysPlain: cfg.CustomerKeysPlain, defaultMaster: cfg.DefaultMaster,
		consoleURL: cfg.ConsoleURL, watches: cfg.Watches, asMinIO: cfg.AsMinIO,
	}
}
