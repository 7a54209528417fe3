package ops

import (
	"reflect"

	"minikv/internal/errs"
)

// The policy actions of bucket replication. They apply to the buckets of the caller's own account.
const (
	RightGetBucketTarget = "admin:GetBucketTarget"
	RightSetBucketTarget = "admin:SetBucketTarget"
)

// Operations on bucket replication. The node that receives the request needs a gateway, which
// contacts the remotes.
var (
	RemoteAdd = newOp[RemoteAddRequest, Remote](Spec{
		Name: "remote/add", Kind: Do, Place: Gateway, Right: RightSetBucketTarget,
		Description: "Adds a remote to a bucket: a bucket on another S3 server that replication rules can name.",
	})
	RemoteSet = newOp[RemoteSetRequest, Remote](Spec{
		Name: "remote/set", Kind: Do, Place: Gateway, Right: RightSetBucketTarget,
		Description: "Changes the credentials, the bandwidth limit or other settings of a remote.",
	})
	RemoteList = newOp[ReplicationScope, RemoteListAnswer](Spec{
		Name: "remote/list", Kind: Ask, Place: Gateway, Right: RightGetBucketTarget,
		Description: "Lists remotes, without their secret keys.",
	})
	RemoteRemove = newOp[ReplicationScope, None](Spec{
		Name: "remote/remove", Kind: Do, Place: Gateway, Right: RightSetBucketTarget,
		Description: "Removes a remote that no rule names.",
	})

	ReplicateAdd = newOp[ReplicateAddRequest, ReplicateAdded](Spec{
		Name: "replicate/add", Kind: Do, Place: Gateway, Right: RightSetBucketTarget,
		Description: "Adds a replication rule, and with an endpoint also its remote.",
	})
	ReplicateList = newOp[ReplicationScope, ReplicationRules](Spec{
		Name: "replicate/list", Kind: Ask, Place: Gateway, Right: RightGetBucketTarget,
		Description: "Lists replication rules.",
	})
	ReplicateRemove = newOp[ReplicateRemoveRequest, ReplicationRules](Spec{
		Name: "replicate/remove", Kind: Do, Place: Gateway, Right: RightSetBucketTarget,
		Description: "Removes replication rules, and the remotes that only they have used.",
	})
	ReplicateStatus = newOp[ReplicationScope, ReplicationAnswer](Spec{
		Name: "replicate/status", Kind: Ask, Place: Gateway, Right: RightGetBucketTarget,
		Description: "Returns the state, the lag and the parked keys of each replication.",
	})
	ReplicateWait = newOp[ReplicateWaitRequest, ReplicationAnswer](Spec{
		Name: "replicate/wait", Kind: Job, Place: Gateway, Timeout: JobMax, Right: RightGetBucketTarget,
		Event:       reflect.TypeFor[Replication](),
		Description: "Waits until the changes so far have been replicated, or waiting does not help.",
	})
	ReplicateVerify = newOp[ReplicateVerifyRequest, ReplicaReport](Spec{
		Name: "replicate/verify", Kind: Job, Place: Gateway, Timeout: JobMax, Right: RightSetBucketTarget,
		Event:       reflect.TypeFor[ReplicaEvent](),
		Description: "Compares a bucket with its remotes, and reports the keys that differ.",
	})
	ReplicateResync = newOp[ReplicateResyncRequest, ReplicationAnswer](Spec{
		Name: "replicate/resync", Kind: Do, Place: Gateway, Right: RightSetBucketTarget,
		Description: "Starts a scan that overwrites the objects that differ at a remote.",
	})
	ReplicateSkip = newOp[ReplicateSkipRequest, ReplicateSkipped](Spec{
		Name: "replicate/skip", Kind: Do, Place: Gateway, Right: RightSetBucketTarget,
		Description: "Gives up parked changes.",
	})
	ReplicateResume = newOp[ReplicationScope, ReplicationAnswer](Spec{
		Name: "replicate/resume", Kind: Do, Place: Gateway, Right: RightSetBucketTarget,
		Description: "Resumes replication, which is paused after a restore.",
	})
)

// ReplicationScope names a bucket and one of its remotes.
type ReplicationScope struct {
	Bucket string `json:"bucket,omitempty"` // name of the bucket; if absent, lists and the status cover all buckets
	Remote string `json:"remote,omitempty"` // name or ARN of a remote; absent for all remotes
}

// RemoteSettings has the address of a remote and the options for sending to it.
type RemoteSettings struct {
	Name             string `json:"name,omitempty"`              // name of the remote within its bucket; derived from the address if absent
	Endpoint         string `json:"endpoint,omitempty"`          // URL of the S3 server
	RemoteBucket     string `json:"remote_bucket,omitempty"`     // name of the bucket on the remote server; defaults to the name of the local bucket
	Region           string `json:"region,omitempty"`            // region of the remote bucket; detected if absent
	AccessKey        string `json:"access_key,omitempty"`        // access key at the remote
	Bandwidth        int64  `json:"bandwidth,omitempty"`         // bandwidth limit in bytes per second; 0 means no limit
	CACert           string `json:"ca_cert,omitempty"`           // PEM certificates to trust in addition to the system's
	VirtualHost      bool   `json:"virtual_host,omitempty"`      // name the bucket in the host instead of the path
	AllowUnencrypted bool   `json:"allow_unencrypted,omitempty"` // send encrypted objects without TLS, and to a server that cannot encrypt them
	AllowUnversioned bool   `json:"allow_unversioned,omitempty"` // accept a remote bucket without versioning for a versioned bucket
}

// Remote is a bucket on another S3 server to which a bucket can be replicated.
type Remote struct {
	Bucket string `json:"bucket"` // name of the local bucket
	ARN    string `json:"arn"`    // ARN that names the remote in the Destination of a rule
	RemoteSettings
}

// RemoteAddRequest adds a remote to a bucket. If the bucket has a remote with the same address, it
// replaces that remote's settings.
type RemoteAddRequest struct {
	Bucket string `json:"bucket"` // name of the local bucket
	RemoteSettings
	SecretKey string `json:"secret_key,omitempty"` // secret key at the remote; stored encrypted
}

// RemoteSetRequest changes the settings of a remote. Absent fields keep their values.
type RemoteSetRequest struct {
	ReplicationScope
	AccessKey        string  `json:"access_key,omitempty"`        // new access key; requires secret_key
	SecretKey        string  `json:"secret_key,omitempty"`        // new secret key
	Bandwidth        *int64  `json:"bandwidth,omitempty"`         // bandwidth limit in bytes per second; 0 means no limit
	CACert           *string `json:"ca_cert,omitempty"`           // PEM certificates to trust
	VirtualHost      *bool   `json:"virtual_host,omitempty"`      // name the bucket in the host instead of the path
	AllowUnencrypted *bool   `json:"allow_unencrypted,omitempty"` // send encrypted objects without TLS, and to a server that cannot encrypt them
	AllowUnversioned *bool   `json:"allow_unversioned,omitempty"` // accept a remote bucket without versioning for a versioned bucket
}

// RemoteListAnswer lists remotes.
type RemoteListAnswer struct {
	Remotes []Remote `json:"remotes"` // the remotes, sorted by bucket; never null
}

// ReplicateAddRequest adds a replication rule. If it has an endpoint, it also adds the remote, and
// creates the remote's bucket if necessary. Otherwise, Name must name an existing remote.
type ReplicateAddRequest struct {
	RemoteAddRequest
	ID           string `json:"id,omitempty"`            // ID of the rule; derived from the remote if absent
	Prefix       string `json:"prefix,omitempty"`        // replicate only keys with this prefix
	StorageClass string `json:"storage_class,omitempty"` // storage class of the replicas; defaults to the class of each object
	KMSKey       string `json:"kms_key,omitempty"`       // KMS key at the remote for SSE-KMS objects; defaults to the remote's default key
	NoDeletes    bool   `json:"no_deletes,omitempty"`    // never delete anything at the remote
	NoExisting   bool   `json:"no_existing,omitempty"`   // replicate only objects that are written after the rule is added
}

// ReplicateAdded is the rule that was added.
type ReplicateAdded struct {
	Rule    ReplicationRule `json:"rule"`              // the rule
	Created bool            `json:"created,omitempty"` // whether the bucket at the remote was created
}

// ReplicationRule is a rule of a bucket's replication configuration.
type ReplicationRule struct {
	Bucket         string            `json:"bucket"`                  // name of the local bucket
	ID             string            `json:"id"`                      // ID of the rule
	Enabled        bool              `json:"enabled"`                 // whether the rule is in effect
	Priority       int               `json:"priority"`                // priority of the rule; among the rules of a remote, the highest wins
	Remote         string            `json:"remote"`                  // name of the remote
	URL            string            `json:"url"`                     // URL of the remote's bucket
	Prefix         string            `json:"prefix,omitempty"`        // the rule covers only keys with this prefix
	Tags           map[string]string `json:"tags,omitempty"`          // the rule covers only objects with these tags
	Deletes        bool              `json:"deletes"`                 // whether deletions of keys are replicated
	DeleteVersions bool              `json:"delete_versions"`         // whether deletions of versions are replicated
	Existing       bool              `json:"existing"`                // whether objects from before the rule are replicated
	StorageClass   string            `json:"storage_class,omitempty"` // storage class of the replicas
}

// ReplicationRules lists rules.
type ReplicationRules struct {
	Rules []ReplicationRule `json:"rules"` // the rules, sorted by bucket; never null
}

// ReplicateRemoveRequest removes rules, and the remotes that only they have used.
type ReplicateRemoveRequest struct {
	ReplicationScope
	ID  string `json:"id,omitempty"`  // remove only the rule with this ID
	All bool   `json:"all,omitempty"` // remove all rules of the bucket
}

// Check refuses a request unless it selects rules either by ID or remote, or with All.
func (r *ReplicateRemoveRequest) Check() error {
	if r.All == (r.ID != "" || r.Remote != "") {
		return errs.E(ReplicateRemove.Name, errs.Invalid, "name the rules to remove: either by their ID or remote, or all of them")
	}
	return nil
}

// The states of a replication.
const (
	ReplicationInSync   = "in-sync"  // everything that the rules cover has been sent
	ReplicationSending  = "sending"  // changes or existing objects are being sent
	ReplicationFailing  = "failing"  // the remote accepts no changes
	ReplicationDegraded = "degraded" // changes are parked or lost, or objects were left out
	ReplicationPaused   = "paused"   // the store was restored from a backup
	// ReplicationStandby means that the bucket is a standby. Its rules do not forward the changes that
	// it receives from the primary.
	ReplicationStandby = "standby"
)

// ReplicationAnswer has the state of the replication to each selected remote.
type ReplicationAnswer struct {
	Replications []Replication `json:"replications"` // one entry for each remote with an enabled rule; never null

	WithoutStandby []string `json:"without_standby,omitempty"` // the buckets that are neither a primary nor a standby; only from replicate/status without a bucket
}

// Replication is the state of the replication of a bucket to one remote.
type Replication struct {
	Bucket        string           `json:"bucket"`                   // name of the local bucket
	Remote        string           `json:"remote"`                   // name of the remote
	ARN           string           `json:"arn"`                      // ARN of the remote
	URL           string           `json:"url"`                      // URL of the remote's bucket
	State         string           `json:"state"`                    // in-sync, sending, failing, degraded, paused or standby
	Node          string           `json:"node,omitempty"`           // the gateway that sends the changes
	Pending       uint64           `json:"pending"`                  // number of changes from the oldest unsent one to the newest
	LagSeconds    float64          `json:"lag_seconds"`              // age of the oldest unsent change
	Error         string           `json:"error,omitempty"`          // why no changes can be sent
	SentObjects   uint64           `json:"sent_objects"`             // objects sent so far
	SentBytes     uint64           `json:"sent_bytes"`               // bytes of the objects sent so far
	Bandwidth     int64            `json:"bandwidth,omitempty"`      // bandwidth limit in bytes per second
	Parked        uint64           `json:"parked"`                   // number of changes that fail while others succeed, and of later changes to the same keys
	ParkedKeys    []ParkedKey      `json:"parked_keys,omitempty"`    // the first keys with parked changes
	Skipped       uint64           `json:"skipped"`                  // changes that an operator has skipped
	Lost          uint64           `json:"lost"`                     // changes that the feed dropped before they were sent
	Omitted       uint64           `json:"omitted"`                  // objects that were left out
	OmittedKey    string           `json:"omitted_key,omitempty"`    // key of the last object that was left out
	OmittedReason string           `json:"omitted_reason,omitempty"` // why the last omitted object was left out
	Scan          *ReplicationScan `json:"scan,omitempty"`           // the running or the last scan of all keys
	Pair          *Pair            `json:"pair,omitempty"`           // the role of the bucket, if the remote is the other site of its pair
	Notes         []string         `json:"notes,omitempty"`          // further information for the operator
}

// ParkedKey is a key whose changes keep failing and are retried separately, so that they do not
// hold up other keys.
type ParkedKey struct {
	Key     string `json:"key"`      // object key
	Error   string `json:"error"`    // why the key's changes fail
	SinceMs int64  `json:"since_ms"` // when the key was parked, in Unix milliseconds
}

// ReplicationScan is a pass that compares all keys of a bucket with the remote, and sends the
// objects that the remote lacks.
type ReplicationScan struct {
	StartedMs int64  `json:"started_ms"`         // when the scan began, in Unix milliseconds
	EndedMs   int64  `json:"ended_ms,omitempty"` // when the scan ended; absent while it runs
	Examined  uint64 `json:"examined"`           // number of keys examined so far
	Cursor    string `json:"cursor,omitempty"`   // all keys up to this one are done
	Resync    bool   `json:"resync,omitempty"`   // whether the scan overwrites objects that differ at the remote
	Delete    bool   `json:"delete,omitempty"`   // whether the scan deletes objects that only the remote has
}

// ReplicateWaitRequest waits until all changes so far have been sent. The operation's events are
// Replication values.
type ReplicateWaitRequest struct {
	ReplicationScope
	TimeoutMs int64 `json:"timeout_ms,omitempty"` // respond after this many milliseconds, whatever the state; 0 means no limit
}

// ReplicateVerifyRequest compares a bucket with its remotes. It changes nothing.
type ReplicateVerifyRequest struct {
	ReplicationScope
	Deep bool `json:"deep,omitempty"` // also compare headers, tags, locks and all bytes
}

// ReplicaEvent is an event of replicate/verify. Exactly one of its fields is set.
type ReplicaEvent struct {
	Difference *ReplicaDifference `json:"difference,omitempty"` // a key that differs
	Progress   *ReplicaReport     `json:"progress,omitempty"`   // the counts so far
}

// ReplicaDifference is a key that differs between a bucket and a remote.
type ReplicaDifference struct {
	Remote string `json:"remote"`           // name of the remote
	Key    string `json:"key"`              // object key
	Kind   string `json:"kind"`             // missing, extra, content, metadata, tags, lock, encryption or unreadable
	Detail string `json:"detail,omitempty"` // description of the difference
}

// ReplicaReport is the result of replicate/verify.
type ReplicaReport struct {
	Keys        uint64              `json:"keys"`            // keys compared
	Differences uint64              `json:"differences"`     // keys that differ
	Kept        uint64              `json:"kept"`            // keys that only the remote has, under rules that do not replicate deletions
	First       []ReplicaDifference `json:"first,omitempty"` // the first 100 differences; events have all of them
	Notes       []string            `json:"notes,omitempty"` // for a primary and its standby, differences in the configuration, users and keys
}

// ReplicateResyncRequest starts a scan that makes the remote equal to the bucket.
type ReplicateResyncRequest struct {
	ReplicationScope
	Delete bool `json:"delete,omitempty"` // also delete the objects that only the remote has
	Deep   bool `json:"deep,omitempty"`   // also read the data of the objects at the remote, and replace those that differ or cannot be read
}

// ReplicateSkipRequest discards parked changes, so that they are no longer retried.
type ReplicateSkipRequest struct {
	ReplicationScope
	Key string `json:"key,omitempty"` // skip only the parked changes of this key
	All bool   `json:"all,omitempty"` // skip the parked changes of all keys, and also accept omitted objects and lost changes
}

// Check refuses a request unless it has exactly one of Key and All.
func (r *ReplicateSkipRequest) Check() error {
	if r.All == (r.Key != "") {
		return errs.E(ReplicateSkip.Name, errs.Invalid, "name either a key or all keys")
	}
	return nil
}

// ReplicateSkipped counts the changes and objects that replicate/skip has given up on.
type ReplicateSkipped struct {
	Changes uint64 `json:"changes"` // parked changes that are no longer retried
	Omitted uint64 `json:"omitted"` // omitted objects that were accepted
	Lost    uint64 `json:"lost"`    // lost changes that were accepted
}
