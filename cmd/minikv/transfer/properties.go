package transfer

import (
	"context"
	"strings"

	"minikv/internal/minio/miniofolder"
	"minikv/internal/object"
)

// property is an attribute of an object, a setting of a bucket, or a kind of identity. Each
// property is either copied and compared, or reported as a Loss.
type property struct {
	name  string // identifies the property in reports and in Options.Accept
	title string // describes the property in messages

	// At most one of object, setting and identity is set.
	object  *objectProperty
	setting *setting
	// identity is an Identity.Kind. The target compares and updates identities itself; see users.go.
	identity string

	// lacks is the set of server products that do not implement the property, regardless of how they
	// respond to requests for it.
	lacks product
}

// objectProperty defines how a property of an object is read, compared and updated. In the
// signatures of its functions, there is the source's object and here is the copy in the target.
type objectProperty struct {
	// code identifies the property in marks. Marks are stored with the copies, so a code must never be
	// changed or reused.
	code string
	// value returns the canonical text of the property, or "" if the object does not have it.
	value func(*Object) string
	// assign copies the property from one object to another. It is set together with write.
	assign func(to, from *Object)
	// read fetches the property if the response to HEAD or GET may leave it out.
	read func(s *S3, ctx context.Context, bucket string, o *Object) error
	// write updates the property of a stored object. If write is nil, a change requires copying the
	// object again.
	write func(s *S3, ctx context.Context, bucket string, here, there *Object) error
	// obstacle returns the reason why the target cannot accept the source's value, or "".
	obstacle func(r *run, ctx context.Context, p *pair, there *Object) string
	// stricter reports whether the source's value protects the object at least as well as the copy's.
	stricter func(there, here *Object) bool
	// check looks for a loss that comparing the values does not reveal. It returns the reason, or "".
	check func(there, here *Object) string
	// optional means that the copy may have a value where the source has none, such as a default.
	optional bool
	// keepIfRemoved means that the copy keeps an optional value when the source no longer has one.
	keepIfRemoved bool
	// lock means that only buckets with object lock have the property.
	lock bool
}

// setting defines how a part of a bucket's configuration is read, compared and written.
type setting struct {
	query, root string // the subresource, and the root element of its XML document
	// read and write, if not nil, replace the plain GET and PUT of the subresource.
	read  func(s *S3, ctx context.Context, bucket string) (string, error)
	write func(s *S3, ctx context.Context, bucket, document string) error
	// extract returns the part of the subresource's document that is this setting, or nil.
	extract func(*element) *element
	// canonical, if not nil, is used instead of canonicalXML to normalize documents for comparison.
	canonical func(document string) string
	// adapt translates the source's document for the target. It also describes anything that is lost
	// in the translation.
	adapt func(r *run, ctx context.Context, p *pair, document string) (adapted, lost string)
	// obstacle returns the reason why the document must not be written, or "".
	obstacle func(r *run, p *pair, document string) string
	// early returns the form of the document to write before the objects are copied. Settings without
	// this function are written after the objects, because they could refuse, lock or expire the
	// copies.
	early func(r *run, document string) string
	// reset is the document that turns the setting off. If it is empty, a DELETE request turns the
	// setting off.
	reset string
	// rules means that the target may accept some rules of the document and refuse others.
	rules bool
	// afterReadThrough means that the setting is written after the objects even in a read-through
	// migration, which writes all other settings first.
	afterReadThrough bool
	// admin means that the setting is not part of S3, and only administrators can read it. With other
	// credentials the run emits a note instead of a loss, because otherwise every such transfer would
	// report a loss.
	admin bool
}

// These are the names of the properties that the code outside the table refers to.
const (
	propertyVersions          = "versions"
	propertyMetadata          = "metadata"
	propertyEncryption        = "encryption"
	propertyKMSKey            = "kms-key"
	propertyRetention         = "retention"
	propertyLegalHold         = "legal-hold"
	propertyTags              = "tags"
	propertyACL               = "acl"
	propertyVersioning        = "versioning"
	propertyLock              = "object-lock"
	propertyDefaultEncryption = "default-encryption"
	propertyAccessBlock       = "public-access-block"
	propertyPolicy            = "policy"
	propertyBucketACL         = "bucket-acl"
	propertyChanges           = "changes"
	propertyLifecycle         = "lifecycle"
	propertyNotification      = "notification"
	propertyQuota             = "quota"
	propertyUsers             = "users"
	propertyExclusions        = "versioning-exclusions"
	propertyBucketSettings    = "bucket-settings"
	propertyServerConfig      = "server-config"
)

// properties is the table of all properties that a transfer copies, compares or reports. Settings
// are written in this order.
var properties []*property

// The table is built in init to avoid an initialization cycle, because its functions refer to the
// table.
func init() {
	properties = []*property{
		{name: propertyVersions, title: "older versions"},                                                     // see history.go
		{name: propertyChanges, title: "objects that the source replaced after read-through had copied them"}, // the server detects these; see gateway/origin

		// Only MinIO's data folder has these losses; see drives.go.
		{name: miniofolder.LostDamaged, title: "damaged versions"},
		{name: miniofolder.LostTiered, title: "versions on a remote tier"},
		{name: miniofolder.LostLegacyFormat, title: "versions in MinIO's format from before June 2020"},
		{name: miniofolder.LostUnsupported, title: "symbolic links, and names and metadata beyond minikv's limits"},
		{name: miniofolder.LostStrayFiles, title: "files that belong to no object"},
		{name: miniofolder.LostMissingFiles, title: "keys whose files have disappeared"},
		{name: propertyExclusions, title: "the prefixes that are excluded from versioning"},
		{name: propertyBucketSettings, title: "all settings of a bucket"},
		{name: propertyServerConfig, title: "the server configuration"},

		{name: propertyMetadata, title: "the metadata", object: &objectProperty{code: "m", value: metadataOf}},
		{name: "mtime", title: "the metadata mtime", object: &objectProperty{code: "d", value: mtimeOf, optional: true, keepIfRemoved: true}},
		{name: "headers", title: "the metadata headers (Content-Type and others)", object: &objectProperty{code: "h", value: headersOf}},
		{name: "storage-class", title: "the storage class", object: &objectProperty{
			code: "c", value: classOf, obstacle: (*run).classObstacle, optional: true,
		}},
		{name: propertyEncryption, title: "the encryption", object: &objectProperty{
			code: "x", value: encryptedOf, obstacle: (*run).encryptionObstacle, check: checkPlaintext, optional: true, keepIfRemoved: true,
		}},
		{name: propertyKMSKey, title: "the KMS key", object: &objectProperty{
			code: "k", value: func(o *Object) string { return o.Encryption.Key }, obstacle: (*run).keyObstacle, optional: true, keepIfRemoved: true,
		}},
		{name: propertyTags, title: "the tags", object: &objectProperty{
			code: "t", value: tagsOf, read: (*S3).readTags, write: (*S3).writeTags,
			assign: func(to, from *Object) { to.Tags = from.Tags },
		}},
		{name: propertyACL, title: "the ACL", lacks: productMinIO, object: &objectProperty{
			code: "a", value: func(o *Object) string { return o.ACL }, read: (*S3).readObjectACL, write: (*S3).writeObjectACL,
			assign:   func(to, from *Object) { to.ACL = from.ACL },
			obstacle: func(r *run, _ context.Context, p *pair, o *Object) string { return r.aclObstacle(p, o.ACL) },
		}},
		{name: propertyRetention, title: "the object lock retention", object: &objectProperty{
			code: "r", value: retentionOf, read: (*S3).readRetention, write: (*S3).writeRetention,
			assign:   func(to, from *Object) { to.Lock.Mode, to.Lock.Until = from.Lock.Mode, from.Lock.Until },
			obstacle: (*run).lockObstacle, stricter: retainsLonger, optional: true, lock: true,
		}},
		{name: propertyLegalHold, title: "the object lock legal hold", object: &objectProperty{
			code: "l", value: func(o *Object) string { return holdStatus(o.Lock.Hold) }, read: (*S3).readHold, write: (*S3).writeHold,
			assign:   func(to, from *Object) { to.Lock.Hold = from.Lock.Hold },
			obstacle: (*run).lockObstacle, lock: true,
		}},
		{name: "etag", title: "the ETag", object: &objectProperty{check: checkETag}},
		{name: "checksum", title: "the checksum", object: &objectProperty{check: checkChecksums}},

		{name: propertyVersioning, title: "the versioning configuration", setting: &setting{
			query: "versioning", root: "VersioningConfiguration", adapt: (*run).adaptVersioning, early: (*run).earlyVersioning,
			reset: versioningDocument("Suspended"),
		}},
		{name: propertyLock, title: "object lock", setting: &setting{
			query: "object-lock", root: "ObjectLockConfiguration", extract: without("Rule"), early: unchanged,
		}},
		{name: propertyDefaultEncryption, title: "the default encryption", setting: &setting{
			query: "encryption", root: "ServerSideEncryptionConfiguration", adapt: (*run).adaptEncryption, early: unchanged,
		}},
		{name: propertyAccessBlock, title: "the public access block", lacks: productMinIO, setting: &setting{
			query: "publicAccessBlock", root: "PublicAccessBlockConfiguration", early: earlyAccessBlock,
		}},
		{name: "ownership", title: "the ownership controls", lacks: productMinIO, setting: &setting{
			query: "ownershipControls", root: "OwnershipControls", early: unchanged,
		}},
		{name: "storage-rules", title: "the storage rules (erasure code and compression)", lacks: productOther | productMinIO, setting: &setting{
			read: (*S3).readStorageRules, write: (*S3).writeStorageRules, canonical: strings.TrimSpace, early: unchanged,
		}},
		{name: object.SettingSlashes, title: "the rule for leading slashes", lacks: productOther | productMinIO, setting: &setting{
			read: (*S3).readSlashRule, write: (*S3).writeSlashRule, adapt: (*run).adaptSlashRule,
			canonical: strings.TrimSpace, early: unchanged, admin: true,
		}},
		{name: "bucket-tags", title: "the bucket's tags", setting: &setting{query: "tagging", root: "Tagging", early: unchanged}},
		{name: "cors", title: "the CORS rules", setting: &setting{query: "cors", root: "CORSConfiguration", early: unchanged}},
		{name: "website", title: "the website configuration", lacks: productMinIO, setting: &setting{
			query: "website", root: "WebsiteConfiguration",
		}},
		{name: propertyLifecycle, title: "the lifecycle rules", setting: &setting{
			query: "lifecycle", root: "LifecycleConfiguration", extract: without("ExpiryUpdatedAt"), canonical: canonicalLifecycle, rules: true,
		}},
		{name: "default-retention", title: "the default retention of object lock", setting: &setting{
			query: "object-lock", root: "ObjectLockConfiguration", extract: ifHasChild("Rule"), afterReadThrough: true,
			reset: document("ObjectLockConfiguration", "<ObjectLockEnabled>Enabled</ObjectLockEnabled>"),
		}},
		{name: propertyQuota, title: "the quota", lacks: productOther, setting: &setting{
			read: (*S3).readQuota, write: (*S3).writeQuota, canonical: strings.TrimSpace, afterReadThrough: true, admin: true,
		}},
		{name: "logging", title: "the access logging configuration", lacks: productMinIO, setting: &setting{
			query: "logging", root: "BucketLoggingStatus", adapt: (*run).adaptLogging, reset: document("BucketLoggingStatus", ""),
		}},
		{name: "accelerate", title: "transfer acceleration", lacks: productMinIO, setting: &setting{
			query: "accelerate", root: "AccelerateConfiguration", extract: ifChildEquals("Status", "Enabled"),
			reset: document("AccelerateConfiguration", "<Status>Suspended</Status>"),
		}},
		{name: "requester-pays", title: "the requester pays setting", lacks: productMinIO, setting: &setting{
			query: "requestPayment", root: "RequestPaymentConfiguration", extract: ifChildEquals("Payer", "Requester"),
			reset: document("RequestPaymentConfiguration", "<Payer>BucketOwner</Payer>"),
		}},
		{name: propertyPolicy, title: "the bucket policy", setting: &setting{
			query: "policy", read: (*S3).readPolicy, canonical: canonicalPolicy, adapt: (*run).adaptPolicy, obstacle: (*run).policyObstacle,
		}},
		{name: propertyBucketACL, title: "the bucket's ACL", lacks: productMinIO, setting: &setting{
			read: (*S3).readBucketACL, write: (*S3).writeBucketACL, canonical: strings.TrimSpace, obstacle: (*run).aclObstacle,
		}},
		uncopyable(propertyNotification, "the event notifications", "NotificationConfiguration", 0),
		uncopyable("replication", "the replication rules", "ReplicationConfiguration", 0),
		uncopyable("inventory", "the inventory configurations", "ListInventoryConfigurationsResult", productMinikv|productMinIO),
		uncopyable("analytics", "the analytics configurations", "ListBucketAnalyticsConfigurationResult", productMinikv|productMinIO),
		uncopyable("metrics", "the metrics configurations", "ListMetricsConfigurationsResult", productMinikv|productMinIO),
		uncopyable("intelligent-tiering", "the tiering configurations",
			"ListBucketIntelligentTieringConfigurationsOutput", productMinikv|productMinIO),

		{name: propertyUsers, title: "users with their secret key, status, groups and attached policies", identity: "user"},
		{name: "groups", title: "groups with their status and attached policies", identity: "group"},
		{name: "iam-policies", title: "the policies of users and groups", identity: "policy"},
		{name: "access-keys", title: "access keys with their secret, status, policy and expiration", identity: "access key"},
		{name: "roles", title: "roles and identity providers", identity: "role"},
	}
}

// uncopyable returns the property for a setting that refers to services of the source. Such a
// setting is never written to another server.
func uncopyable(name, title, root string, lacks product) *property {
	return &property{name: name, title: title, lacks: lacks, setting: &setting{
		query: name, root: root,
		obstacle: func(*run, *pair, string) string {
			return "this configuration depends on services of the source and cannot be copied"
		},
	}}
}

func unchanged(_ *run, document string) string { return document }

func propertyNamed(name string) *property {
	for _, prop := range properties {
		if prop.name == name {
			return prop
		}
	}
	return nil
}

// Properties returns the names that a Loss can have, and that Options.Accept takes.
func Properties() (names []string) {
	for _, prop := range properties {
		names = append(names, prop.name)
	}
	return names
}

// settingSource is a Store whose buckets have settings.
type settingSource interface {
	// setting returns the document of a bucket's setting, or "" if it is not set.
	setting(ctx context.Context, bucket string, prop *property) (string, error)
}

// propertyStore is a Store that can read and update individual properties. Both S3 and Folder
// implement it.
type propertyStore interface {
	// inspect is like Stat, but for the version that e names.
	inspect(ctx context.Context, bucket string, e Entry) (*Object, error)
	// update sets a property of the stored object here to the value of the source's object there. The
	// property must have a write function.
	update(ctx context.Context, bucket string, prop *property, here, there *Object) error

	settingSource
	// configure stores the document of a bucket's setting. An empty document removes the setting.
	configure(ctx context.Context, bucket string, prop *property, document string) error

	// loadRecord returns nil if the bucket has no record.
	loadRecord(ctx context.Context, bucket string) ([]byte, error)
	saveRecord(ctx context.Context, bucket string, text []byte) error
}
