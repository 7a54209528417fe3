// Package config loads the configuration of `minikv serve` into a [Config]. One table of settings
// defines the flags, environment variables, file keys, defaults, validation and documentation.
// Begin with that table in settings.go, which other files extend, and with [Load].
//
// Invariants:
//
//	C1 The sources, from lowest to highest precedence, are the defaults, the file, the environment
//	   and the flags. Precedence applies to each key separately.
//	C2 An invalid value is refused, and so is an unknown key in the file or among the MINIKV_*
//	   variables. The error names the key, the value, its source and the allowed values. The values
//	   of secret settings are never shown.
//	C3 A Config that Load returns without an error is valid as a whole, because Validate runs after
//	   all defaults are applied.
package config

import (
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"minikv/internal/client/ldap"
	"minikv/internal/cluster/election"

	"minikv/internal/config/notifyconfig"
)

// The well-known credentials of --dev. They are refused unless the server listens only on loopback
// addresses.
const (
	DevAccessKey = "minikv"
	DevSecretKey = "minikvdev"
)

// Config holds all settings of `minikv serve`. Sizes are in bytes. The table in settings.go has the
// description of each setting.
type Config struct {
	File string // the configuration file that was read; empty if there is none
	Data string // the data directory, or the first of several

	Disks Disks

	S3     string // listen address, host:port
	REST   string // listen address, host:port
	Region string
	// AnyRegion is true if no region was configured. Requests may then be signed for any region.
	AnyRegion bool
	Domains   []string // virtual-host suffixes, lower case
	// TrustedProxies are the reverse proxies whose X-Forwarded-* headers are trusted.
	TrustedProxies []netip.Prefix
	// WebsiteDomains are the domains, in lower case, under which buckets are served as websites.
	WebsiteDomains []string
	TLSCert        string
	TLSKey         string
	S3URL          string // public URL of the S3 API, without a final slash; empty if unknown
	ACME           ACME
	Console        Console
	LDAP           ldap.Config
	Backup         Backup

	// RootUser and RootPassword are empty if they are not configured. The server then uses the
	// credentials that it generated and stored at its first start.
	RootUser     string
	RootPassword string
	// RootUserOld and RootPasswordOld are the previous root credentials, which are still accepted
	// during a rotation. Both may be empty.
	RootUserOld     string
	RootPasswordOld string
	Users           []User
	Dev             bool
	CORS            []string       // allowed origins for buckets without CORS rules; may be empty
	ReachAllow      []netip.Prefix // non-public networks that the server may connect to
	DefaultBuckets  []string
	SpecialBuckets  []Bucket // the default buckets that have options, such as versioning
	Setup           string   // path of the setup file, or its YAML text; may be empty
	RESTBucket      string
	// RESTBucketOnDemand defers the creation of RESTBucket from startup to its first request.
	RESTBucketOnDemand bool
	Former             Former
	Warnings           []string // problems found while loading, to be logged

	Fsync         string // always, interval, never
	FsyncInterval time.Duration
	TakeoverMove  bool // whether MinIO's files are removed once they are copied

	Node      string // name of the node; empty for a single process
	Cluster   []Peer
	Join      []string
	Roles     []string
	RolesAuto bool   // whether Roles was derived from Cluster (roles: auto)
	RPC, Raft string // listen addresses; if empty, they are derived from Cluster
	// RPCAdvertise is the RPC address that other nodes connect to. If it is empty, the address comes
	// from Cluster or RPC.
	RPCAdvertise     string
	RaftAdvertise    string // if empty, it is derived from RPCAdvertise and Raft
	Zone             string
	ClusterSecret    string
	ClusterSecretOld string // previous secret, still accepted during a rotation; may be empty
	ClusterPlaintext bool
	ClusterTLS       string // certificate directory, or ClusterTLSAuto
	Replication      int
	VolumeWeight     *uint64 // nil means the capacity of the disk
	// ClusterVolumes is the number of volumes that a new cluster waits for. Zero means the larger of
	// Replication and the number of nodes in Cluster.
	ClusterVolumes  int
	ElectionTimeout election.Timeout
	DownAfter       time.Duration // time without a heartbeat until a volume counts as down
	OutAfter        time.Duration
	CompareInterval time.Duration
	LifecycleDay    time.Duration
	RepairRate      int64 // in bytes per second; 0 means auto, and -1 no limit
	RebalanceAuto   bool  // whether the leader rebalances shards automatically

	RebalanceLoad       bool // whether shards move off overloaded volumes
	RebalanceDelay      time.Duration
	RebalanceSlowWindow time.Duration
	RebalanceLoadWindow time.Duration

	LogLevel          string
	LogFormat         string // console, json
	AuditFile         string // path of the audit log; empty disables the file
	AuditBucket       string // BUCKET or BUCKET/PREFIX for the audit log; may be empty
	AuditWebhook      string // URL that receives the audit log; may be empty
	AuditWebhookToken string // token for AuditWebhook; may be empty

	Rates []Rate

	NotifyTargets []notifyconfig.Target // from notify.targets and the MINIO_NOTIFY_* variables

	// Encrypt applies SSE-S3 to objects for which neither the request nor the bucket sets encryption.
	Encrypt               bool
	CustomerKeysPlaintext bool
	VaultAddress          string // empty if Vault is not used
	VaultTokenFile        string
	VaultCA               string
	VaultMount            string

	ConnectionsPerAddress int            // 0 means no limit
	ConnectionsExempt     []netip.Prefix // networks that ConnectionsPerAddress does not limit

	IdleTimeout     time.Duration // aborts a request that transfers no data for this long
	ShutdownDelay   time.Duration // time between SIGTERM and closing the ports
	ShutdownTimeout time.Duration // maximum wait for running requests at shutdown
	Pprof           bool
	Iceberg         bool // serve an Iceberg REST catalog
	PublicMetrics   bool // serve metrics to other machines without authentication
	MetricsToken    string
	PlaintextBasic  bool // accept HTTP Basic without TLS from other machines

	MemoryLimit     int64 // soft limit of the Go heap; 0 derives it from the cgroup's limit
	BodyBudget      int64
	BodySpool       int64
	BlobSize        int64
	InlineMax       int
	InlineAuto      bool   // inline.max is auto; InlineMax is then 0
	Compression     string // off, on or encrypted
	StagingMode     string // auto, on or off
	StagingMax      int
	StagingBacklog  int64
	SoftDelete      time.Duration // soft delete period of a new store; 0 means off
	SoftDeleteLimit int64         // 0 means a tenth of what the volumes can hold
	FormatRaise     time.Duration // 0 leaves the raise of the format level to the operator
	ChangesKeep     time.Duration
	ChangesUnsent   time.Duration
	ChangesLimit    int64 // 0 means a tenth of the coordinator's disk
	Shards          int
	ScrubInterval   time.Duration
	EpochInterval   time.Duration
	HorizonLag      int // in epochs
	QueueDelay      time.Duration
	CollectInterval time.Duration
	// AccessLogsInterval is the time between deliveries of access logs to their target buckets.
	AccessLogsInterval time.Duration
	// VolumeReserve is the free space below which writes are refused. Zero selects the default.
	VolumeReserve int64
	Ballast       int64 // zero selects the default, and a negative value means none

	texts   map[string]string // the value of each setting as text, by key
	sources map[string]string // the name of each setting's source, by key
}

// Changed returns the keys of the settings whose values differ in old, in the order of the settings
// table.
func (c *Config) Changed(old *Config) []string {
	var keys []string
	for _, s := range settings {
		// Notification targets also come from MinIO's variables, which are not in the setting's text.
		targetsDiffer := s.key == notifyKey && !reflect.DeepEqual(c.NotifyTargets, old.NotifyTargets)
		if c.texts[s.key] != old.texts[s.key] || targetsDiffer {
			keys = append(keys, s.key)
		}
	}
	if !slices.Equal(c.Users, old.Users) {
		keys = append(keys, usersKey)
	}
	return keys
}

// Former maps names as they are written in the configuration file to the names that earlier
// releases read. Those releases parsed unquoted text that looks like a number as one, so 0123
// became 83. Buckets and owners that exist under such a former name keep it.
type Former struct {
	Owners  map[string]string // canonical IDs of users
	Buckets map[string]string // bucket names in rest-bucket and default-buckets
}

// User is an account from the configuration file.
type User struct {
	AccessKey string `yaml:"access_key"`
	SecretKey string `yaml:"secret_key"`
	// CanonicalID may be any string. It defaults to 64 hexadecimal digits that are derived from the
	// access key.
	CanonicalID string `yaml:"canonical_id"`
	AccountID   string `yaml:"account_id"`   // 12 digits; by default derived from the access key
	DisplayName string `yaml:"display_name"` // by default the access key
	Email       string `yaml:"email"`

	// OldAccessKey and OldSecretKey are previous credentials, which are still accepted while clients
	// change to the new ones.
	OldAccessKey string `yaml:"old_access_key"`
	OldSecretKey string `yaml:"old_secret_key"`
}

// RequiredRegion returns the region that requests must be signed for, or "" if any region is
// accepted.
func (c *Config) RequiredRegion() string {
	if c.AnyRegion {
		return ""
	}
	return c.Region
}

// TLS reports whether the S3 and REST listeners require TLS from all clients. With ACME, they do
// not require it from clients on this machine.
func (c *Config) TLS() bool { return c.TLSCert != "" }

// Loopback reports whether both the S3 and the REST listener are bound to loopback addresses.
func (c *Config) Loopback() bool { return LoopbackAddress(c.S3) && LoopbackAddress(c.REST) }

// LoopbackAddress reports whether a listen address is bound to loopback only: its host is in
// 127.0.0.0/8, ::1 or the name localhost. An empty host means every interface.
func LoopbackAddress(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	if strings.EqualFold(host, "localhost") {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsLoopback()
}
