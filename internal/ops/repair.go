package ops

import (
	"reflect"

	"minikv/internal/errs"
)

// Operations that verify, repair and compact the stored data.
var (
	Verify = newOp[VerifyRequest, VerifyAnswer](Spec{
		Name: "verify", Kind: Job, Timeout: JobMax,
		Event:       reflect.TypeFor[VerifyEvent](),
		Description: "Checks that the data of every object exists and that every volume holds the blobs that it should.",
	})
	// VerifyContents runs on the gateway that receives the request. The data of a large cluster
	// therefore does not pass through the leader, and the buckets can be divided among gateways.
	VerifyContents = newOp[ContentsRequest, ContentsAnswer](Spec{
		Name: "verify/contents", Kind: Job, Place: Gateway, Timeout: JobMax,
		Event:       reflect.TypeFor[ContentsEvent](),
		Description: "Reads every object through the gateway, and compares its data with its ETag and checksums.",
	})
	Repair = newOp[RepairRequest, RepairAnswer](Spec{
		Name: "repair", Kind: Job, Timeout: JobMax,
		Event:       reflect.TypeFor[RepairEvent](),
		Description: "Repairs all replicas that are known to be missing or damaged.",
	})
	Compact = newOp[CompactRequest, CompactAnswer](Spec{
		Name: "compact", Kind: Job, Timeout: JobMax,
		Event:       reflect.TypeFor[CompactVolume](),
		Description: "Rewrites the segments that contain enough deleted data, and frees their disk space.",
	})
)

// VerifyRequest has the options of a verification.
type VerifyRequest struct {
	Deep           bool  `json:"deep"`             // also read and verify every replica
	Repair         bool  `json:"repair"`           // also repair the metadata, wait for the repair of replicas, and clear the reports of damaged segments
	BytesPerSecond int64 `json:"bytes_per_second"` // read rate limit of a deep check; 0 means no limit
}

// VerifyEvent is one event of a verification. Exactly one of its fields is set.
type VerifyEvent struct {
	Problem  *VerifyProblem `json:"problem,omitempty"`  // a problem that was found
	Progress *VerifyAnswer  `json:"progress,omitempty"` // the totals so far
}

// VerifyProblem is a problem with a replica, an object or a volume that a verification found.
type VerifyProblem struct {
	Kind   string `json:"kind"`             // for a replica: missing, damaged or "of another length"; for an object: dangling, checksum, lost or refused; for a volume: unchecked
	Blob   string `json:"blob,omitempty"`   // blob ID of the replica
	Volume uint32 `json:"volume,omitempty"` // number of the volume
	Text   string `json:"text,omitempty"`   // description of the problem of an object or a volume
}

// VerifyAnswer has the totals of a verification.
type VerifyAnswer struct {
	Sound           bool            `json:"sound"`              // whether everything could be checked and no problem was found
	Repaired        bool            `json:"repaired,omitempty"` // whether problems were found, and all of them have been repaired
	Phase           string          `json:"phase,omitempty"`    // current phase: references, replicas, strays or repairs; absent at the end
	Objects         int64           `json:"objects"`            // objects checked
	Parts           int64           `json:"parts"`              // multipart upload parts checked
	Dangling        int64           `json:"dangling"`           // objects and parts whose data no longer exists
	Sums            int64           `json:"checksums"`          // objects whose checksum was compared with their data
	SumsUnread      int64           `json:"checksums_unread"`   // objects whose data could not be read for the checksum comparison
	WrongSums       int64           `json:"checksums_wrong"`    // objects whose checksum does not match
	Runs            int64           `json:"runs"`               // runs checked
	Blobs           int64           `json:"blobs"`              // blobs checked
	Replicas        int64           `json:"replicas"`           // replicas checked
	Bytes           int64           `json:"bytes_read"`         // bytes read
	Unchecked       int64           `json:"unchecked"`          // replicas on unreachable volumes
	Bad             int64           `json:"bad"`                // missing or damaged replicas
	Lost            int64           `json:"lost"`               // blobs without an intact replica
	UnderReplicated int64           `json:"under_replicated"`   // blobs with too few intact replicas
	Held            int64           `json:"held"`               // blobs found on the volumes
	Orphans         int64           `json:"orphans"`            // blobs on volumes that nothing references
	Dying           int64           `json:"dying"`              // deleted blobs that wait for garbage collection
	Reported        int64           `json:"reported"`           // replicas newly queued for repair
	Contents        *ContentsAnswer `json:"contents,omitempty"` // the result of verify/contents, which only the command line adds

	Metadata *VerifyMetadata `json:"metadata,omitempty"` // the files of the coordinators; absent unless the check is deep
}

// VerifyMetadata is the result of a deep verification of all copies of the metadata.
type VerifyMetadata struct {
	Coordinators int  `json:"coordinators"` // coordinators whose copies were checked
	Unchecked    int  `json:"unchecked"`    // coordinators that are unreachable or run an older version
	Damaged      int  `json:"damaged"`      // files that are damaged
	Repaired     int  `json:"repaired"`     // files that were damaged, and have been repaired
	Stopped      bool `json:"stopped"`      // whether objects were not checked, because the leader's database is damaged
}

// ContentsRequest selects the objects that verify/contents reads.
type ContentsRequest struct {
	Bucket         string `json:"bucket"`           // check only this bucket; empty means all
	BytesPerSecond int64  `json:"bytes_per_second"` // read rate limit; 0 means no limit
}

// ContentsEvent is one event of verify/contents. Exactly one of its fields is set.
type ContentsEvent struct {
	Wrong    *WrongContent   `json:"wrong,omitempty"`    // an object that failed the check
	Progress *ContentsAnswer `json:"progress,omitempty"` // the totals so far
}

// WrongContent is an object whose data cannot be read, or does not match its ETag, checksum or
// size.
type WrongContent struct {
	Bucket  string `json:"bucket"`  // bucket name
	Key     string `json:"key"`     // object key
	Version string `json:"version"` // version ID
	Kind    string `json:"kind"`    // the check that failed: etag, checksum, "part etag", "part checksum", size or unread
	Text    string `json:"text"`    // description of the problem
}

// ContentsAnswer has the totals of verify/contents.
type ContentsAnswer struct {
	Buckets int64 `json:"buckets"`    // buckets checked
	Objects int64 `json:"objects"`    // objects checked
	Bytes   int64 `json:"bytes_read"` // bytes read
	Wrong   int64 `json:"wrong"`      // objects that failed the check
	Unread  int64 `json:"unread"`     // objects that could not be read completely
	Changed int64 `json:"changed"`    // objects that were overwritten or deleted during the check
	Sealed  int64 `json:"sealed"`     // objects skipped because they are encrypted with customer keys (SSE-C)
}

// RepairRequest has the options of a repair.
type RepairRequest struct {
	DryRun bool `json:"dry_run"` // list the replicas to repair, without repairing them
}

// RepairEvent is one event of a repair. Exactly one of its fields is set.
type RepairEvent struct {
	Missing  *RepairMissing `json:"missing,omitempty"`  // a replica to repair
	Progress *RepairAnswer  `json:"progress,omitempty"` // the totals so far
}

// RepairMissing is a replica that needs repair.
type RepairMissing struct {
	Blob    string `json:"blob"`     // blob ID
	Volume  uint32 `json:"volume"`   // volume number
	Reason  string `json:"reason"`   // why the replica needs repair: unconfirmed, damaged or lost
	SinceMs int64  `json:"since_ms"` // when the problem was found, in Unix milliseconds
}

// RepairAnswer reports the progress of a repair.
type RepairAnswer struct {
	Missing      uint64 `json:"missing"`      // replicas left to repair
	Copied       int64  `json:"copied"`       // replicas restored since the operation started
	CopiedBytes  int64  `json:"copied_bytes"` // bytes copied since the operation started
	Unrepairable int    `json:"unrepairable"` // replicas that have no intact source, or that their volume rejects
	VolumesAway  int    `json:"volumes_away"` // unreachable volumes
	Unreadable   int    `json:"unreadable"`   // shards and erasure-coded groups with too few reachable volumes to be read or repaired
}

// CompactRequest selects the segments that a compaction rewrites.
type CompactRequest struct {
	Dead    float64 `json:"dead"`              // minimum fraction of deleted data in a segment, up to 1; 0 means 0.2
	Volume  uint32  `json:"volume"`            // compact only this volume; 0 means all
	Unnamed bool    `json:"unnamed,omitempty"` // let volumes delete the unreferenced blobs that are kept after a restore
}

// Check refuses a fraction of deleted data that is not between 0 and 1.
func (r *CompactRequest) Check() error {
	if !(r.Dead >= 0 && r.Dead <= 1) {
		return errs.E(Compact.Name, errs.Invalid, "dead is %v; allowed are 0 to 1", r.Dead)
	}
	return nil
}

// CompactAnswer has the result of a compaction on each volume.
type CompactAnswer struct {
	Volumes     []CompactVolume `json:"volumes"`              // the result for each volume
	QueuedBytes uint64          `json:"queued_bytes"`         // deleted bytes that are still kept for readers, counting one replica
	KeptBytes   uint64          `json:"kept_bytes,omitempty"` // bytes of deleted and overwritten objects that soft delete keeps
	QueuedDueMs int64           `json:"queued_due_ms"`        // latest time by which the queued bytes can be compacted, in Unix milliseconds
}

// CompactVolume is the result of a compaction on one volume. It is also sent as an event when that
// volume is done.
type CompactVolume struct {
	Volume      uint32 `json:"volume"`          // volume number
	Segments    int64  `json:"segments"`        // segments deleted
	CopiedBytes int64  `json:"copied_bytes"`    // live bytes rewritten
	FreedBytes  int64  `json:"freed_bytes"`     // disk space reclaimed, less the space of the new segments
	Error       string `json:"error,omitempty"` // why the compaction of this volume failed
}
