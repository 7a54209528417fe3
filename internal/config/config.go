// Package config loads the configuration of `minikv serve`: one table of settings (settings.go)
// defines the flags, environment variables, file keys, defaults, validation and documentation.
//
//	C1 Sources in rising order: defaults, file, environment, flags. A later source wins key by key.
//	C2 An unknown key, in the file or as MINIKV_*, and a bad value are refused; the error names the key, the value, where
//	   it came from and what is allowed. Values of secret settings are never shown.
//	C3 A Config that Load returned is valid as a whole: Validate ran, after all defaults were applied.
package config

import (
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"minikv/internal/notifyconfig"
)

// The known credentials of --dev. They are refused off loopback.
const (
	DevAccessKey = "minikv"
	DevSecretKey = "minikvdev"
)

// Config is everything `minikv serve` can be told. Sizes are in bytes.
type Config struct {
	File string // the configuration file that was read; empty: none
	Data string // the data directory, or the first of several

	Disks Disks

	S3     string // listen address, host:port
	REST   string // listen address, host:port
	Region string
	// AnyRegion says that none was set: requests may be signed for any.
	AnyRegion bool
	Domains   []string // virtual-host suffixes, lower case
	// TrustedProxies say whom they speak for.
	TrustedProxies []netip.Prefix
	// WebsiteDomains are those below which buckets are websites, lower case.
	WebsiteDomains []string
	TLSCert        string
	TLSKey         string
	S3URL          string // the public URL of the S3 API, without a final slash; empty: unknown
	Console        Console

	RootUser        string // empty, with RootPassword: stored or made at first start
	RootPassword    string
	RootUserOld     string // empty, with RootPasswordOld: none
	RootPasswordOld string
	Users           []User
	Dev             bool
	CORS            []string       // origins; empty: off
	ReachAllow      []netip.Prefix // that may be called though they are not public
	DefaultBuckets  []string
	SpecialBuckets  []Bucket // those of them that are to have more than a name
	Setup           string   // a path, or the YAML itself; empty: none
	RESTBucket      string
	// RESTBucketOnDemand: the first request for RESTBucket creates it, not the start.
	RESTBucketOnDemand bool
	Former             Former
	Warnings           []string // about what was read; for the log

	Fsync         string // always, interval, never
	FsyncInterval time.Duration

	Node             string // empty: a process alone
	Cluster          []Peer
	Join             []string
	Roles            []string
	RolesAuto        bool   // Roles follow from Cluster
	RPC, Raft        string // listen addresses; empty: from Cluster
	RPCAdvertise     string // that other nodes are told; empty: from Cluster or RPC
	RaftAdvertise    string // empty: from RPCAdvertise and Raft
	Zone             string
	ClusterSecret    string
	ClusterSecretOld string // valid too; empty: none
	ClusterPlaintext bool
	ClusterTLS       string // folder, or ClusterTLSAuto
	Replication      int
	VolumeWeight     *uint64       // nil: by capacity
	ClusterVolumes   int           // 0: as many as the founding nodes
	DownAfter        time.Duration // silence of a volume
	OutAfter         time.Duration
	CompareInterval  time.Duration
	LifecycleDay     time.Duration
	RepairRate       int64 // bytes per second; 0: no bound
	RebalanceAuto    bool  // shards are spread without being asked

	RebalanceLoad       bool // overloaded volumes give up shards
	RebalanceDelay      time.Duration
	RebalanceSlowWindow time.Duration
	RebalanceLoadWindow time.Duration

	LogLevel          string
	LogFormat         string // console, json
	AuditFile         string // empty: none
	AuditBucket       string // BUCKET or BUCKET/PREFIX; empty: none
	AuditWebhook      string // URL; empty: none
	AuditWebhookToken string // empty: none

	Rates []Rate

	NotifyTargets []notifyconfig.Target // of notify.targets and of MinIO's variables

	Encrypt               bool // what nobody says anything of
	CustomerKeysPlaintext bool
	VaultAddress          string // empty: none
	VaultTokenFile        string
	VaultMount            string

	ConnectionsPerAddress int            // 0: no bound
	ConnectionsExempt     []netip.Prefix // from that

	IdleTimeout     time.Duration // no byte for this long ends a request
	ShutdownDelay   time.Duration // between SIGTERM and closing the ports
	ShutdownTimeout time.Duration // bound on draining
	Pprof           bool
	PublicMetrics   bool // metrics without authentication off loopback
	PlaintextBasic  bool // accept Basic over plaintext off loopback

	MemoryLimit     int64 // soft limit of the Go heap; 0: from the cgroup
	BodyBudget      int64
	BlobSize        int64
	InlineMax       int
	InlineAuto      bool   // inline.max is auto; InlineMax is then 0
	Compression     string // off, on or encrypted
	StagingMode     string // auto, on or off
	StagingMax      int
	StagingBacklog  int64
	SoftDelete      time.Duration // of a new store; 0: off
	SoftDeleteLimit int64         // 0: auto
	ChangesKeep     time.Duration
	ChangesUnsent   time.Duration
	ChangesLimit    int64 // 0: auto
	Shards          int
	EpochInterval   time.Duration
	HorizonLag      int // epochs
	QueueDelay      time.Duration
	CollectInterval time.Duration
	// AccessLogsInterval is how often access logs are brought into their buckets.
	AccessLogsInterval time.Duration
	VolumeReserve      int64 // free space below which writes are refused; 0: max(1 GiB, 3 %)
	Ballast            int64

	texts   map[string]string // of all settings, by key
	sources map[string]string // names of their sources
}

// Changed lists the settings that old has otherwise, in the order of their table.
func (c *Config) Changed(old *Config) []string {
	var keys []string
	for _, s := range settings {
		if c.texts[s.key] != old.texts[s.key] || s.key == notifyKey && !reflect.DeepEqual(c.NotifyTargets, old.NotifyTargets) {
			keys = append(keys, s.key)
		}
	}
	if !slices.Equal(c.Users, old.Users) {
		keys = append(keys, usersKey)
	}
	return keys
}

// Former is what earlier versions made of unquoted texts of the file that look like numbers (0123
// was 83), by the text as it is written. What a store has by these names stays.
type Former struct {
	Owners  map[string]string // canonical ids
	Buckets map[string]string // of rest-bucket and default-buckets
}

// User is an account from the configuration file.
type User struct {
	AccessKey   string `yaml:"access_key"`
	SecretKey   string `yaml:"secret_key"`
	CanonicalID string `yaml:"canonical_id"` // any string; by default 64 hexadecimal digits made of the access key
	AccountID   string `yaml:"account_id"`   // 12 digits; by default made of the access key
	DisplayName string `yaml:"display_name"` // by default the access key
	Email       string `yaml:"email"`

	OldAccessKey string `yaml:"old_access_key"` // with its secret: a second key, while clients change to the first
	OldSecretKey string `yaml:"old_secret_key"`
}

// RequiredRegion is the region that requests must be signed for; "" for any.
func (c *Config) RequiredRegion() string {
	if c.AnyRegion {
		return ""
	}
	return c.Region
}

// TLS says that both listeners speak TLS.
func (c *Config) TLS() bool { return c.TLSCert != "" }

// Loopback says that neither listener can be reached from another machine.
func (c *Config) Loopback() bool { return LoopbackAddress(c.S3) && LoopbackAddress(c.REST) }

// LoopbackAddress says that a listen address is bound to loopback only: an address of 127.0.0.0/8,
// ::1 or the name localhost. An empty host means every interface.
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
