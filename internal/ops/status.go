package ops

import "time"

// Status returns the state of the whole store as the receiving node sees it. It also works without
// a leader.
var Status = newOp[None, StatusAnswer](Spec{
	Name: "status", Kind: Ask, Place: Here, Timeout: 10 * time.Second, Right: RightServerInfo,
	Description: "Returns the health of the store and the state of its nodes, coordinators and volumes. It also works " +
		"while there is no leader.",
})

// Health is the overall condition of a store, or the effect of one problem on it.
type Health string

// The values of Health, from best to worst.
const (
	// Healthy means that the store has all the redundancy that it is meant to have.
	Healthy Health = "healthy"
	// Degraded means that all requests are served, but something is down, missing or nearly full.
	Degraded    Health = "degraded"
	Unavailable Health = "unavailable" // some or all requests fail
)

// StatusAnswer is the state of the store.
type StatusAnswer struct {
	Health  Health   `json:"health"`          // healthy, degraded (all requests are served) or unavailable
	Reasons []string `json:"reasons"`         // why the store is not healthy; never null
	Notes   []string `json:"notes,omitempty"` // information that needs no action

	Problems []Problem `json:"problems"` // the reasons, each with a stable code and a remedy; absent if the node runs an older version

	Outage     *Outage     `json:"outage,omitempty"`     // the nodes that are down or have lost their data, with what to do; absent if there are none
	Redundancy *Redundancy `json:"redundancy,omitempty"` // what the store survives; absent if there is no leader

	Node      string `json:"node"`              // name of the node that responded
	Version   string `json:"version"`           // minikv version
	Cluster   string `json:"cluster,omitempty"` // cluster ID; absent until the store is initialized
	Leader    string `json:"leader,omitempty"`  // node name of the Raft leader; absent if there is none
	Term      uint64 `json:"term"`              // Raft term
	Epoch     uint64 `json:"epoch"`             // current epoch
	Horizon   uint64 `json:"horizon"`           // oldest epoch whose writes can still be committed
	Level     uint32 `json:"level,omitempty"`   // format level
	Fsync     string `json:"fsync"`             // the fsync setting
	Shards    uint32 `json:"shards"`            // number of shards
	Replicas  uint32 `json:"replication"`       // replication factor
	BlobBytes uint32 `json:"blob_size"`         // maximum size of a blob

	LoweredFrom uint32 `json:"lowered_from,omitempty"` // the replication factor before it was lowered during an outage, until it is raised or accepted

	Pools []StatusPool `json:"pools,omitempty"` // erasure-coded pools

	Backup       *RepoStatusAnswer `json:"backup,omitempty"`        // state of the backups; absent if no repository is configured
	FolderCopies []FolderCopy      `json:"folder_copies,omitempty"` // the buckets that are still served from MinIO's data folder

	ExpiryPaused     bool `json:"expiry_paused,omitempty"`     // whether expiration is paused after a restore
	CollectionPaused bool `json:"collection_paused,omitempty"` // whether unreferenced blobs are kept after a restore
	Searching        bool `json:"searching,omitempty"`         // whether the volumes are being searched for the data after a restore

	Waiting     []string           `json:"waiting,omitempty"`     // what this node is waiting for to join a cluster
	Differences []StatusDifference `json:"differences,omitempty"` // settings that should be equal on several nodes but differ
	Copies      []StatusCopies     `json:"copies,omitempty"`      // processes that run on copies of one data directory

	Counts       *StatusCounts       `json:"counts"`              // totals of the metadata; null if there is no leader
	Lifecycle    *StatusLifecycle    `json:"lifecycle,omitempty"` // lifecycle progress; absent if nothing was ever set to expire
	InDoubt      StatusInDoubt       `json:"in_doubt"`            // writes whose outcome is not known yet
	Coordinators []StatusCoordinator `json:"coordinators"`        // the members of the Raft group
	Volumes      []StatusVolume      `json:"volumes"`             // all volumes
	Nodes        []StatusNode        `json:"nodes"`               // all nodes

	Links []StatusLink `json:"links,omitempty"` // the links that the nodes probe; absent for a single process and from nodes of older versions

	Disks []Disk `json:"disks,omitempty"` // the disks of all nodes; absent if there is no leader

	DiskUse *StatusDiskUse `json:"disk_use,omitempty"` // the disk space of the store's files; absent if there is no leader

	Rebalance *RebalanceAnswer `json:"rebalance,omitempty"` // shard moves; absent for a single process, or if there is no leader

	SoftDelete *StatusSoftDelete `json:"soft_delete,omitempty"` // the data that soft delete keeps; absent if there is no leader

	Damage *StatusDamage `json:"damage,omitempty"` // the effect of the missing replicas on their blobs; absent if none are missing

	Staging        bool           `json:"staging"`                   // whether the answering node's settings stage small objects in this store
	FailingWorkers []StatusWorker `json:"failing_workers,omitempty"` // background workers whose last attempt failed

	BucketWorkers  []BucketWorker `json:"bucket_workers,omitempty"`  // the 500 notification and replication workers that most need attention
	WithoutStandby []string       `json:"without_standby,omitempty"` // the buckets that are neither a primary nor a standby; only if some bucket has a standby
}

// StatusDiskUse divides the disk space of the data directories by purpose. The sizes are bytes as
// du counts them, so they include replicas and parity.
type StatusDiskUse struct {
	Total        uint64   `json:"total"`             // sum of the six parts
	Objects      uint64   `json:"objects"`           // data of all versions on the volumes
	History      uint64   `json:"history"`           // data that only soft delete and snapshots keep
	Uploads      uint64   `json:"uploads"`           // parts of incomplete multipart uploads
	Reclaimable  uint64   `json:"reclaimable"`       // deleted data that is not yet freed
	Metadata     uint64   `json:"metadata"`          // the database with its inline objects, the Raft log, indexes and other files
	Preallocated uint64   `json:"preallocated"`      // ballast files, and space that is reserved for the next writes
	Missing      []string `json:"missing,omitempty"` // nodes that are left out, because they are down, slow or of an older release
}

// StatusDamage describes the effect of missing and damaged replicas on their blobs. The pieces of
// an erasure-coded blob count as its replicas.
type StatusDamage struct {
	Repairable     uint64             `json:"repairable"`             // missing or damaged replicas of blobs that can still be read
	OnTheirWay     uint64             `json:"on_their_way,omitempty"` // further missing replicas, which gateways are still sending
	Volumes        []uint32           `json:"volumes,omitempty"`      // numbers of the volumes that lack the repairable replicas
	Pools          []StatusPoolDamage `json:"pools,omitempty"`        // the pools that have repairable damage
	Unreadable     uint64             `json:"unreadable"`             // blobs with too few intact replicas on reachable volumes
	UnreadableKept uint64             `json:"unreadable_kept"`        // further unreadable blobs, which only soft delete keeps
	RepairFailed   bool               `json:"repair_failed"`          // whether repair has searched for a source and found none
	Refused        bool               `json:"refused,omitempty"`      // whether a volume refuses a replica that it has deleted
	Partial        bool               `json:"partial,omitempty"`      // whether there were too many missing replicas to examine them all
	OneZone        uint64             `json:"one_zone,omitempty"`     // blobs that exist in only one zone, although their shard has others
	OneNode        uint64             `json:"one_node,omitempty"`     // further blobs whose replicas share a node, although their shard has others
}

// StatusPoolDamage is the worst repairable damage in a pool.
type StatusPoolDamage struct {
	Pool     uint32 `json:"pool"`     // pool number: 0 for replicas, or 16 times K plus M for an erasure code
	Survives int    `json:"survives"` // how many more disks the pool's most damaged blob can lose
}

// StatusWorker is a background worker that makes no progress.
type StatusWorker struct {
	Name  string `json:"name"`  // name of the worker; mover moves staged objects to volumes
	Node  string `json:"node"`  // gateway that runs the worker; empty if none does
	Error string `json:"error"` // why the worker's last attempt failed
}

// StatusCounts has the totals that the metadata keeps.
type StatusCounts struct {
	Buckets         uint64 `json:"buckets"`             // number of buckets
	Objects         uint64 `json:"objects"`             // number of objects
	Bytes           uint64 `json:"bytes"`               // total size of the objects
	InlineObjects   uint64 `json:"inline_objects"`      // objects stored inline in the metadata
	InlineBytes     uint64 `json:"inline_bytes"`        // total size of the inline objects
	StagedObjects   uint64 `json:"staged_objects"`      // inline objects waiting to be moved to volumes
	StagedBytes     uint64 `json:"staged_bytes"`        // total size of the staged objects
	Uploads         uint64 `json:"uploads"`             // incomplete multipart uploads
	UnderReplicated uint64 `json:"under_replicated"`    // missing replicas waiting for repair
	Queued          uint64 `json:"queued"`              // entries in the deletion queue
	Sessions        uint64 `json:"sessions"`            // open gateway sessions
	QueuedBytes     uint64 `json:"queued_bytes"`        // deleted bytes waiting for garbage collection, counting one replica
	QueuedDueMs     int64  `json:"queued_due_ms"`       // latest time by which the queued bytes are removed, in Unix milliseconds; 0 if there are none
	UploadBytes     uint64 `json:"upload_bytes"`        // total size of the parts of incomplete uploads
	UploadOldestMs  int64  `json:"upload_oldest_ms"`    // start of the oldest incomplete upload, in Unix milliseconds; 0 if there is none
	HeldMore        bool   `json:"held_more,omitempty"` // whether queued_bytes and upload_bytes are only lower bounds
}

// StatusLifecycle counts what has expired, and reports the progress of the leader's lifecycle scan.
// Times are Unix milliseconds.
type StatusLifecycle struct {
	Bucket    string        `json:"bucket,omitempty"`   // the bucket being scanned; absent if today's scan has finished
	StartedMs int64         `json:"started_ms"`         // start of the scan, in Unix milliseconds
	EndedMs   int64         `json:"ended_ms,omitempty"` // end of the scan, in Unix milliseconds
	Run       StatusExpired `json:"run"`                // expirations by rules in the current or last scan
	All       StatusExpired `json:"all"`                // all expirations so far
}

// StatusExpired counts the objects, versions, delete markers and uploads that have expired.
type StatusExpired struct {
	Objects  uint64 `json:"objects"`  // expired objects
	Versions uint64 `json:"versions"` // expired noncurrent versions
	Markers  uint64 `json:"markers"`  // expired delete markers
	Uploads  uint64 `json:"uploads"`  // expired multipart uploads
	Bytes    uint64 `json:"bytes"`    // bytes deleted
	Kept     uint64 `json:"kept"`     // expirations skipped because the object had changed or was locked
}

// StatusDifference is a setting whose value differs between nodes, with the nodes grouped by value.
type StatusDifference struct {
	Setting string     `json:"setting"` // name of the setting
	Groups  [][]string `json:"groups"`  // node names, grouped by equal value, largest group first
}

// StatusCopies names two processes that run on copies of one data directory. The cluster refuses
// the second.
type StatusCopies struct {
	First  string `json:"first"`  // name and addresses of the accepted process
	Second string `json:"second"` // name and addresses of the rejected process
}

// StatusInDoubt counts the writes that are undecided or whose outcome is unknown, as far as the
// nodes have reported them.
type StatusInDoubt struct {
	Blobs      uint64 `json:"blobs"`                  // blobs on reachable volumes that are written but not known to be committed
	Epoch      uint64 `json:"oldest_epoch,omitempty"` // epoch of the oldest blob in doubt
	Epochs     uint64 `json:"oldest_age_epochs"`      // age of the oldest blob in doubt, in epochs
	Queued     uint64 `json:"proposals_queued"`       // commands at the leader that wait for a log entry
	InFlight   uint64 `json:"proposals_in_flight"`    // commands at the leader that are not committed yet
	Unknown    uint64 `json:"proposals_unknown"`      // commands that ended with an unknown outcome since the leader started
	Unresolved uint64 `json:"commands_unresolved"`    // writes that gateways failed with an unknown outcome and that may still be committed
}

// StatusCoordinator is a member of the Raft group.
type StatusCoordinator struct {
	Node          string `json:"node"`                     // node name
	Address       string `json:"address"`                  // RPC address
	Incarnation   string `json:"incarnation"`              // ID of this coordinator's data directory
	Cluster       string `json:"cluster,omitempty"`        // ID of the cluster whose metadata it has
	State         string `json:"state"`                    // leader, follower, candidate or down
	Voter         bool   `json:"voter"`                    // whether the coordinator votes in Raft
	Up            bool   `json:"up"`                       // whether the coordinator is reachable
	Term          uint64 `json:"term"`                     // Raft term
	CommitIndex   uint64 `json:"commit_index"`             // index of the last committed log entry
	AppliedIndex  uint64 `json:"applied_index"`            // index of the last applied log entry
	LastIndex     uint64 `json:"last_index"`               // index of the last log entry
	SnapshotIndex uint64 `json:"snapshot_index"`           // log index of the latest snapshot
	StorageFull   bool   `json:"storage_full"`             // whether the coordinator rejects writes because its disk is full
	SpaceLacking  uint64 `json:"space_lacking,omitempty"`  // bytes that must become free before the coordinator accepts writes
	Quota         bool   `json:"quota,omitempty"`          // the disk is full because a disk quota is used up
	Version       string `json:"version,omitempty"`        // minikv version
	Metadata      string `json:"metadata,omitempty"`       // result of the comparison with the other coordinators: same, differs or "not compared"
	ComparedIndex uint64 `json:"compared_index,omitempty"` // log index at which the metadata was compared
	Remedy        string `json:"remedy,omitempty"`         // what to do if the metadata differs
	Cause         string `json:"cause,omitempty"`          // why the coordinator is unreachable
	KeptFrom      uint64 `json:"kept_from,omitempty"`      // log index from which the coordinator has acknowledged writes that the leader lacks
	LostEntries   uint64 `json:"lost_entries,omitempty"`   // log entries with acknowledged writes that the leader was found to have lost
	Damage        string `json:"damage,omitempty"`         // the metadata files that were still damaged after the last scrub
	RepairFailed  bool   `json:"repair_failed,omitempty"`  // whether an attempt to repair the damaged files has failed

	MetadataBytes   uint64 `json:"metadata_bytes,omitempty"`   // size of its metadata; only in a cluster
	SnapshotLacking uint64 `json:"snapshot_lacking,omitempty"` // bytes that must become free before it can receive a Raft snapshot
	SnapshotRefused bool   `json:"snapshot_refused,omitempty"` // whether it needs a snapshot that it has refused for lack of space

	Sync   float64 `json:"sync_seconds,omitempty"` // shortest recent time to append to its Raft log and sync it; absent if it is unknown
	Lag    float64 `json:"lag_seconds,omitempty"`  // age of the oldest committed log entry that it lacks
	Behind bool    `json:"behind,omitempty"`       // whether it is catching up with the log, or cannot keep up
}

// StatusLink is one direction between two nodes, as the first one measures it.
type StatusLink struct {
	From      string  `json:"from"`                         // name of the node that probes
	To        string  `json:"to"`                           // name of the other node, or its address if the name is unknown
	Up        bool    `json:"up"`                           // whether the other node responds
	RoundTrip float64 `json:"round_trip_seconds,omitempty"` // shortest recent round-trip time; absent if the other node does not respond
	Broken    bool    `json:"broken,omitempty"`             // whether the other node does not respond although it is running
	Cause     string  `json:"cause,omitempty"`              // why the other node does not respond
}

// StatusVolume is the state of one volume.
type StatusVolume struct {
	Number         uint32  `json:"number"`                          // volume number
	ID             string  `json:"id"`                              // unique ID of the volume
	Node           string  `json:"node"`                            // node name
	Zone           string  `json:"zone,omitempty"`                  // failure domain of the node
	Address        string  `json:"address,omitempty"`               // RPC address
	Up             bool    `json:"up"`                              // whether the volume is reachable
	State          string  `json:"state"`                           // up, down or full
	Shards         uint32  `json:"shards"`                          // number of shards that the volume holds
	Blobs          uint64  `json:"blobs"`                           // number of live blobs
	Bytes          uint64  `json:"bytes"`                           // total size of live blobs
	Used           uint64  `json:"used"`                            // bytes of segment files
	Free           uint64  `json:"free"`                            // free bytes of the file system
	Capacity       uint64  `json:"capacity"`                        // size of the file system when the volume joined
	DiskPercent    float64 `json:"disk_percent"`                    // how full the file system is, including other programs' files
	Full           bool    `json:"full"`                            // whether the volume rejects writes because its disk is full
	Slow           bool    `json:"slow,omitempty"`                  // whether requests avoid the volume because it is much slower than the others
	SpaceLacking   uint64  `json:"space_lacking,omitempty"`         // bytes that must become free before the volume accepts writes
	Damaged        uint64  `json:"damaged"`                         // unreadable regions in segment files
	InDoubt        uint64  `json:"in_doubt"`                        // blobs that are written but not known to be committed, as last counted
	InDoubtEpoch   uint64  `json:"in_doubt_oldest_epoch,omitempty"` // epoch of the oldest blob in doubt
	InDoubtSeconds float64 `json:"in_doubt_counted_seconds_ago"`    // seconds since the blobs in doubt were counted; negative if they have not been counted yet
	Cause          string  `json:"cause,omitempty"`                 // why the volume is unreachable
	WriteError     string  `json:"write_error,omitempty"`           // the error with which the volume's writes keep failing
	Quota          bool    `json:"quota,omitempty"`                 // the volume is full because a disk quota is used up
	NotFreeing     bool    `json:"not_freeing,omitempty"`           // deleted data does not become free space, so compaction is paused
}

// StatusNode is a node with its roles. The fields that nodes report to the leader are missing while
// there is no leader.
type StatusNode struct {
	Node       string   `json:"node"`                          // node name
	Zone       string   `json:"zone,omitempty"`                // failure domain of the node
	Address    string   `json:"address,omitempty"`             // RPC address
	S3         string   `json:"s3,omitempty"`                  // listen address of the S3 API
	REST       string   `json:"rest,omitempty"`                // listen address of the REST API
	Roles      []string `json:"roles"`                         // any of gateway, coordinator and volume
	Up         bool     `json:"up"`                            // whether the node is reachable
	Version    string   `json:"version,omitempty"`             // minikv version
	Uptime     float64  `json:"uptime_seconds,omitempty"`      // time since the process started
	Silent     float64  `json:"silent_seconds,omitempty"`      // time since the node's last heartbeat
	Notes      []string `json:"notes,omitempty"`               // information for the operator
	ClockAhead float64  `json:"clock_ahead_seconds,omitempty"` // how far the node's clock is ahead of most other nodes

	Certificates []StatusCertificate `json:"certificates,omitempty"` // the node's TLS certificates
	Keyring      string              `json:"keyring,omitempty"`      // why the node's gateway cannot decrypt stored secrets, now or after a restart

	MetadataCopiesWanted int    `json:"metadata_copies_wanted,omitempty"` // how many of the node's disks should have the metadata; absent with one disk
	MetadataCopyLacking  uint64 `json:"metadata_copy_lacking,omitempty"`  // bytes that must become free on one of its disks for a missing copy
}

// StatusCertificate is a TLS certificate file of a node, with its expiration time.
type StatusCertificate struct {
	File     string    `json:"file"`      // path of the certificate
	NotAfter time.Time `json:"not_after"` // expiration time
	Soon     bool      `json:"soon"`      // whether the certificate has expired or expires soon
}
