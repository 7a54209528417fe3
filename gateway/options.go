package gateway

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"minikv/gateway/keyring"
	"minikv/gateway/kms"
	"minikv/gateway/objects"
	"minikv/gateway/payload"
	"minikv/gateway/ratelimit"
	"minikv/gateway/server/audit"
	"minikv/gateway/takeover"
	"minikv/internal/client/ldap"
	"minikv/internal/config/notifyconfig"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/telemetry/monitor"
	"minikv/proto/metapb"
)

// Options configure Open. Accounts and Connect are required.
type Options struct {
	// Accounts are root and the other users of the configuration.
	Accounts *Accounts
	// Connect opens the store. That may take a long time, so Open calls it only once the REST port
	// serves health checks. The caller closes the store, after the Gateway.
	Connect func(context.Context) (Backend, error)

	// S3 and REST are the listeners of the two ports. A port without a listener is not served.
	S3, REST net.Listener
	// TLS, if set, is used on both ports.
	TLS *tls.Config
	// IdleTimeout ends a request or response that makes no progress. The default is one minute.
	IdleTimeout time.Duration
	// TrustedProxies may set the X-Forwarded-For, -Host and -Proto headers.
	TrustedProxies []netip.Prefix

	Region         string   // for new buckets and KMS key ARNs; default us-east-1
	RequiredRegion string   // if set, the only region that requests may be signed for
	Domains        []string // for virtual-hosted-style requests: BUCKET.DOMAIN
	Websites       []string // domains whose subdomains serve buckets as static websites
	CORS           []string // allowed origins where no bucket has CORS rules

	// RESTBucket is the bucket that the REST API serves. Open creates it, unless RESTBucketOnDemand is
	// set. Then the first authenticated request for the bucket creates it.
	RESTBucket         string
	RESTBucketOnDemand bool
	RESTAnonymousRoot  bool         // REST requests without credentials act as root
	PlaintextBasic     bool         // accept HTTP Basic without TLS from other machines
	PublicMetrics      bool         // serve /metrics to other machines without credentials
	MetricsToken       string       // a bearer token for /metrics, or ""
	Pprof              http.Handler // serves /debug/pprof/; may be nil

	// Console, if set, turns the web console on.
	Console *ConsoleOptions

	// Iceberg serves an Iceberg REST catalog on the S3 port.
	Iceberg bool

	// LDAP is the directory whose users can sign in. The zero value turns that off.
	LDAP ldap.Config

	// FormerBuckets maps configured bucket names to the names that earlier releases read from the same
	// configuration file, where they parsed unquoted text as a number. A bucket that exists only under
	// its former name keeps that name.
	FormerBuckets map[string]string
	// Provision, if set, returns the Provisioner of what the configuration declares.
	Provision func(*Gateway) Provisioner

	// AsMinIO makes the S3 port answer as MinIO does where its clients depend on that.
	AsMinIO       bool
	MinIOSettings MinIOSettings
	// MinIOFolder, if set, is taken over before any client is served.
	MinIOFolder *takeover.Folder
	// StatusNotes are added to each status.
	StatusNotes []string
	// IgnoredRestrictions describes settings of MinIO that have no effect. They degrade each status.
	IgnoredRestrictions []string
	// LocalSecret, if not empty, is a well-known secret key of root that only local clients may use.
	LocalSecret string

	RingSlots         []keyring.Slot // unlock the key ring, which encrypts stored secrets
	RingKeyPath       string         // the path of ring.key, for log messages
	Vault             *kms.Vault     // holds master keys; may be nil
	MinIOKeyName      string         // see kms.Options.MinIOKey
	Encrypt           bool           // apply SSE-S3 unless the request or bucket sets encryption
	CustomerKeysPlain bool           // accept SSE-C keys without TLS

	// The fields from BodyBudgetBytes to LifecycleDay are passed to objects.Options, which describes
	// them.
	BodyBudgetBytes int64
	BodyBudgetWait  time.Duration
	BodySpoolBytes  int64
	InlineMax       int
	Staging         objects.Staging
	Compression     object.Compression
	CodedBytesMin   int
	WriteLimit      time.Duration
	LifecycleDay    time.Duration

	// Node is the name under which this gateway claims workers, the background tasks that one gateway
	// at a time runs for the whole store. If it is empty, the gateway runs no workers, and another
	// gateway must move the objects that this one stages.
	Node string
	// WorkerInterval is how often the gateway checks whether the workers have anything to do. The
	// default is one second.
	WorkerInterval time.Duration
	// Alone declares that the store has no other gateway, so idle workers need no heartbeats.
	Alone bool

	// ReachAllow lists the private networks that the gateway may connect to, for example for origins
	// and OIDC issuers.
	ReachAllow []netip.Prefix
	// Dial connects to origins, remotes, notification targets and OIDC issuers, once their address
	// has been allowed. The default is the operating system's network.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Now is the clock for verifying signatures and for the points in time of soft delete. The default
	// is time.Now.
	Now func() time.Time

	// NotifyTargets can receive bucket notifications.
	NotifyTargets []notifyconfig.Target
	// S3URL is the public URL of the S3 API, for events and the command line. It may be empty.
	S3URL string

	Log     *zap.Logger          // may be nil
	Metrics *prometheus.Registry // receives the gateway's metrics; served at /metrics; may be nil
	Rates   *ratelimit.Limits    // may be nil
	Audit   *audit.Log           // may be nil; the caller closes it, after the Gateway
	// Requests observes all requests, for the metrics history and live streams. It may be nil.
	Requests *monitor.Requests
	// AuditBucket is BUCKET or BUCKET/PREFIX. If it is set, Audit is also stored there.
	AuditBucket string
	// LogInterval is how often access logs and the audit log are delivered to their buckets. The
	// default is five minutes.
	LogInterval time.Duration

	// Waiting returns what the startup is waiting for, for the responses to health checks. It may be
	// nil.
	Waiting func() []string
	// ComesBack returns a suffix for 507 messages that says when disk space will be reclaimed. It may
	// be nil.
	ComesBack func() string
}

// Backend connects a gateway to the coordinators and volumes. Metadata is required. Volumes is
// required too, unless Metadata returns nil.
type Backend struct {
	// Metadata waits until the coordinators serve. It returns nil on a node without the gateway
	// role, which then serves only health checks, metrics and the admin API.
	Metadata func(context.Context) (objects.Metadata, error)
	Volumes  objects.Volumes
	// Operations implements the admin API. It is served while Metadata waits, since an operator may
	// have to repair the cluster first.
	Operations ops.Caller
	// Attach, if not nil, is called as soon as the gateway's components exist, before they read any
	// object.
	Attach func(*Gateway)

	Ready        func(context.Context) error        // for readiness checks
	Status       func(context.Context) (any, error) // returns the "store" field of /admin/status
	Distance     func(*metapb.VolumeRow) int        // see objects.Options
	Slow         func(volume uint32) bool           // see objects.Options
	Away, Full   func(volume uint32) bool           // see objects.Options
	OutOfSpace   func(volume uint32) bool           // see objects.Options
	Claimed      func(volume uint32) bool           // see objects.Options
	Unsynced     bool                               // see objects.Options
	Spool        payload.SpoolDir                   // see objects.Options
	OnBadReplica func(volume uint32, blob object.BlobID, err error)
}

// Connected returns an Options.Connect for a store that is already open.
func Connected(meta objects.Metadata, volumes objects.Volumes) func(context.Context) (Backend, error) {
	metadata := func(context.Context) (objects.Metadata, error) { return meta, nil }
	return func(context.Context) (Backend, error) { return Backend{Metadata: metadata, Volumes: volumes}, nil }
}

// OptionError reports an option whose value cannot be used with this store. Retrying Open does not
// help.
type OptionError struct{ error }
