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

// Bucket replication. The node that is asked needs a gateway, which calls the remotes.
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
	Bucket string `json:"bucket,omitempty"` // name of the bucket; lists and the status cover all buckets without it
	Remote string `json:"remote,omitempty"` // name or ARN of a remote; absent for all of them
}

// RemoteSettings says where a remote is and how it is used.
type RemoteSettings struct {
	Name             string `json:"name,omitempty"`              // name of the remote within its bucket; derived from the address if absent
	Endpoint         string `json:"endpoint,omitempty"`          // URL of the S3 server
	RemoteBucket     string `json:"remote_bucket,omitempty"`     // name of the bucket there; that of the local bucket if absent
	Region           string `json:"region,omitempty"`            // region of that bucket; detected if absent
	AccessKey        string `json:"access_key,omitempty"`        // access key at the remote
	Bandwidth        int64  `json:"bandwidth,omitempty"`         // limit in bytes per second; 0 is none
	CACert           string `json:"ca_cert,omitempty"`           // PEM certificates to trust in addition to the system's
	VirtualHost      bool   `json:"virtual_host,omitempty"`      // name the bucket in the host instead of the path
	AllowUnencrypted bool   `json:"allow_unencrypted,omitempty"` // send encrypted objects without TLS, and to a server that cannot encrypt them
	AllowUnversioned bool   `json:"allow_unversioned,omitempty"` // accept a remote bucket without versioning for a versioned bucket
}

// Remote is a bucket on another S3 server to which a bucket can be replicated.
type Remote struct {
	Bucket string `json:"bucket"` // name of the local bucket
	ARN    string `json:"arn"`    // names the remote in the Destination of a rule
	RemoteSettings
}

// RemoteAddRequest adds a remote to a bucket, or replaces the settings of the one with that
// address.
type RemoteAddRequest struct {
	Bucket string `json:"bucket"` // name of the local bucket
	RemoteSettings
	SecretKey string `json:"secret_key,omitempty"` // secret key at the remote; stored encrypted
}

// RemoteSetRequest changes a remote. What is absent stays as it is.
type RemoteSetRequest struct {
	ReplicationScope
	AccessKey        string  `json:"access_key,omitempty"`        // new access key, with secret_key
	SecretKey        string  `json:"secret_key,omitempty"`        // new secret key
	Bandwidth        *int64  `json:"bandwidth,omitempty"`         // limit in bytes per second; 0 is none
	CACert           *string `json:"ca_cert,omitempty"`           // PEM certificates to trust
	VirtualHost      *bool   `json:"virtual_host,omitempty"`      // see remote/add
	AllowUnencrypted *bool   `json:"allow_unencrypted,omitempty"` // see remote/add
	AllowUnversioned *bool   `json:"allow_unversioned,omitempty"` // see remote/add
}

// RemoteListAnswer lists remotes.
type RemoteListAnswer struct {
	Remotes []Remote `json:"remotes"` // by bucket; never null
}

// ReplicateAddRequest adds a rule. With an endpoint it also adds the remote, and creates the bucket
// there if that is missing. Without one, name is that of an existing remote.
type ReplicateAddRequest struct {
	RemoteAddRequest
	ID           string `json:"id,omitempty"`            // ID of the rule; derived from the remote if absent
	Prefix       string `json:"prefix,omitempty"`        // only keys that begin with it
	StorageClass string `json:"storage_class,omitempty"` // storage class of the replicas; that of each object if absent
	KMSKey       string `json:"kms_key,omitempty"`       // key at the remote for SSE-KMS objects; its default key if absent
	NoDeletes    bool   `json:"no_deletes,omitempty"`    // never delete anything at the remote
	NoExisting   bool   `json:"no_existing,omitempty"`   // only objects that are written from now on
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
	Priority       int               `json:"priority"`                // the highest one wins among the rules of a remote
	Remote         string            `json:"remote"`                  // name of the remote
	URL            string            `json:"url"`                     // URL of the remote's bucket
	Prefix         string            `json:"prefix,omitempty"`        // only keys that begin with it
	Tags           map[string]string `json:"tags,omitempty"`          // only objects with these tags
	Deletes        bool              `json:"deletes"`                 // whether deletions of keys are replicated
	DeleteVersions bool              `json:"delete_versions"`         // whether deletions of versions are replicated
	Existing       bool              `json:"existing"`                // whether objects from before the rule are replicated
	StorageClass   string            `json:"storage_class,omitempty"` // storage class of the replicas
}

// ReplicationRules lists rules.
type ReplicationRules struct {
	Rules []ReplicationRule `json:"rules"` // by bucket; never null
}

// ReplicateRemoveRequest removes rules, and the remotes that only they have used.
type ReplicateRemoveRequest struct {
	ReplicationScope
	ID  string `json:"id,omitempty"`  // ID of one rule
	All bool   `json:"all,omitempty"` // all rules of the bucket
}

// Check refuses a request that does not say which rules it means.
func (r *ReplicateRemoveRequest) Check() error {
	if r.All == (r.ID != "" || r.Remote != "") {
		return errs.E(ReplicateRemove.Name, errs.Invalid, "name the rules to remove: either by their ID or remote, or all of them")
	}
	return nil
}

// The states of a replication.
const (
	ReplicationInSync   = "in-sync"  // everything that the rules cover has been sent
	ReplicationSending  = "sending"  // changes or existing objects are on their way
	ReplicationFailing  = "failing"  // the remote takes nothing
	ReplicationDegraded = "degraded" // changes are parked or lost, or objects were left out
	ReplicationPaused   = "paused"   // the store was restored from a backup
	ReplicationStandby  = "standby"  // the bucket is a standby, and the rules do not send what it receives
)

// ReplicationAnswer is the state of replications.
type ReplicationAnswer struct {
	Replications []Replication `json:"replications"` // one for each remote with an enabled rule; never null

	WithoutStandby []string `json:"without_standby,omitempty"` // of replicate/status without a bucket: the buckets that are not part of a pair
}

// Replication is the state of the replication of a bucket to one remote.
type Replication struct {
	Bucket        string           `json:"bucket"`                   // name of the local bucket
	Remote        string           `json:"remote"`                   // name of the remote
	ARN           string           `json:"arn"`                      // ARN of the remote
	URL           string           `json:"url"`                      // URL of the remote's bucket
	State         string           `json:"state"`                    // in-sync, sending, failing, degraded, paused or standby
	Node          string           `json:"node,omitempty"`           // the gateway that sends
	Pending       uint64           `json:"pending"`                  // changes from the oldest one that is not sent to the newest
	LagSeconds    float64          `json:"lag_seconds"`              // age of the oldest change that is not sent
	Error         string           `json:"error,omitempty"`          // why nothing is sent
	SentObjects   uint64           `json:"sent_objects"`             // objects sent so far
	SentBytes     uint64           `json:"sent_bytes"`               // their bytes
	Bandwidth     int64            `json:"bandwidth,omitempty"`      // limit in bytes per second
	Parked        uint64           `json:"parked"`                   // changes that fail while others succeed, and those behind them
	ParkedKeys    []ParkedKey      `json:"parked_keys,omitempty"`    // the first of their keys
	Skipped       uint64           `json:"skipped"`                  // changes that an operator has given up
	Lost          uint64           `json:"lost"`                     // changes that the feed dropped before they were sent
	Omitted       uint64           `json:"omitted"`                  // objects that were left out
	OmittedKey    string           `json:"omitted_key,omitempty"`    // the last of them
	OmittedReason string           `json:"omitted_reason,omitempty"` // why that one was left out
	Scan          *ReplicationScan `json:"scan,omitempty"`           // the running or the last scan of all keys
	Pair          *Pair            `json:"pair,omitempty"`           // the role of the bucket, if the remote is the other site of its pair
	Notes         []string         `json:"notes,omitempty"`          // what else an operator should know
}

// ParkedKey is a key whose changes are retried apart from the others.
type ParkedKey struct {
	Key     string `json:"key"`      // the key
	Error   string `json:"error"`    // why it fails
	SinceMs int64  `json:"since_ms"` // when it was parked, in Unix milliseconds
}

// ReplicationScan is a pass that compares all keys with the remote and sends what that lacks.
type ReplicationScan struct {
	StartedMs int64  `json:"started_ms"`         // when it began, in Unix milliseconds
	EndedMs   int64  `json:"ended_ms,omitempty"` // when it ended; absent while it runs
	Examined  uint64 `json:"examined"`           // keys so far
	Cursor    string `json:"cursor,omitempty"`   // all keys up to this one are done
	Resync    bool   `json:"resync,omitempty"`   // whether it overwrites what differs
	Delete    bool   `json:"delete,omitempty"`   // whether it deletes what only the remote has
}

// ReplicateWaitRequest waits until the changes so far have been sent. Its events are states.
type ReplicateWaitRequest struct {
	ReplicationScope
	TimeoutMs int64 `json:"timeout_ms,omitempty"` // answer after so long, whatever the state; 0 is no limit
}

// ReplicateVerifyRequest compares a bucket with its remotes. It changes nothing.
type ReplicateVerifyRequest struct {
	ReplicationScope
	Deep bool `json:"deep,omitempty"` // also compare headers, tags, locks and all bytes
}

// ReplicaEvent is an event of replicate/verify. It has one of its fields.
type ReplicaEvent struct {
	Difference *ReplicaDifference `json:"difference,omitempty"` // a key that differs
	Progress   *ReplicaReport     `json:"progress,omitempty"`   // the counts so far
}

// ReplicaDifference is a key that differs between a bucket and a remote.
type ReplicaDifference struct {
	Remote string `json:"remote"`           // name of the remote
	Key    string `json:"key"`              // the key
	Kind   string `json:"kind"`             // missing, extra, content, metadata, tags, lock, encryption or unreadable
	Detail string `json:"detail,omitempty"` // what differs
}

// ReplicaReport is the result of replicate/verify.
type ReplicaReport struct {
	Keys        uint64              `json:"keys"`            // keys compared
	Differences uint64              `json:"differences"`     // keys that differ
	Kept        uint64              `json:"kept"`            // keys that only the remote has, under rules that do not replicate deletions
	First       []ReplicaDifference `json:"first,omitempty"` // the first 100 differences; events have all of them
	Notes       []string            `json:"notes,omitempty"` // of a pair: differences in the configuration, users and keys
}

// ReplicateResyncRequest starts a scan that makes the remote equal to the bucket.
type ReplicateResyncRequest struct {
	ReplicationScope
	Delete bool `json:"delete,omitempty"` // also delete the objects that only the remote has
	Deep   bool `json:"deep,omitempty"`   // also read all data at the remote, and replace what differs or cannot be read
}

// ReplicateSkipRequest gives up parked changes.
type ReplicateSkipRequest struct {
	ReplicationScope
	Key string `json:"key,omitempty"` // only those of this key
	All bool   `json:"all,omitempty"` // those of all keys; also accepts what was left out or lost
}

// Check refuses a request that does not say which keys it means.
func (r *ReplicateSkipRequest) Check() error {
	if r.All == (r.Key != "") {
		return errs.E(ReplicateSkip.Name, errs.Invalid, "name either a key or all keys")
	}
	return nil
}

// ReplicateSkipped counts what was given up.
type ReplicateSkipped struct {
	Changes uint64 `json:"changes"` // parked changes that are no longer retried
	Omitted uint64 `json:"omitted"` // objects that were left out
	Lost    uint64 `json:"lost"`    // lost changes
}
