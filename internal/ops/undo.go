package ops

import (
	"reflect"
	"slices"
	"strconv"
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
)

// The policy actions of soft delete. The callers of any account may use them on that account's
// buckets.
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
	UndoChanges = newOp[ChangeGroupsRequest, ChangeGroupsAnswer](Spec{
		Name: "undo/changes", Kind: Ask, Place: Gateway, Right: RightUndoRead,
		Description: "Returns a page of the recent deletions and overwrites under a prefix, grouped by caller and time.",
	})
	UndoMark = newOp[UndoMarkRequest, UndoMarkAnswer](Spec{
		Name: "undo/mark", Kind: Ask, Place: Gateway, Right: RightUndoRestore,
		Description: "Returns the present as an exact moment. It fails if the caller could not restore the given keys to that moment.",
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

// UndoStatusRequest requests a page of buckets with their soft delete state.
type UndoStatusRequest struct {
	Bucket  string `json:"bucket,omitempty"`  // name of the bucket; absent for all buckets
	Deleted bool   `json:"deleted,omitempty"` // only buckets that were deleted
	After   string `json:"after,omitempty"`   // only bucket names that sort after this one
}

// UndoStatusAnswer is a page of buckets with their soft delete periods and the size of their
// history.
type UndoStatusAnswer struct {
	DefaultSeconds uint32        `json:"default_seconds"` // the store's soft delete period; 0 means off
	Buckets        []BucketState `json:"buckets"`         // the buckets, deleted ones included; never null
	Next           string        `json:"next,omitempty"`  // value of the request field after for the next page; absent on the last page

	Erased *UndoErased `json:"erased,omitempty"` // the data that a shorter period erases; only from undo/set, and absent if no period gets shorter
}

// UndoErased counts the kept objects that a shorter soft delete period erases immediately.
type UndoErased struct {
	Buckets int    `json:"buckets"` // number of buckets whose period gets shorter
	Objects uint64 `json:"objects"` // number of kept objects that are older than the new period
	Bytes   uint64 `json:"bytes"`   // total size of these objects
}

// BucketState is the soft delete period of a bucket and the size of its history.
type BucketState struct {
	Bucket        string `json:"bucket"`               // name of the bucket
	Seconds       uint32 `json:"seconds"`              // the bucket's soft delete period; 0 means off
	Own           bool   `json:"own"`                  // whether the bucket has a period of its own, instead of the default
	OldestMs      int64  `json:"oldest_ms,omitempty"`  // oldest time that can be read; absent if soft delete is off
	Oldest        string `json:"oldest,omitempty"`     // the exact oldest moment; it distinguishes this bucket from deleted buckets of the same name
	Origin        bool   `json:"origin,omitempty"`     // whether the bucket has an origin, and therefore keeps no history
	Objects       uint64 `json:"objects"`              // number of kept objects
	Bytes         uint64 `json:"bytes"`                // size of the kept objects on volumes
	MetadataBytes uint64 `json:"metadata_bytes"`       // size of the kept objects in the metadata
	SnapshotBytes uint64 `json:"snapshot_bytes"`       // size of the objects that only snapshots hold
	Shortened     bool   `json:"shortened,omitempty"`  // whether lack of space has cut the period short
	DeletedMs     int64  `json:"deleted_ms,omitempty"` // when the bucket was deleted; absent if it exists
	SnapshotCount uint32 `json:"snapshot_count"`       // number of snapshots
}

// Snapshot is a named moment of a bucket.
type Snapshot struct {
	Name   string `json:"name"`              // name of the snapshot
	Alias  string `json:"alias"`             // name of the read-only bucket that shows the snapshot
	TimeMs int64  `json:"time_ms,omitempty"` // time of the snapshot's moment; absent if it was taken at the ID of a restore job
}

// SnapshotListRequest asks for the snapshots of a bucket.
type SnapshotListRequest struct {
	Bucket string `json:"bucket"` // name of the bucket
}

// SnapshotListAnswer has the snapshots of a bucket.
type SnapshotListAnswer struct {
	Snapshots []Snapshot `json:"snapshots"` // the snapshots, oldest first; never null
}

// DeletedRequest asks for a page of the deleted objects that an undelete would bring back.
type DeletedRequest struct {
	Bucket    string `json:"bucket"`              // name of the bucket, which may be deleted
	Prefix    string `json:"prefix,omitempty"`    // only keys with this prefix
	Delimiter string `json:"delimiter,omitempty"` // groups keys into prefixes, as in ListObjects
	Token     string `json:"token,omitempty"`     // value of the field next in the previous page
	Limit     uint32 `json:"limit,omitempty"`     // maximum number of objects and prefixes in the page; defaults to the limit of 1,000
}

// DeletedAnswer is a page of deleted objects.
type DeletedAnswer struct {
	Objects  []DeletedObject `json:"objects"`        // the deleted objects, sorted by key; never null, but may be empty before the last page
	Prefixes []string        `json:"prefixes"`       // common prefixes that have deleted objects; never null
	Next     string          `json:"next,omitempty"` // token for the next page; absent on the last page
}

// DeletedObject is the last object that a key had before it was deleted.
type DeletedObject struct {
	Key       string `json:"key"`                  // object key
	Size      uint64 `json:"size"`                 // size of the object
	DeletedMs int64  `json:"deleted_ms"`           // when the object was deleted
	AccessKey string `json:"access_key,omitempty"` // access key that deleted the object; absent for lifecycle rules and anonymous requests
	User      string `json:"user,omitempty"`       // user or role that deleted the object, as NAME:ACCOUNT
	Lifecycle bool   `json:"lifecycle,omitempty"`  // whether a lifecycle rule deleted the object
	Alias     string `json:"alias"`                // name of a read-only bucket that has the object
}

// SnapshotRequest names a snapshot.
type SnapshotRequest struct {
	Bucket string `json:"bucket"`       // name of the bucket
	Name   string `json:"name"`         // name of the snapshot
	At     string `json:"at,omitempty"` // moment of a new snapshot; defaults to the present
}

// UndoSetRequest sets a soft delete period.
type UndoSetRequest struct {
	Bucket string `json:"bucket,omitempty"` // name of the bucket; absent for the store's default, which only root may set
	Period string `json:"period"`           // a duration such as 24h, off, or default to make a bucket use the store's period

	DryRun bool `json:"dry_run,omitempty"` // only report what the period would erase
}

// UndoPurgeRequest erases deleted and overwritten objects that soft delete keeps.
type UndoPurgeRequest struct {
	Bucket string `json:"bucket,omitempty"` // name of the bucket, which may be deleted
	All    bool   `json:"all,omitempty"`    // purge all buckets of the store instead of one; only root may do so
	Prefix string `json:"prefix,omitempty"` // only keys with this prefix
	Exact  bool   `json:"exact,omitempty"`  // only the key that equals the prefix
}

// Check requires either a bucket or All, so that an omitted bucket cannot purge the whole store. It
// also refuses a prefix without a bucket, and Exact without a prefix.
func (q *UndoPurgeRequest) Check() error {
	if q.All == (q.Bucket != "") {
		return errs.E(UndoPurge.Name, errs.Invalid, "name either a bucket or all")
	}
	if (q.All && q.Prefix != "") || (q.Exact && q.Prefix == "") {
		return errs.E(UndoPurge.Name, errs.Invalid, "a prefix needs a bucket, and exact needs a key: name BUCKET/KEY")
	}
	return nil
}

// UndoPurgeAnswer counts the objects that a purge has erased.
type UndoPurgeAnswer struct {
	Objects   uint64 `json:"objects"`   // number of kept objects that were erased
	Bytes     uint64 `json:"bytes"`     // size of the erased objects on volumes
	Snapshots uint32 `json:"snapshots"` // number of snapshots, which still hold their objects

	Left  uint64   `json:"left,omitempty"`  // number of kept objects that remain; only if a prefix was given
	Notes []string `json:"notes,omitempty"` // where copies of the objects may still exist
}

// UndoEraseRequest removes purged objects from the store's files. It selects the same keys as the
// preceding purge.
type UndoEraseRequest struct {
	Bucket string `json:"bucket,omitempty"`  // name of the bucket, which need not exist any more
	All    bool   `json:"all,omitempty"`     // erase in all buckets of the store instead of one
	Prefix string `json:"prefix,omitempty"`  // only keys with this prefix
	Exact  bool   `json:"exact,omitempty"`   // only the key that equals the prefix
	DryRun bool   `json:"dry_run,omitempty"` // change nothing, and return only the fields paused and shared; for use before the purge
}

// Check applies the same rules as UndoPurgeRequest.Check.
func (q *UndoEraseRequest) Check() error {
	return (&UndoPurgeRequest{Bucket: q.Bucket, All: q.All, Prefix: q.Prefix, Exact: q.Exact}).Check()
}

// UndoEraseEvent reports the progress of an erasure.
type UndoEraseEvent struct {
	Step string `json:"step"` // the step that is beginning
}

// UndoEraseAnswer is the result of an erasure.
type UndoEraseAnswer struct {
	Left         []string `json:"left,omitempty"`      // places that may still hold purged objects, and why; absent if the erasure is complete
	Paused       bool     `json:"paused,omitempty"`    // whether nothing was done because the store is paused after a restore
	Coordinators int      `json:"coordinators"`        // number of coordinators whose files were replaced
	Volumes      int      `json:"volumes"`             // number of volumes that were reached
	Shared       []string `json:"shared,omitempty"`    // other objects that share data with the purged ones, and so keep it alive; only in a dry run
	Existing     uint64   `json:"existing,omitempty"`  // number of objects, versions and delete markers that still exist; only if a prefix was given
	Hidden       uint64   `json:"hidden,omitempty"`    // number of noncurrent versions of deleted keys, which still have their data
	Undecided    int      `json:"undecided,omitempty"` // number of blobs of failed or running writes, which are not erased
}

// RestoreRequest selects the changes that a restore reverts.
type RestoreRequest struct {
	Bucket    string `json:"bucket,omitempty"`     // name of the bucket, which may be deleted; absent for all buckets
	Prefix    string `json:"prefix,omitempty"`     // only keys with this prefix
	Exact     bool   `json:"exact,omitempty"`      // only the key that equals the prefix
	To        string `json:"to,omitempty"`         // moment to return to; for an undelete, the moment of the oldest deletion to undo
	Until     string `json:"until,omitempty"`      // moment from which later changes are kept; defaults to the present
	AccessKey string `json:"access_key,omitempty"` // only changes made with this access key
	User      string `json:"user,omitempty"`       // only changes made by this user or role
	Undelete  bool   `json:"undelete,omitempty"`   // only bring back the last object of each key that has been deleted
	Partial   bool   `json:"partial,omitempty"`    // if the moment is no longer kept, restore the oldest one and delete nothing

	Lifecycle   bool `json:"lifecycle,omitempty"`    // only changes made by lifecycle rules
	AllAccounts bool `json:"all_accounts,omitempty"` // lets the store's root restore the buckets of other accounts

	Group    string   `json:"group,omitempty"`    // only the changes of this group from undo/changes; replaces the moments and the caller
	WithNew  bool     `json:"with_new,omitempty"` // with group: also delete the objects that its caller created between its first and last change
	Keys     []string `json:"keys,omitempty"`     // only these keys and those under prefixes, instead of prefix; 5,000 names and 256 KiB in all
	Prefixes []string `json:"prefixes,omitempty"` // only keys with one of these prefixes, and those in keys
	Own      bool     `json:"own,omitempty"`      // only changes of objects that were made with the credentials of this request
	KeepNew  bool     `json:"keep_new,omitempty"` // only deletions and overwrites; objects that were created stay
}

// Check refuses an incomplete request.
func (q *RestoreRequest) Check() error {
	switch {
	case q.To == "" && !q.Undelete && q.Group == "":
		return errs.E(UndoRestore.Name, errs.Invalid, "a restore needs the moment to return to")
	case q.Bucket == "" && q.Prefix != "":
		return errs.E(UndoRestore.Name, errs.Invalid, "a prefix needs a bucket")
	case q.Exact && q.Prefix == "":
		return errs.E(UndoRestore.Name, errs.Invalid, "exact needs a key: name BUCKET/KEY")
	case q.WithNew && (q.Group == "" || q.KeepNew):
		return errs.E(UndoRestore.Name, errs.Invalid, "with_new needs a group, and contradicts keep_new")
	case q.Lifecycle && (q.AccessKey != "" || q.User != ""):
		return errs.E(UndoRestore.Name, errs.Invalid, "lifecycle rules have no access key and no user: select one or the other")
	}
	return q.checkNarrowed()
}

// Narrowed reports whether the request selects only some keys or changes.
func (q *RestoreRequest) Narrowed() bool {
	return q.Group != "" || q.namesKeys() || q.Own || q.KeepNew
}

// namesKeys reports whether the request has a list of keys or of prefixes, even an empty one.
func (q *RestoreRequest) namesKeys() bool { return q.Keys != nil || q.Prefixes != nil }

func (q *RestoreRequest) checkNarrowed() error {
	named := q.namesKeys()
	// A group determines all three of these itself.
	selectsMoments := q.To != "" || q.Until != ""
	selectsCaller := q.Filtered() || q.Own
	selectsKeys := q.Undelete || q.Exact || named
	switch {
	case q.Narrowed() && q.Bucket == "":
		return errs.E(UndoRestore.Name, errs.Invalid, "the request names no bucket")
	case q.Group != "" && (selectsMoments || selectsCaller || selectsKeys):
		return errs.E(UndoRestore.Name, errs.Invalid, "a group has its own moments, caller and keys: name only its bucket and prefix")
	case q.Own && q.Filtered():
		return errs.E(UndoRestore.Name, errs.Invalid, "own selects the caller: leave out the access key, the user and lifecycle")
	case named && (q.Prefix != "" || len(q.Keys)+len(q.Prefixes) == 0 || slices.Contains(q.Keys, "")):
		return errs.E(UndoRestore.Name, errs.Invalid, "keys and prefixes replace prefix, and need at least one entry; a key cannot be empty")
	case !object.RestoreNamesFit(q.Keys, q.Prefixes):
		return errs.E(UndoRestore.Name, errs.Invalid, "a restore names at most %d keys and prefixes with %d KiB in all: select fewer, or their folder",
			object.RestoreNamesMax, object.RestoreNameBytesMax>>10)
	}
	return nil
}

// Filtered reports whether the restore selects changes by their author: an access key, a user or
// lifecycle rules.
func (q *RestoreRequest) Filtered() bool { return q.AccessKey != "" || q.User != "" || q.Lifecycle }

// RestoreReport has the response fields that a restore and its plan share.
type RestoreReport struct {
	Skipped   []SkippedBucket  `json:"skipped,omitempty"`   // buckets that cannot be restored
	Notes     []string         `json:"notes,omitempty"`     // further information for the caller
	Settings  []SettingChange  `json:"settings,omitempty"`  // changes of bucket configuration that the request selects
	Unmatched bool             `json:"unmatched,omitempty"` // whether the access key, user or lifecycle filter selects no change
	Shortened bool             `json:"shortened,omitempty"` // whether lack of space has dropped deleted objects of a bucket before their period ended; only for an undelete
	Callers   []ChangingCaller `json:"callers,omitempty"`   // the 20 callers that made the most changes; only if unmatched is true
}

// SettingChange is a part of a bucket's configuration that has changed since the moment of a
// restore.
type SettingChange struct {
	Bucket    string `json:"bucket"`               // name of the bucket
	Setting   string `json:"setting"`              // name of the setting, such as policy, lifecycle, versioning, object-lock or quota
	TimeMs    int64  `json:"time_ms,omitempty"`    // when the setting was last changed; absent if that is not recorded
	AccessKey string `json:"access_key,omitempty"` // access key that last changed the setting
	User      string `json:"user,omitempty"`       // user or role that last changed the setting, as NAME:ACCOUNT
	Remains   string `json:"remains,omitempty"`    // why the change is not reverted, or only in part; absent if it is fully reverted
}

// ChangingCaller is a caller that has changed a bucket, with the number of its changes.
type ChangingCaller struct {
	AccessKey string `json:"access_key,omitempty"` // the caller's access key; absent for lifecycle rules, TTLs and anonymous requests
	User      string `json:"user,omitempty"`       // the caller's user or role, as NAME:ACCOUNT
	Lifecycle bool   `json:"lifecycle,omitempty"`  // whether this entry counts the changes of lifecycle rules
	Changes   uint64 `json:"changes"`              // number of changes
}

// RestoreCounts counts what a restore does.
type RestoreCounts struct {
	Examined    uint64 `json:"examined"`    // keys that were examined
	Undeleted   uint64 `json:"undeleted"`   // deleted objects that are brought back
	Reverted    uint64 `json:"reverted"`    // objects that are replaced by an earlier one
	Deleted     uint64 `json:"deleted"`     // objects that are deleted because they did not exist at the moment
	Versions    uint64 `json:"versions"`    // removed versions and delete markers that are brought back
	Conflicts   uint64 `json:"conflicts"`   // keys that stay as they are because of a later change
	Public      uint64 `json:"public"`      // objects that are brought back with a public ACL
	Unencrypted uint64 `json:"unencrypted"` // unencrypted objects that replace encrypted ones
}

// Change is how a key differs between two states of a bucket.
type Change struct {
	Key       string `json:"key"`                  // object key
	Kind      string `json:"kind"`                 // added, modified or deleted; in a plan also versions or conflict
	Size      uint64 `json:"size"`                 // size of the object in the second state, or else in the first
	ETag      string `json:"etag,omitempty"`       // ETag of that object, in a plan or a difference
	TimeMs    int64  `json:"time_ms,omitempty"`    // when the key was changed
	AccessKey string `json:"access_key,omitempty"` // access key that made the change; absent for lifecycle rules and anonymous requests
	User      string `json:"user,omitempty"`       // user or role that made the change, as NAME:ACCOUNT
	Lifecycle bool   `json:"lifecycle,omitempty"`  // whether a lifecycle rule made the change
}

// RestorePlan describes the changes that a restore would make.
type RestorePlan struct {
	Buckets []BucketPlan `json:"buckets"` // one plan for each bucket that may change; never null
	RestoreReport
}

// BucketPlan describes the changes that a restore would make to one bucket.
type BucketPlan struct {
	Bucket    string        `json:"bucket"`              // name of the bucket
	Recreate  bool          `json:"recreate,omitempty"`  // whether the deleted bucket is created again
	Partial   bool          `json:"partial,omitempty"`   // whether the moment is no longer kept
	Retention bool          `json:"retention,omitempty"` // whether restored objects get the bucket's default retention
	Lifecycle bool          `json:"lifecycle,omitempty"` // whether lifecycle rules may expire restored objects again
	Counts    RestoreCounts `json:"counts"`              // what the restore would do
	Changes   []Change      `json:"changes"`             // the first 1,000 keys that the restore would change, or skip as conflicts; never null
}

// SkippedBucket is a bucket that a restore of all buckets leaves out.
type SkippedBucket struct {
	Bucket string `json:"bucket"` // name of the bucket
	Reason string `json:"reason"` // why the bucket is left out
}

// RestoreJobsRequest names restore jobs.
type RestoreJobsRequest struct {
	IDs []string `json:"ids,omitempty"` // IDs of the jobs; absent to list all
}

// RestoreJobs lists point-in-time restore jobs.
type RestoreJobs struct {
	Jobs []RestoreJob `json:"jobs"` // the jobs, oldest first; never null
	RestoreReport
}

// RestoreJob is the restore of one bucket.
type RestoreJob struct {
	ID         string        `json:"id"`                   // ID of the job; used as a moment, it names the state before the job
	Bucket     string        `json:"bucket"`               // name of the bucket
	Prefix     string        `json:"prefix,omitempty"`     // prefix of the keys
	State      string        `json:"state"`                // running, waiting, done, failed or canceled
	Error      string        `json:"error,omitempty"`      // why the job is waiting or has failed
	Incomplete bool          `json:"incomplete,omitempty"` // whether some of the history that the job needed was no longer kept
	Counts     RestoreCounts `json:"counts"`               // what the job has done
	Conflicts  []string      `json:"conflicts,omitempty"`  // the first keys that stay as they are because of a later change
	StartedMs  int64         `json:"started_ms"`           // when the job started
	EndedMs    int64         `json:"ended_ms,omitempty"`   // when the job ended

	Narrowed bool `json:"narrowed,omitempty"` // whether the job reverts only a group of changes or a selection of the keys under prefix
}

// DiffRequest asks for a page of the keys that differ between two moments.
type DiffRequest struct {
	Bucket string `json:"bucket"`           // name of the bucket
	Prefix string `json:"prefix,omitempty"` // only keys with this prefix
	From   string `json:"from"`             // the first moment
	To     string `json:"to,omitempty"`     // the second moment; defaults to the present
	After  string `json:"after,omitempty"`  // only keys after this one
}

// DiffAnswer is a page of changes.
type DiffAnswer struct {
	Changes []Change     `json:"changes"`        // the changes, sorted by key; never null, but may be empty before the last page
	Next    *DiffRequest `json:"next,omitempty"` // request for the next page; absent on the last page
}

// StatusSoftDelete has the totals of soft delete for the whole store.
type StatusSoftDelete struct {
	DefaultSeconds uint32 `json:"default_seconds"`     // the store's soft delete period; 0 means off
	Objects        uint64 `json:"objects"`             // number of kept objects
	Bytes          uint64 `json:"bytes"`               // size of the kept objects on volumes
	MetadataBytes  uint64 `json:"metadata_bytes"`      // size of the kept objects in the metadata
	SnapshotBytes  uint64 `json:"snapshot_bytes"`      // size of the objects that only snapshots hold
	RestoreJobs    uint64 `json:"restore_jobs"`        // restore jobs that have not ended
	Evicted        uint64 `json:"evicted,omitempty"`   // number of kept objects that were ever dropped for lack of space
	Shortened      int    `json:"shortened,omitempty"` // number of buckets whose period is cut short for lack of space
}

// PeriodText formats a soft delete period, such as "24h", "7d" or "off".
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
