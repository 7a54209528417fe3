package config

import (
	"fmt"
	"net/netip"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"minikv/internal/object"
	"minikv/internal/units"
)

// DefaultRESTBucket is the bucket of the REST API, unless the setting rest-bucket names another.
const DefaultRESTBucket = "minikv"

// setting is one row of the settings table.
type setting struct {
	// key is the key in the file and the name of the flag. Env derives the environment variable from
	// it.
	key string
	// typ is the type that the help shows: bool, int, size, duration, path, address, url, list or
	// string.
	typ     string
	def     string
	usage   string
	allowed string
	group   string
	// secret marks a setting whose value is never shown. It has no flag, because other users of the
	// machine can read command lines.
	secret bool
	set    setter
}

// setter parses the text of a setting and stores the result in a Config.
type setter struct {
	put    func(c *Config, s string) error
	isText bool // whether the value is text, and not a number, size or duration
}

// Env returns the name of the setting's environment variable: MINIKV_ and the key in upper case,
// with '_' for '-' and '.'.
func (s *setting) Env() string {
	return envPrefix + strings.NewReplacer("-", "_", ".", "_").Replace(strings.ToUpper(s.key))
}

// The groups of settings. Their names are headings in the help and in the settings reference.
const (
	groupCommon     = "Common"
	groupACME       = "Automatic HTTPS"
	groupAccess     = "Access Control"
	groupConsole    = "Web Console"
	groupLDAP       = "LDAP"
	groupBuckets    = "Bucket and Domain"
	groupStore      = "Storage"
	groupBackup     = "Backup"
	groupEncryption = "Encryption"
	groupOps        = "Logging"
	groupLimits     = "Limit and Timeout"
	groupCluster    = "Cluster"
	groupAdvanced   = "Advanced"
)

// settings is the table of all settings. The init functions of other files add to it.
var settings = []*setting{
	{key: "data", typ: "path", def: "./data", group: groupCommon, allowed: "a path",
		usage: "data directory; for several disks, repeat the flag or give a list in the file",
		set:   fieldSetter(func(c *Config) *string { return &c.Data }, notEmpty)},
	{key: "s3", typ: "address", def: "127.0.0.1:9000", group: groupCommon, allowed: allowedAddr,
		usage: "listen address of the S3 API",
		set:   fieldSetter(func(c *Config) *string { return &c.S3 }, parseAddr)},
	{key: "rest", typ: "address", def: "127.0.0.1:5000", group: groupCommon, allowed: allowedAddr,
		usage: "listen address of the REST API, health checks and metrics",
		set:   fieldSetter(func(c *Config) *string { return &c.REST }, parseAddr)},
	{key: "tls-cert", typ: "path", def: "", group: groupCommon, allowed: "a path",
		usage: "TLS certificate chain (PEM) for the S3 and REST ports; requires tls-key",
		set:   fieldSetter(func(c *Config) *string { return &c.TLSCert }, anyText)},
	{key: "tls-key", typ: "path", def: "", group: groupCommon, allowed: "a path",
		usage: "TLS private key (PEM) for the S3 and REST ports; requires tls-cert",
		set:   fieldSetter(func(c *Config) *string { return &c.TLSKey }, anyText)},
	{key: "default-buckets", typ: "list", def: "", group: groupCommon, allowed: allowedBuckets,
		usage: "buckets to create at startup, owned by root",
		set:   setter{setDefaultBuckets, true}},
	{key: "setup", typ: "path", def: "", group: groupCommon, allowed: "a path, or the YAML itself",
		usage: "file that declares buckets, users, groups and policies; a start applies what has changed",
		set:   fieldSetter(func(c *Config) *string { return &c.Setup }, anyText)},
	{key: "dev", typ: "bool", def: "false", group: groupCommon, allowed: allowedBool,
		usage: "development mode: use the fixed credentials " + DevAccessKey + " / " + DevSecretKey + " and open the REST API to anonymous clients; loopback addresses only",
		set:   fieldSetter(func(c *Config) *bool { return &c.Dev }, parseBool)},

	{key: "root-user", typ: "string", def: "", group: groupAccess, secret: true, allowed: allowedRootUser,
		usage: "root access key; if unset, credentials are generated at the first start and stored in the data directory",
		set:   fieldSetter(func(c *Config) *string { return &c.RootUser }, parseRootUser)},
	{key: "root-password", typ: "string", def: "", group: groupAccess, secret: true, allowed: allowedSecretKey,
		usage: "root secret key; requires root-user",
		set:   fieldSetter(func(c *Config) *string { return &c.RootPassword }, parseSecretKey)},
	{key: "root-user-old", typ: "string", def: "", group: groupAccess, secret: true, allowed: allowedRootUser,
		usage: "previous root access key, still accepted during a credential rotation; requires root-password-old",
		set:   fieldSetter(func(c *Config) *string { return &c.RootUserOld }, parseRootUser)},
	{key: "root-password-old", typ: "string", def: "", group: groupAccess, secret: true, allowed: allowedSecretKey,
		usage: "secret key of root-user-old",
		set:   fieldSetter(func(c *Config) *string { return &c.RootPasswordOld }, parseSecretKey)},
	{key: "plaintext-basic", typ: "bool", def: "false", group: groupAccess, allowed: allowedBool,
		usage: "accept HTTP Basic authentication without TLS from other machines, for use behind a proxy that terminates TLS",
		set:   fieldSetter(func(c *Config) *bool { return &c.PlaintextBasic }, parseBool)},
	{key: "public-metrics", typ: "bool", def: "false", group: groupAccess, allowed: allowedBool,
		usage: "serve /metrics to other machines without authentication",
		set:   fieldSetter(func(c *Config) *bool { return &c.PublicMetrics }, parseBool)},
	{key: "metrics-token", typ: "string", def: "", group: groupAccess, secret: true, allowed: "printable characters",
		usage: "bearer token with which other machines may read /metrics, and nothing else",
		set:   fieldSetter(func(c *Config) *string { return &c.MetricsToken }, parseToken)},
	{key: "cors", typ: "list", def: "off", group: groupAccess, allowed: "off, * (any origin), or origins such as https://app.example.com, separated by commas; each may contain one * wildcard",
		usage: "CORS origins allowed for buckets that have no CORS rules",
		set:   fieldSetter(func(c *Config) *[]string { return &c.CORS }, parseOrigins)},
	{key: "trusted-proxies", typ: "list", def: "", group: groupAccess, allowed: "addresses and networks (10.0.0.0/8), separated by commas",
		usage: "reverse proxies whose X-Forwarded-For, X-Forwarded-Host and X-Forwarded-Proto headers are trusted",
		set:   fieldSetter(func(c *Config) *[]netip.Prefix { return &c.TrustedProxies }, parsePrefixes)},
	{key: "reach.allow", typ: "list", def: "", group: groupAccess, allowed: "addresses and networks (10.0.0.0/8), separated by commas",
		usage: "private addresses that the server may connect to for OIDC issuers, webhooks, notification targets, remotes, standby sites and bucket origins (SSRF allowlist)",
		set:   fieldSetter(func(c *Config) *[]netip.Prefix { return &c.ReachAllow }, parsePrefixes)},

	{key: "console.address", typ: "address", def: "", group: groupConsole, allowed: "host:port, or off",
		usage: "listen address of a port that serves only the web console, in addition to /console/ on the REST port; off turns the console off",
		set:   fieldSetter(func(c *Config) *string { return &c.Console.Address }, parseConsoleAddress)},
	{key: "console.url", typ: "url", def: "", group: groupConsole, allowed: allowedBaseURL,
		usage: "public URL of the web console, if a reverse proxy changes the Host header or does not remove its own path",
		set:   fieldSetter(func(c *Config) *string { return &c.Console.URL }, ParseBaseURL)},
	{key: "s3-url", typ: "url", def: "", group: groupConsole, allowed: allowedBaseURL,
		usage: "public URL of the S3 API, for the console's share links and commands; by default the console's host with the S3 port",
		set:   fieldSetter(func(c *Config) *string { return &c.S3URL }, ParseBaseURL)},
	{key: "console.plaintext", typ: "bool", def: "false", group: groupConsole, allowed: allowedBool,
		usage: "allow sign-in with an access key without TLS from other machines",
		set:   fieldSetter(func(c *Config) *bool { return &c.Console.Plaintext }, parseBool)},
	{key: "console.redirect", typ: "bool", def: "true", group: groupConsole, allowed: allowedBool,
		usage: "send a browser that opens the root of the S3 port to the console, if that has a port of its own",
		set:   fieldSetter(func(c *Config) *bool { return &c.Console.Redirect }, parseBool)},
	{key: "console.session-duration", typ: "duration", def: "12h", group: groupConsole, allowed: "a duration from 1s to 720h",
		usage: "time after which users must sign in again; a role's maximum session duration also applies",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.Console.SessionDuration }, durationIn(time.Second, ConsoleSessionMax))},
	{key: "console.oidc.issuer", typ: "url", def: "", group: groupConsole, allowed: "an https URL, or an http URL of localhost",
		usage: "issuer URL of the OpenID Connect provider for single sign-on; requires console.oidc.client-id",
		set:   fieldSetter(func(c *Config) *string { return &c.Console.Issuer }, parseIssuer)},
	{key: "console.oidc.client-id", typ: "string", def: "", group: groupConsole, allowed: "printable characters",
		usage: "client ID of the console at the OpenID Connect provider",
		set:   fieldSetter(func(c *Config) *string { return &c.Console.ClientID }, parseToken)},
	{key: "console.oidc.client-secret", typ: "string", def: "", group: groupConsole, secret: true, allowed: "printable characters",
		usage: "client secret of the console at the OpenID Connect provider; unset for a public client",
		set:   fieldSetter(func(c *Config) *string { return &c.Console.ClientSecret }, parseToken)},
	{key: "console.oidc.label", typ: "string", def: "single sign-on", group: groupConsole, allowed: "1 to 64 printable characters",
		usage: "name of the OpenID Connect provider on the sign-in page",
		set:   fieldSetter(func(c *Config) *string { return &c.Console.Label }, printable(64))},
	{key: "console.oidc.scopes", typ: "list", def: "profile,email", group: groupConsole, allowed: "scope names, separated by commas",
		usage: "scopes to request in addition to openid; some providers need groups",
		set:   fieldSetter(func(c *Config) *[]string { return &c.Console.Scopes }, parseWords)},
	{key: "console.oidc.roles", typ: "list", def: "", group: groupConsole, allowed: "role names or ARNs, separated by commas",
		usage: "roles to try in order; a user gets the first one whose trust policy allows it; by default all roles of root's account, sorted by name",
		set:   fieldSetter(func(c *Config) *[]string { return &c.Console.Roles }, parseWords)},

	{key: "region", typ: "string", def: "us-east-1", group: groupBuckets, allowed: "lower-case letters, digits and hyphens",
		usage: "region of the buckets; if set, requests must be signed for it or for us-east-1, otherwise any region is accepted",
		set:   fieldSetter(func(c *Config) *string { return &c.Region }, parseRegion)},
	{key: "domain", typ: "list", def: "", group: groupBuckets, allowed: "host names, separated by commas",
		usage: "domains for virtual-hosted-style requests (BUCKET.DOMAIN)",
		set:   fieldSetter(func(c *Config) *[]string { return &c.Domains }, parseDomains)},
	{key: "website-domain", typ: "list", def: "", group: groupBuckets, allowed: "host names, separated by commas",
		usage: "domains under which the S3 port serves buckets as static websites (BUCKET.DOMAIN)",
		set:   fieldSetter(func(c *Config) *[]string { return &c.WebsiteDomains }, parseDomains)},
	{key: "rest-bucket", typ: "string", def: DefaultRESTBucket, group: groupBuckets, allowed: allowedBucket,
		usage: "bucket of the REST requests that name none; created at startup and owned by root",
		set:   fieldSetter(func(c *Config) *string { return &c.RESTBucket }, parseBucket)},
	{key: "rest-bucket-on-demand", typ: "bool", def: "false", group: groupBuckets, allowed: allowedBool,
		usage: "create rest-bucket on its first request instead of at startup",
		set:   fieldSetter(func(c *Config) *bool { return &c.RESTBucketOnDemand }, parseBool)},
	{key: "iceberg", typ: "bool", def: "false", group: groupBuckets, allowed: allowedBool,
		usage: "serve an Apache Iceberg REST catalog at /_iceberg on the S3 port; every bucket is a warehouse",
		set:   fieldSetter(func(c *Config) *bool { return &c.Iceberg }, parseBool)},
	{key: notifyKey, typ: "list", def: "", group: groupBuckets, secret: true, allowed: "a list of targets in YAML or JSON, or the path of a file with one",
		usage: "webhooks, SQS queues and NATS, Kafka and AMQP brokers that can receive bucket notifications",
		set:   setter{func(*Config, string) error { return nil }, true}}, // Config.loadNotifyTargets parses the value

	{key: "fsync", typ: "string", def: "always", group: groupStore, allowed: "always, interval or never",
		usage: "when writes are synced to disk; always syncs before acknowledging, while interval and never can lose acknowledged writes on power loss",
		set:   fieldSetter(func(c *Config) *string { return &c.Fsync }, oneOf("always", "interval", "never"))},
	{key: "fsync-interval", typ: "duration", def: "100ms", group: groupStore, allowed: "a duration from 1ms to 1m",
		usage: "time between syncs when fsync is interval",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.FsyncInterval }, durationIn(time.Millisecond, time.Minute))},
	{key: "takeover.move", typ: "string", def: "off", group: groupStore, allowed: "off or " + moveConsent,
		usage: "on MinIO's data folder, delete MinIO's files as they are copied; the value states that MinIO is stopped, and that it can never start there again",
		set:   fieldSetter(func(c *Config) *bool { return &c.TakeoverMove }, parseMove)},
	{key: "volume.reserve", typ: "size", def: "auto", group: groupStore, allowed: "auto (grows with the disk and the data, from 8MiB to 16GiB) or a size from 1MiB",
		usage: "free disk space to keep; below it, writes fail with 507",
		set:   fieldSetter(func(c *Config) *int64 { return &c.VolumeReserve }, sizeIn(1<<20, 1<<50, true))},
	{key: "ballast.size", typ: "size", def: "auto", group: groupStore, allowed: "auto (grows with the data, from 6MiB to 256MiB) or a size from 0 to 16GiB",
		usage: "disk space that the coordinator and the volume each preallocate, so that deletes work on a full disk",
		set:   fieldSetter(func(c *Config) *int64 { return &c.Ballast }, sizeAutoOrOff(16<<30))},

	{key: "encrypt", typ: "bool", def: "false", group: groupEncryption, allowed: allowedBool,
		usage: "encrypt objects at rest: apply SSE-S3 unless the request or the bucket sets encryption",
		set:   fieldSetter(func(c *Config) *bool { return &c.Encrypt }, parseBool)},
	{key: "customer-keys-plaintext", typ: "bool", def: "false", group: groupEncryption, allowed: allowedBool,
		usage: "accept customer-provided encryption keys (SSE-C) without TLS",
		set:   fieldSetter(func(c *Config) *bool { return &c.CustomerKeysPlaintext }, parseBool)},
	{key: "vault.address", typ: "url", def: "", group: groupEncryption, allowed: "an http or https URL",
		usage: "URL of a HashiCorp Vault whose transit engine provides SSE-KMS keys, in addition to those of minikv kms",
		set:   fieldSetter(func(c *Config) *string { return &c.VaultAddress }, parseURL)},
	{key: "vault.token-file", typ: "path", def: "", group: groupEncryption, allowed: "a path",
		usage: "file that contains the Vault token; read again on each use",
		set:   fieldSetter(func(c *Config) *string { return &c.VaultTokenFile }, anyText)},
	{key: "vault.ca", typ: "path", def: "", group: groupEncryption, allowed: "a path",
		usage: "PEM file, or directory of PEM files, with additional CAs for Vault's certificate",
		set:   fieldSetter(func(c *Config) *string { return &c.VaultCA }, anyText)},
	{key: "vault.mount", typ: "string", def: "transit", group: groupEncryption, allowed: "a path",
		usage: "mount path of Vault's transit engine",
		set:   fieldSetter(func(c *Config) *string { return &c.VaultMount }, notEmpty)},

	{key: "log-level", typ: "string", def: "info", group: groupOps, allowed: "debug, info, warn or error",
		usage: "minimum level of log messages",
		set:   fieldSetter(func(c *Config) *string { return &c.LogLevel }, parseLogLevel)},
	{key: "log-format", typ: "string", def: "console", group: groupOps, allowed: "console or json",
		usage: "format of the log on standard error",
		set:   fieldSetter(func(c *Config) *string { return &c.LogFormat }, oneOf("console", "json"))},
	{key: "audit.file", typ: "path", def: "", group: groupOps, allowed: "a path",
		usage: "audit log file, with one JSON line per request; reopened on SIGHUP",
		set:   fieldSetter(func(c *Config) *string { return &c.AuditFile }, anyText)},
	{key: "audit.bucket", typ: "string", def: "", group: groupOps, allowed: "BUCKET or BUCKET/PREFIX",
		usage: "bucket owned by root that receives the audit log every access-logs.interval",
		set:   fieldSetter(func(c *Config) *string { return &c.AuditBucket }, anyText)},
	{key: "audit.webhook", typ: "url", def: "", group: groupOps, secret: true, allowed: "an http or https URL",
		usage: "URL that receives the audit log by POST",
		set:   fieldSetter(func(c *Config) *string { return &c.AuditWebhook }, parseURL)},
	{key: "audit.webhook-token", typ: "string", def: "", group: groupOps, secret: true, allowed: "printable characters",
		usage: "bearer token for audit.webhook; a value that contains a space is sent as the whole Authorization header",
		set:   fieldSetter(func(c *Config) *string { return &c.AuditWebhookToken }, parseToken)},
	{key: "access-logs.interval", typ: "duration", def: "5m", group: groupOps, allowed: "a duration from 10ms to 24h",
		usage: "time between deliveries of server access logs to their target buckets",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.AccessLogsInterval }, durationIn(10*time.Millisecond, 24*time.Hour))},
	{key: "pprof", typ: "bool", def: "false", group: groupOps, allowed: allowedBool,
		usage: "serve Go profiles at /debug/pprof on the REST port, to root only",
		set:   fieldSetter(func(c *Config) *bool { return &c.Pprof }, parseBool)},

	{key: "rates", typ: "list", def: "", group: groupLimits, allowed: allowedRates,
		usage: "rate limits in requests and bytes per second for callers and buckets, at each gateway; excess requests get 503 SlowDown",
		set:   fieldSetter(func(c *Config) *[]Rate { return &c.Rates }, parseRates)},
	{key: "connections.per-address", typ: "int", def: "1000", group: groupLimits, allowed: "a number from 0 to 100000",
		usage: "maximum connections per client address (per /64 for IPv6) on each port; 0 means no limit",
		set:   fieldSetter(func(c *Config) *int { return &c.ConnectionsPerAddress }, intIn(0, 100000))},
	{key: "connections.exempt", typ: "list", def: "127.0.0.0/8,::1", group: groupLimits, allowed: "addresses and networks (10.0.0.0/8), separated by commas",
		usage: "addresses exempt from connections.per-address, such as proxies and load balancers",
		set:   fieldSetter(func(c *Config) *[]netip.Prefix { return &c.ConnectionsExempt }, parsePrefixes)},
	{key: "idle-timeout", typ: "duration", def: "60s", group: groupLimits, allowed: "a duration from 1s to 1h",
		usage: "abort a request that transfers no data for this long",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.IdleTimeout }, durationIn(time.Second, time.Hour))},
	{key: "shutdown-delay", typ: "duration", def: "0s", group: groupLimits, allowed: "a duration from 0s to 1h",
		usage: "time after SIGTERM during which a gateway still accepts connections while /health/ready returns 503",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.ShutdownDelay }, durationIn(0, time.Hour))},
	{key: "shutdown-timeout", typ: "duration", def: "30s", group: groupLimits, allowed: "a duration from 0s to 1h",
		usage: "maximum time to wait for running requests after shutdown-delay",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.ShutdownTimeout }, durationIn(0, time.Hour))},
	{key: "memory.limit", typ: "size", def: "auto", group: groupLimits, allowed: "auto (90 % of the cgroup's limit, if it has one) or a size from 64MiB",
		usage: "memory limit that sizes the caches and buffers, and the soft limit of the Go runtime; GOMEMLIMIT overrides it",
		set:   fieldSetter(func(c *Config) *int64 { return &c.MemoryLimit }, sizeIn(64<<20, 1<<50, true))},
	{key: "body.budget", typ: "size", def: "auto", group: groupLimits, allowed: "auto (256MiB, or a quarter of the memory limit if that is less) or a size from 16MiB to 64GiB",
		usage: "total memory for buffering request bodies",
		set:   fieldSetter(func(c *Config) *int64 { return &c.BodyBudget }, sizeIn(16<<20, 64<<30, true))},
	{key: "body.spool", typ: "size", def: "auto", group: groupLimits, allowed: "auto (64 times body.budget) or a size from 0 to 4TiB",
		usage: "disk space in the data directories where the bodies of slow clients wait, encrypted; 0 keeps them in memory",
		set:   fieldSetter(func(c *Config) *int64 { return &c.BodySpool }, sizeAutoOrOff(4<<40))},

	{key: "blob.size", typ: "size", def: "4MiB", group: groupAdvanced, allowed: "a size from 64KiB to 8MiB",
		usage: "maximum size of the blobs that objects are split into; fixed when the store is created",
		set:   fieldSetter(func(c *Config) *int64 { return &c.BlobSize }, sizeIn(64<<10, 8<<20, false))},
	{key: "inline.max", typ: "size", def: "auto", group: groupAdvanced, allowed: "auto (512B while staging is on, otherwise 0) or a size from 0 to 16KiB",
		usage: "maximum size of objects that are stored inline in the metadata instead of on volumes; 0 disables inlining",
		set:   setter{setInlineMax, false}},
	{key: "compression", typ: "string", def: "off", group: groupAdvanced, allowed: "off, on or encrypted (on, also for encrypted objects)",
		usage: "compress new objects with zstd, unless minikv storage set has a rule for them",
		set:   fieldSetter(func(c *Config) *string { return &c.Compression }, oneOf("off", "on", "encrypted"))},
	{key: "staging.mode", typ: "string", def: "auto", group: groupAdvanced, allowed: "auto (on unless inline.max is 0), on or off",
		usage: "acknowledge small objects from the Raft log and move them to volumes in the background",
		set:   fieldSetter(func(c *Config) *string { return &c.StagingMode }, oneOf("auto", "on", "off"))},
	{key: "staging.max", typ: "size", def: "4KiB", group: groupAdvanced, allowed: "a size from 0 to 16KiB",
		usage: "maximum size of objects that are staged in the metadata before they are moved to volumes",
		set:   fieldSetter(func(c *Config) *int { return &c.StagingMax }, smallSizeIn(0, object.InlineMax))},
	{key: "staging.backlog", typ: "size", def: "256MiB", group: groupAdvanced, allowed: "a size from 16KiB to 64GiB",
		usage: "total size of staged objects above which small objects are written directly to volumes",
		set:   fieldSetter(func(c *Config) *int64 { return &c.StagingBacklog }, sizeIn(16<<10, 64<<30, false))},
	{key: "soft-delete.period", typ: "duration", def: "24h", group: groupAdvanced, allowed: "off or a duration from 1s to 365d",
		usage: "time that buckets without a period of their own keep deleted and overwritten objects",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.SoftDelete }, ParseSoftDelete)},
	{key: "format.raise", typ: "duration", def: "7d", group: groupAdvanced, allowed: "manual or a duration from 1s to 365d",
		usage: "time that all nodes must have run a new version before the format level rises, which ends the way back",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.FormatRaise }, parseFormatRaise)},
	{key: "soft-delete.limit", typ: "size", def: "auto", group: groupAdvanced, allowed: "auto (a tenth of what the volumes can hold) or a size from 1KiB",
		usage: "size of the kept data above which new writes push out the oldest, first that of their own bucket",
		set:   fieldSetter(func(c *Config) *int64 { return &c.SoftDeleteLimit }, sizeIn(1<<10, 1<<60, true))},
	{key: "changes.keep", typ: "duration", def: "1h", group: groupAdvanced, allowed: "a duration from 1s to 365d",
		usage: "time that a bucket's change feed keeps a change, so that watchers can resume",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.ChangesKeep }, durationIn(time.Second, object.KeepMax))},
	{key: "changes.unsent", typ: "duration", def: "7d", group: groupAdvanced, allowed: "a duration from 1s to 365d",
		usage: "time after which a change that a notification or replication target has not received is dropped and counted as lost",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.ChangesUnsent }, durationIn(time.Second, object.KeepMax))},
	{key: "changes.limit", typ: "size", def: "auto", group: groupAdvanced, allowed: "auto (a tenth of the coordinator's disk) or a size from 1KiB",
		usage: "size of all change feeds above which their oldest changes are dropped, the delivered ones first",
		set:   fieldSetter(func(c *Config) *int64 { return &c.ChangesLimit }, sizeIn(1<<10, 1<<60, true))},
	{key: "shards", typ: "int", def: "256", group: groupAdvanced, allowed: "a number from 1 to 65536",
		usage: "number of shards that blobs are distributed over; fixed when the store is created",
		set:   fieldSetter(func(c *Config) *int { return &c.Shards }, intIn(1, 65536))},
	{key: "scrub.interval", typ: "duration", def: "30d", group: groupAdvanced, allowed: "a duration from 1s to 365d",
		usage: "time between the starts of two scrubs, which read all data and metadata to find bit rot",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.ScrubInterval }, durationIn(time.Second, 365*24*time.Hour))},
	{key: "epoch.interval", typ: "duration", def: "1h", group: groupAdvanced, allowed: "a duration from 10ms to 24h",
		usage: "length of an epoch, the unit of time for garbage collection",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.EpochInterval }, durationIn(10*time.Millisecond, 24*time.Hour))},
	{key: "epoch.lag", typ: "int", def: "48", group: groupAdvanced, allowed: "a number from 2 to 10000",
		usage: "number of epochs after which an uncommitted write is abandoned",
		set:   fieldSetter(func(c *Config) *int { return &c.HorizonLag }, intIn(2, 10000))},
	{key: "collect.interval", typ: "duration", def: "30s", group: groupAdvanced, allowed: "a duration from 10ms to 24h",
		usage: "time between garbage collections of deleted and orphaned data",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.CollectInterval }, durationIn(10*time.Millisecond, 24*time.Hour))},
	{key: "lifecycle.day", typ: "duration", def: "24h", group: groupAdvanced, allowed: "a duration from 100ms to 24h",
		usage: "length of a day in lifecycle rules; shorter values are for tests",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.LifecycleDay }, durationIn(100*time.Millisecond, 24*time.Hour))},
	{key: "queue.delay", typ: "duration", def: "15m", group: groupAdvanced, allowed: "a duration from 0s to 720h",
		usage: "time that deleted data is kept before garbage collection",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.QueueDelay }, durationIn(0, 720*time.Hour))},
}

// Descriptions of allowed values that several settings share.
const (
	allowedAddr      = "host:port; an empty host means all interfaces, and port 0 picks a free port"
	allowedBool      = "true or false"
	allowedBucket    = "a bucket name: 3 to 63 lower-case letters, digits, hyphens and periods"
	allowedAccessKey = "3 to 128 letters, digits and . _ @ + -"
	allowedRootUser  = "3 to 128 letters, digits and . _ @ + - ! # $ % & * = ? ^ ~ / : ; ( ) [ ] { }"
	allowedSecretKey = "8 to 1024 bytes of text without control characters"
)

// fieldSetter returns a setter that parses a value with parse and stores it in the given field.
func fieldSetter[T any](field func(*Config) *T, parse func(string) (T, error)) setter {
	put := func(c *Config, s string) error {
		v, err := parse(s)
		if err == nil {
			*field(c) = v
		}
		return err
	}
	switch any(*new(T)).(type) {
	case string, []string:
		return setter{put, true}
	}
	return setter{put, false}
}

func anyText(s string) (string, error) { return s, nil }

func notEmpty(s string) (string, error) {
	if s == "" {
		return "", errValue
	}
	return s, nil
}

func parseRegion(s string) (string, error) {
	if s == "" || len(s) > 63 || strings.Trim(s, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" {
		return "", errValue
	}
	return s, nil
}

func parseDomains(s string) ([]string, error) {
	var out []string
	for _, d := range parseList(s) {
		d = strings.ToLower(strings.Trim(d, "."))
		if d == "" || strings.Trim(d, "abcdefghijklmnopqrstuvwxyz0123456789.-") != "" {
			return nil, errValue
		}
		out = append(out, d)
	}
	return out, nil
}

// parseOrigins normalizes CORS origins to the form that browsers send: in lower case and without
// the default port. It refuses a final slash, with which the origin would never match.
func parseOrigins(s string) ([]string, error) {
	s = strings.ToLower(s)
	if units.IsOff(s) {
		return nil, nil
	}
	origins := parseList(s)
	for i, o := range origins {
		scheme, host, _ := strings.Cut(o, "://")
		if port := map[string]string{"http": ":80", "https": ":443"}[scheme]; port != "" {
			origins[i] = strings.TrimSuffix(o, port)
		}
		wellFormed := scheme != "" && host != "" && !strings.ContainsAny(host, "/ ") && strings.Count(o, "*") <= 1
		if o != "*" && !wellFormed {
			return nil, errValue
		}
	}
	return origins, nil
}

func parseBucket(s string) (string, error) {
	b, err := object.ParseBucket(s)
	return string(b), err
}

// parseAccessKey refuses characters that would be ambiguous in a credential scope ('/', ','), an
// HTTP Basic header (':') or a shell command.
func parseAccessKey(s string) (string, error) { return accessKeyWith("._@+-", s) }

// parseRootUser is like parseAccessKey, but also accepts the punctuation that people use in
// MINIO_ROOT_USER, as far as a signed request can carry it.
func parseRootUser(s string) (string, error) { return accessKeyWith("._@+-!#$%&*=?^~/:;()[]{}", s) }

func accessKeyWith(punctuation, s string) (string, error) {
	const plain = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
	if s == "" {
		return "", nil
	}
	for _, r := range s {
		if !strings.ContainsRune(plain+punctuation, r) {
			return "", reason(fmt.Sprintf("it contains %q", r))
		}
	}
	return s, checkLength(s, 3, 128)
}

// CheckRootKeys checks root credentials that come from the flags access-key and secret-key. The
// error begins with the name of the flag.
func CheckRootKeys(accessKey, secretKey string) error {
	if _, err := parseRootUser(accessKey); err != nil {
		return fmt.Errorf("access-key: %w; allowed: %s", err, allowedRootUser)
	}
	if _, err := parseSecretKey(secretKey); err != nil {
		return fmt.Errorf("secret-key: %w; allowed: %s", err, allowedSecretKey)
	}
	return nil
}

// secretKeyMax is the maximum length of a secret key, in bytes.
const secretKeyMax = 1024

// parseSecretKey accepts spaces and non-ASCII characters, because a secret key is only the input of
// an HMAC.
func parseSecretKey(s string) (string, error) {
	switch {
	case s == "":
		return "", nil
	case !utf8.ValidString(s):
		return "", reason("it is not UTF-8")
	case strings.ContainsFunc(s, unicode.IsControl):
		return "", reason("it contains a line break, a tab or another control character")
	case strings.TrimSpace(s) == "":
		return "", reason("it consists of spaces")
	}
	return s, checkLength(s, 8, secretKeyMax)
}

func checkLength(s string, lo, hi int) error {
	switch {
	case len(s) < lo:
		return reason("it is too short")
	case len(s) > hi:
		return reason("it is too long")
	}
	return nil
}
