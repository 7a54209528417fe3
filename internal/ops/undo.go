package ops

import (
	"reflect"
	"strconv"
	"time"

	"minikv/internal/errs"
)

// The policy actions of soft delete. Callers of every account may use them on its own buckets.
const (
	RightUndoRead      = "undo:Read"
	RightUndoRestore   = "undo:Restore"
	RightUndoConfigure = "undo:Configure"
)

// Operations of soft delete and point-in-time restore.
var (
	UndoStatus = newOp[UndoStatusRequest, UndoStatusAnswer](Spec{
		Name: "undo/status", Kind: Ask, Place: Gateway, Right: RightUndoRead,
		Description: "Returns the soft delete periods and what is kept, for a page of the buckets, deleted ones included.",
	})
	UndoDeleted = newOp[DeletedRequest, DeletedAnswer](Spec{
		Name: "undo/deleted", Kind: Ask, Place: Gateway, Right: RightUndoRead,
		Description: "Returns a page of the deleted objects under a prefix that an undelete would bring back.",
	})
	UndoDiff = newOp[DiffRequest, DiffAnswer](Spec{
		Name: "undo/diff", Kind: Ask, Place: Gateway, Right: RightUndoRead,
		Description: "Returns a page of the keys that differ between two moments of a bucket.",
	})
	UndoPlan = newOp[RestoreRequest, RestorePlan](Spec{
		Name: "undo/plan", Kind: Ask, Place: Gateway, Right: RightUndoRead, Timeout: time.Hour,
		Description: "Returns what a point-in-time restore or an undelete would do, without changing anything.",
	})
	UndoJobs = newOp[RestoreJobsRequest, RestoreJobs](Spec{
		Name: "undo/jobs", Kind: Ask, Place: Gateway, Right: RightUndoRead,
		Description: "Returns restore jobs and their progress.",
	})
	UndoRestore = newOp[RestoreRequest, RestoreJobs](Spec{
		Name: "undo/restore", Kind: Do, Place: Gateway, Right: RightUndoRestore, Timeout: time.Hour,
		Description: "Starts a point-in-time restore or an undelete, with one job for each bucket.",
	})
	UndoCancel = newOp[RestoreJobsRequest, RestoreJobs](Spec{
		Name: "undo/cancel", Kind: Do, Place: Gateway, Right: RightUndoRestore,
		Description: "Stops restore jobs. What they have done stays.",
	})
	UndoSet = newOp[UndoSetRequest, UndoStatusAnswer](Spec{
		Name: "undo/set", Kind: Do, Place: Gateway, Right: RightUndoConfigure,
		Description: "Sets the soft delete period of a bucket, or the store's default.",
	})
	UndoPurge = newOp[UndoPurgeRequest, UndoPurgeAnswer](Spec{
		Name: "undo/purge", Kind: Do, Place: Gateway, Right: RightUndoConfigure, Timeout: time.Hour,
		Description: "Erases what soft delete keeps, except for snapshots. This cannot be undone.",
	})
	UndoErase = newOp[UndoEraseRequest, UndoEraseAnswer](Spec{
		Name: "undo/erase", Kind: Job, Timeout: JobMax,
		Event:       reflect.TypeFor[UndoEraseEvent](),
		Description: "Removes the objects that `undo/purge` has dropped from the files of all coordinators and volumes.",
	})
	SnapshotList = newOp[SnapshotListRequest, SnapshotListAnswer](Spec{
		Name: "snapshot/list", Kind: Ask, Place: Gateway, Right: RightUndoRead,
		Description: "Returns the snapshots of a bucket.",
	})
	SnapshotAdd = newOp[SnapshotRequest, Snapshot](Spec{
		Name: "snapshot/add", Kind: Do, Place: Gateway, Right: RightUndoConfigure,
		Description: "Creates a named snapshot of a bucket.",
	})
	SnapshotRemove = newOp[SnapshotRequest, Snapshot](Spec{
		Name: "snapshot/remove", Kind: Do, Place: Gateway, Right: RightUndoConfigure,
		Description: "Removes a snapshot of a bucket.",
	})
)

// UndoStatusRequest asks for a page of what buckets keep.
type UndoStatusRequest struct {
	Bucket  string `json:"bucket,omitempty"`  // name of the bucket; absent for all buckets
	Deleted bool   `json:"deleted,omitempty"` // only buckets that were deleted
	After   string `json:"after,omitempty"`   // only names after this one
}

// UndoStatusAnswer is what soft delete keeps.
type UndoStatusAnswer struct {
	DefaultSeconds uint32        `json:"default_seconds"` // the store's soft delete period; 0 is off
	Buckets        []BucketState `json:"buckets"`         // the buckets, deleted ones included; never null
	Next           string        `json:"next,omitempty"`  // after of the next page; absent after the last

	Erased *UndoErased `json:"erased,omitempty"` // of undo/set: what a shorter period erases; absent if no period gets shorter
}

// UndoErased is what a shorter period erases at once.
type UndoErased struct {
	Buckets int    `json:"buckets"` // number of buckets whose period gets shorter
	Objects uint64 `json:"objects"` // number of kept objects that are older than the new period
	Bytes   uint64 `json:"bytes"`   // sum of their sizes
}

// BucketState is what soft delete keeps of a bucket.
type BucketState struct {
	Bucket        string `json:"bucket"`               // name of the bucket
	Seconds       uint32 `json:"seconds"`              // its soft delete period; 0 is off
	Own           bool   `json:"own"`                  // whether it has a period of its own, instead of the default
	OldestMs      int64  `json:"oldest_ms,omitempty"`  // oldest time that can be read; absent if soft delete is off
	Oldest        string `json:"oldest,omitempty"`     // oldest moment, exactly; it selects this bucket among deleted ones of its name
	Origin        bool   `json:"origin,omitempty"`     // whether it has an origin, and therefore keeps nothing
	Objects       uint64 `json:"objects"`              // number of kept objects
	Bytes         uint64 `json:"bytes"`                // their size on volumes
	MetadataBytes uint64 `json:"metadata_bytes"`       // their size in the metadata
	SnapshotBytes uint64 `json:"snapshot_bytes"`       // size of the objects that only snapshots hold
	Shortened     bool   `json:"shortened,omitempty"`  // whether lack of space has cut the period short
	DeletedMs     int64  `json:"deleted_ms,omitempty"` // when the bucket was deleted; absent if it exists
	SnapshotCount uint32 `json:"snapshot_count"`       // number of snapshots
}

// Snapshot is a named moment of a bucket.
type Snapshot struct {
	Name   string `json:"name"`              // name of the snapshot
	Alias  string `json:"alias"`             // name of the read-only bucket that shows it
	TimeMs int64  `json:"time_ms,omitempty"` // its time; absent if it was taken at the id of a restore job
}

// SnapshotListRequest asks for the snapshots of a bucket.
type SnapshotListRequest struct {
	Bucket string `json:"bucket"` // name of the bucket
}

// SnapshotListAnswer has the snapshots of a bucket.
type SnapshotListAnswer struct {
	Snapshots []Snapshot `json:"snapshots"` // oldest first; never null
}

// DeletedRequest asks for a page of the deleted objects that an undelete would bring back.
type DeletedRequest struct {
	Bucket    string `json:"bucket"`              // name of the bucket, which may be deleted
	Prefix    string `json:"prefix,omitempty"`    // only keys with this prefix
	Delimiter string `json:"delimiter,omitempty"` // groups keys into prefixes, as in ListObjects
	Token     string `json:"token,omitempty"`     // next of the previous page
	Limit     uint32 `json:"limit,omitempty"`     // most objects and prefixes in the page; absent for the maximum of 1,000
}

// DeletedAnswer is a page of deleted objects.
type DeletedAnswer struct {
	Objects  []DeletedObject `json:"objects"`        // by key; never null, but may be empty before the last page
	Prefixes []string        `json:"prefixes"`       // common prefixes that have deleted objects; never null
	Next     string          `json:"next,omitempty"` // token of the next page; absent after the last
}

// DeletedObject is the last object of a key that has none.
type DeletedObject struct {
	Key       string `json:"key"`                  // the key
	Size      uint64 `json:"size"`                 // size of the object
	DeletedMs int64  `json:"deleted_ms"`           // when it was deleted
	AccessKey string `json:"access_key,omitempty"` // access key that deleted it; absent for lifecycle rules and anonymous requests
	User      string `json:"user,omitempty"`       // user or role that deleted it, as NAME:ACCOUNT
	Lifecycle bool   `json:"lifecycle,omitempty"`  // whether a lifecycle rule deleted it
	Alias     string `json:"alias"`                // name of a read-only bucket that has the object
}

// SnapshotRequest names a snapshot.
type SnapshotRequest struct {
	Bucket string `json:"bucket"`       // name of the bucket
	Name   string `json:"name"`         // name of the snapshot
	At     string `json:"at,omitempty"` // moment of a new snapshot; absent for now
}

// UndoSetRequest sets a soft delete period.
type UndoSetRequest struct {
	Bucket string `json:"bucket,omitempty"` // name of the bucket; absent for the store's default, which only root may set
	Period string `json:"period"`           // a duration such as 24h, off, or default for a bucket

	DryRun bool `json:"dry_run,omitempty"` // only report what the period would erase
}

// UndoPurgeRequest erases what soft delete keeps.
type UndoPurgeRequest struct {
	Bucket string `json:"bucket,omitempty"` // name of the bucket, which may be deleted
	All    bool   `json:"all,omitempty"`    // instead: all buckets of the store, which only root may purge
	Prefix string `json:"prefix,omitempty"` // only keys with this prefix
	Exact  bool   `json:"exact,omitempty"`  // only the key that equals the prefix
}

// Check refuses a request that names no bucket by mistake.
func (q *UndoPurgeRequest) Check() error {
	if q.All == (q.Bucket != "") {
		return errs.E(UndoPurge.Name, errs.Invalid, "name either a bucket or all")
	}
	if q.All && q.Prefix != "" || q.Exact && q.Prefix == "" {
		return errs.E(UndoPurge.Name, errs.Invalid, "a prefix needs a bucket, and exact needs a key: name BUCKET/KEY")
	}
	return nil
}

// UndoPurgeAnswer is what a purge has erased.
type UndoPurgeAnswer struct {
	Objects   uint64 `json:"objects"`   // number of objects that were kept
	Bytes     uint64 `json:"bytes"`     // their size on volumes
	Snapshots uint32 `json:"snapshots"` // number of snapshots, which still hold their objects

	Left  uint64   `json:"left,omitempty"`  // with a prefix: number of kept objects that stay
	Notes []string `json:"notes,omitempty"` // where the objects may still be
}

// UndoEraseRequest removes purged objects from the store's files. It names the keys of the purge.
type UndoEraseRequest struct {
	Bucket string `json:"bucket,omitempty"`  // name of the bucket, which need not exist any more
	All    bool   `json:"all,omitempty"`     // instead: all buckets of the store
	Prefix string `json:"prefix,omitempty"`  // only keys with this prefix
	Exact  bool   `json:"exact,omitempty"`   // only the key that equals the prefix
	DryRun bool   `json:"dry_run,omitempty"` // before the purge: change nothing, and return only paused and shared
}

// Check refuses what a purge refuses.
func (q *UndoEraseRequest) Check() error {
	return (&UndoPurgeRequest{Bucket: q.Bucket, All: q.All, Prefix: q.Prefix, Exact: q.Exact}).Check()
}

// UndoEraseEvent reports the progress of an erasure.
type UndoEraseEvent struct {
	Step string `json:"step"` // what begins now
}

// UndoEraseAnswer is the result of an erasure.
type UndoEraseAnswer struct {
	Left         []string `json:"left,omitempty"`      // what may still have purged objects, and why; absent if the erasure is complete
	Paused       bool     `json:"paused,omitempty"`    // nothing was done, because the store is paused after a restore
	Coordinators int      `json:"coordinators"`        // number of coordinators whose files were replaced
	Volumes      int      `json:"volumes"`             // number of volumes that were reached
	Shared       []string `json:"shared,omitempty"`    // of a dry run: the other objects that keep data which the purge would drop
	Existing     uint64   `json:"existing,omitempty"`  // with a prefix: number of objects, versions and delete markers that exist
	Hidden       uint64   `json:"hidden,omitempty"`    // versions of deleted keys, which still have their data
	Undecided    int      `json:"undecided,omitempty"` // number of blobs of failed or running writes, which stay
}

// RestoreRequest selects the changes that a restore reverts.
type RestoreRequest struct {
	Bucket    string `json:"bucket,omitempty"`     // name of the bucket, which may be deleted; absent for all buckets
	Prefix    string `json:"prefix,omitempty"`     // only keys with this prefix
	Exact     bool   `json:"exact,omitempty"`      // only the key that equals the prefix
	To        string `json:"to,omitempty"`         // moment to return to; for an undelete, that of the oldest deletion
	Until     string `json:"until,omitempty"`      // moment from which on changes stay; absent for now
	AccessKey string `json:"access_key,omitempty"` // only changes made with this access key
	User      string `json:"user,omitempty"`       // only changes made by this user or role
	Undelete  bool   `json:"undelete,omitempty"`   // only give keys without an object the last one that they had
	Partial   bool   `json:"partial,omitempty"`    // if the moment is no longer kept, restore the oldest one and delete nothing

	Lifecycle   bool `json:"lifecycle,omitempty"`    // only changes made by lifecycle rules
	AllAccounts bool `json:"all_accounts,omitempty"` // lets the store's root restore the buckets of other accounts
}

// Check refuses an incomplete request.
func (q *RestoreRequest) Check() error {
	switch {
	case q.To == "" && !q.Undelete:
		return errs.E(UndoRestore.Name, errs.Invalid, "a restore needs the moment to return to")
	case q.Bucket == "" && q.Prefix != "":
		return errs.E(UndoRestore.Name, errs.Invalid, "a prefix needs a bucket")
	case q.Exact && q.Prefix == "":
		return errs.E(UndoRestore.Name, errs.Invalid, "exact needs a key: name BUCKET/KEY")
	case q.Lifecycle && (q.AccessKey != "" || q.User != ""):
		return errs.E(UndoRestore.Name, errs.Invalid, "lifecycle rules have no access key and no user: select one or the other")
	}
	return nil
}

// Filtered reports whether the restore selects changes by who has made them.
func (q *RestoreRequest) Filtered() bool { return q.AccessKey != "" || q.User != "" || q.Lifecycle }

// RestoreReport is what a plan or a restore says besides its buckets or jobs.
type RestoreReport struct {
	Skipped   []SkippedBucket  `json:"skipped,omitempty"`   // buckets that can't be restored
	Notes     []string         `json:"notes,omitempty"`     // what else the caller should know
	Settings  []SettingChange  `json:"settings,omitempty"`  // changes of bucket configuration that the request selects
	Unmatched bool             `json:"unmatched,omitempty"` // whether the access key, user or lifecycle filter selects no change
	Callers   []ChangingCaller `json:"callers,omitempty"`   // with unmatched: the 20 callers who made the most changes
}

// SettingChange is a part of a bucket's configuration that differs from what it was.
type SettingChange struct {
	Bucket    string `json:"bucket"`               // name of the bucket
	Setting   string `json:"setting"`              // such as policy, lifecycle, versioning, object-lock or quota
	TimeMs    int64  `json:"time_ms,omitempty"`    // when it was changed last; absent if that is not recorded
	AccessKey string `json:"access_key,omitempty"` // access key that changed it last
	User      string `json:"user,omitempty"`       // user or role that changed it last, as NAME:ACCOUNT
	Remains   string `json:"remains,omitempty"`    // why the change is not reverted, or not in full; absent if it is
}

// ChangingCaller is somebody who has changed a bucket.
type ChangingCaller struct {
	AccessKey string `json:"access_key,omitempty"` // absent for lifecycle rules, TTLs and anonymous requests
	User      string `json:"user,omitempty"`       // as NAME:ACCOUNT
	Lifecycle bool   `json:"lifecycle,omitempty"`  // whether it stands for the lifecycle rules
	Changes   uint64 `json:"changes"`              // number of changes
}

// RestoreCounts counts what a restore does.
type RestoreCounts struct {
	Examined    uint64 `json:"examined"`    // keys that were looked at
	Undeleted   uint64 `json:"undeleted"`   // deleted objects that return
	Reverted    uint64 `json:"reverted"`    // objects that are replaced by an earlier one
	Deleted     uint64 `json:"deleted"`     // objects that are deleted because they did not exist at the moment
	Versions    uint64 `json:"versions"`    // removed versions and delete markers that return
	Conflicts   uint64 `json:"conflicts"`   // keys that stay as they are because of a later change
	Public      uint64 `json:"public"`      // objects that return with a public ACL
	Unencrypted uint64 `json:"unencrypted"` // unencrypted objects that replace encrypted ones
}

// Change is how a key differs between two states of a bucket.
type Change struct {
	Key       string `json:"key"`                  // the key
	Kind      string `json:"kind"`                 // added, modified or deleted; in a plan also versions or conflict
	Size      uint64 `json:"size"`                 // size of the object in the second state, or else in the first
	TimeMs    int64  `json:"time_ms,omitempty"`    // when the key was changed
	AccessKey string `json:"access_key,omitempty"` // access key that changed it; absent for lifecycle rules and anonymous requests
	User      string `json:"user,omitempty"`       // user or role that changed it, as NAME:ACCOUNT
	Lifecycle bool   `json:"lifecycle,omitempty"`  // whether a lifecycle rule changed it
}

// RestorePlan is what a restore would do.
type RestorePlan struct {
	Buckets []BucketPlan `json:"buckets"` // one plan for each bucket that may change; never null
	RestoreReport
}

// BucketPlan is what a restore would do with a bucket.
type BucketPlan struct {
	Bucket    string        `json:"bucket"`              // name of the bucket
	Recreate  bool          `json:"recreate,omitempty"`  // whether the deleted bucket is created again
	Partial   bool          `json:"partial,omitempty"`   // whether the moment is no longer kept
	Retention bool          `json:"retention,omitempty"` // whether restored objects get the bucket's default retention
	Lifecycle bool          `json:"lifecycle,omitempty"` // whether lifecycle rules may expire restored objects again
	Counts    RestoreCounts `json:"counts"`              // what the restore would do
	Changes   []Change      `json:"changes"`             // the first 1,000 keys that it would change or leave alone; never null
}

// SkippedBucket is a bucket that a restore of all buckets leaves out.
type SkippedBucket struct {
	Bucket string `json:"bucket"` // name of the bucket
	Reason string `json:"reason"` // why it is left out
}

// RestoreJobsRequest names restore jobs.
type RestoreJobsRequest struct {
	IDs []string `json:"ids,omitempty"` // ids of the jobs; absent to list all
}

// RestoreJobs are restore jobs.
type RestoreJobs struct {
	Jobs []RestoreJob `json:"jobs"` // the jobs, oldest first; never null
	RestoreReport
}

// RestoreJob is the restore of one bucket.
type RestoreJob struct {
	ID         string        `json:"id"`                   // id of the job; as a moment, the state before it
	Bucket     string        `json:"bucket"`               // name of the bucket
	Prefix     string        `json:"prefix,omitempty"`     // prefix of the keys
	State      string        `json:"state"`                // running, waiting, done, failed or canceled
	Error      string        `json:"error,omitempty"`      // why it waits or has failed
	Incomplete bool          `json:"incomplete,omitempty"` // whether some of the history that it needed was gone
	Counts     RestoreCounts `json:"counts"`               // what it has done
	Conflicts  []string      `json:"conflicts,omitempty"`  // the first keys that stay as they are because of a later change
	StartedMs  int64         `json:"started_ms"`           // when it started
	EndedMs    int64         `json:"ended_ms,omitempty"`   // when it ended
}

// DiffRequest asks for a page of the keys that differ between two moments.
type DiffRequest struct {
	Bucket string `json:"bucket"`           // name of the bucket
	Prefix string `json:"prefix,omitempty"` // only keys with this prefix
	From   string `json:"from"`             // the first moment
	To     string `json:"to,omitempty"`     // the second moment; absent for now
	After  string `json:"after,omitempty"`  // only keys after this one
}

// DiffAnswer is a page of changes.
type DiffAnswer struct {
	Changes []Change     `json:"changes"`        // by key; never null, but may be empty before the last page
	Next    *DiffRequest `json:"next,omitempty"` // request for the next page; absent after the last
}

// StatusSoftDelete is what soft delete keeps in the whole store.
type StatusSoftDelete struct {
	DefaultSeconds uint32 `json:"default_seconds"`     // the store's soft delete period; 0 is off
	Objects        uint64 `json:"objects"`             // number of kept objects
	Bytes          uint64 `json:"bytes"`               // their size on volumes
	MetadataBytes  uint64 `json:"metadata_bytes"`      // their size in the metadata
	SnapshotBytes  uint64 `json:"snapshot_bytes"`      // size of the objects that only snapshots hold
	RestoreJobs    uint64 `json:"restore_jobs"`        // restore jobs that have not ended
	Evicted        uint64 `json:"evicted,omitempty"`   // number of kept objects that were ever dropped for lack of space
	Shortened      int    `json:"shortened,omitempty"` // number of buckets whose period is cut short for lack of space
}

// PeriodText shows a soft delete period, as in "24h", "7d" or "off".
func PeriodText(seconds uint32) string {
	for _, u := range []struct {
		seconds, least uint32
		unit           string
	}{{86400, 2, "d"}, {3600, 1, "h"}, {60, 1, "m"}, {1, 1, "s"}} {
		if seconds%u.seconds == 0 && seconds/u.seconds >= u.least {
			return strconv.Itoa(int(seconds/u.seconds)) + u.unit
		}
	}
	return "off"
}
