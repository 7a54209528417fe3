package ops

import (
	"reflect"
	"time"
)

// The operations on the backup repository. They use the repository in the server's settings, so no
// request can redirect the backups.
var (
	RepoInit = newOp[RepoInitRequest, RepoInitAnswer](Spec{
		Name: "repo/init", Kind: Do, Timeout: 5 * time.Minute,
		Description: "Creates the backup repository in `backup.to`, which must be empty.",
	})
	RepoBackup = newOp[RepoBackupRequest, RepoBackupAnswer](Spec{
		Name: "repo/backup", Kind: Job, Timeout: JobMax, Event: reflect.TypeFor[RepoEvent](),
		Description: "Backs up the whole store to the repository, and deletes the backups that have expired. It first waits for a running backup.",
	})
	RepoStatus = newOp[None, RepoStatusAnswer](Spec{
		Name: "repo/status", Kind: Ask, Right: RightServerInfo,
		Description: "Returns what the leader knows about the backups, without contacting the repository.",
	})
	RepoList = newOp[RepoListRequest, RepoListAnswer](Spec{
		Name: "repo/list", Kind: Ask, Timeout: 10 * time.Minute, Right: RightServerInfo,
		Description: "Reads the list of backups from the repository, and updates the status with it.",
	})
	RepoAdopt = newOp[RepoAdoptRequest, RepoListAnswer](Spec{
		Name: "repo/adopt", Kind: Do, Timeout: 10 * time.Minute,
		Description: "Makes this store the one that writes to the repository, after a restore or damage to its list of backups.",
	})
	RepoHold = newOp[RepoHoldRequest, RepoBackupInfo](Spec{
		Name: "repo/hold", Kind: Do, Timeout: 10 * time.Minute,
		Description: "Keeps a backup whatever the retention says, or releases it. It first waits for a running backup.",
	})
	RepoRestore = newOp[RepoRestoreRequest, RepoRestoreAnswer](Spec{
		Name: "repo/restore", Kind: Job, Place: Gateway, Timeout: JobMax, Event: reflect.TypeFor[RepoRestored](),
		Description: "Copies an object or a folder from a backup into a bucket of the same account. It uses the repository in the " +
			"settings of the node that receives the request.",
	})
	RepoLoad = newOp[RepoLoadRequest, RepoLoadAnswer](Spec{
		Name: "repo/load", Kind: Job, Timeout: JobMax, Event: reflect.TypeFor[RepoEvent](),
		Description: "Copies the data of a backup to the volumes of a new store. From then on, the store refuses clients until its " +
			"metadata is restored from the response of `repo/loaded`.",
	})
	RepoLoaded = newOp[RepoLoadRequest, None](Spec{
		Name: "repo/loaded", Kind: Bytes, Timeout: 24 * time.Hour,
		Description: "Streams the metadata backup that belongs to the data that `repo/load` has copied.",
	})
)

// RepoInitRequest describes a new repository.
type RepoInitRequest struct {
	SingleWriter bool `json:"single_writer,omitempty"` // accept a target that has neither If-None-Match nor hard links
}

// RepoInitAnswer describes a repository that was created.
type RepoInitAnswer struct {
	Repository   string   `json:"repository"`         // directory or URL of the repository
	EverySeconds int64    `json:"every_seconds"`      // time between scheduled backups; 0 if there is no schedule
	Problems     []string `json:"problems,omitempty"` // why other coordinators cannot use the repository
}

// RepoBackupRequest has the options of one backup.
type RepoBackupRequest struct {
	Check       bool `json:"check,omitempty"`        // read back the whole repository, instead of 1 % of what the backup reuses
	DropDamaged bool `json:"drop_damaged,omitempty"` // if the backup is complete, delete the older ones that are damaged

	DropOnly []string `json:"drop_only,omitempty"` // limit `drop_damaged` to the backups with these IDs
}

// RepoBackupInfo describes one backup.
type RepoBackupInfo struct {
	ID          string     `json:"id"`                     // ID of the backup
	Time        time.Time  `json:"time"`                   // when the store had this state
	Cluster     string     `json:"cluster"`                // ID of the store
	Buckets     uint64     `json:"buckets"`                // number of buckets
	Objects     uint64     `json:"objects"`                // number of objects and versions
	Bytes       uint64     `json:"bytes"`                  // their total size
	Lacks       []string   `json:"lacks,omitempty"`        // what the backup does not contain; absent if it is complete
	Damaged     bool       `json:"damaged,omitempty"`      // whether one of its files was found missing or damaged
	Held        bool       `json:"held,omitempty"`         // whether it is kept until it is released
	LockedUntil *time.Time `json:"locked_until,omitempty"` // until when object lock protects it
}

// RepoProgress has the totals of a running backup, restore or verification.
type RepoProgress struct {
	Step         string `json:"step"`          // what is being done
	DoneBytes    int64  `json:"done_bytes"`    // bytes of data that are dealt with, whether or not they had to be copied
	TotalBytes   int64  `json:"total_bytes"`   // estimate of all bytes of data; 0 if unknown
	CopiedBlobs  int64  `json:"copied_blobs"`  // number of blobs that were copied
	CopiedBytes  int64  `json:"copied_bytes"`  // their total size
	WrittenBytes int64  `json:"written_bytes"` // bytes that were written to the repository
}

// RepoEvent is an event of a backup or a restore. It has one of its fields.
type RepoEvent struct {
	Progress *RepoProgress `json:"progress,omitempty"` // the latest totals
	Lost     string        `json:"lost,omitempty"`     // an object whose data is not in the backup
}

// RepoBackupAnswer is the result of a backup.
type RepoBackupAnswer struct {
	RepoProgress
	Backup   RepoBackupInfo `json:"backup"`             // the new backup
	Dropped  []string       `json:"dropped,omitempty"`  // IDs of the damaged backups that were deleted
	Expired  []string       `json:"expired,omitempty"`  // IDs of the backups that the retention has deleted
	Problems []string       `json:"problems,omitempty"` // damage of older backups, and why expired ones were not deleted

	Damaged []RepoDamagedBackup `json:"damaged,omitempty"` // with `check` or `drop_damaged`, the damaged backups that are not held
}

// RepoDamagedBackup describes what is lost if a damaged backup is deleted.
type RepoDamagedBackup struct {
	ID       string    `json:"id"`                 // ID of the backup
	Time     time.Time `json:"time"`               // when the store had this state
	Unique   int64     `json:"unique"`             // number of objects with data that only damaged backups have, without inline objects
	Examples []string  `json:"examples,omitempty"` // the first 100 of them
	Unknown  string    `json:"unknown,omitempty"`  // why they could not be counted
}

// RepoListRequest selects backups.
type RepoListRequest struct {
	All bool `json:"all,omitempty"` // list every backup whose manifest exists, also expired ones
}

// RepoListAnswer lists the backups in a repository.
type RepoListAnswer struct {
	Repository string           `json:"repository"`       // directory or URL of the repository
	Bytes      int64            `json:"bytes"`            // total size of its files
	Backups    []RepoBackupInfo `json:"backups"`          // oldest first
	Damage     string           `json:"damage,omitempty"` // why the list had to be rebuilt from the manifests
}

// RepoAdoptRequest gives the repository to this store.
type RepoAdoptRequest struct {
	Force bool `json:"force,omitempty"` // adopt it although this store does not have the state of its newest backup
}

// RepoHoldRequest holds or releases a backup.
type RepoHoldRequest struct {
	Backup  string `json:"backup"`            // ID of the backup
	Release bool   `json:"release,omitempty"` // leave it to the retention again
}

// RepoStatusAnswer is the state of the backups.
type RepoStatusAnswer struct {
	Repository   string `json:"repository"`    // directory or URL of the repository; empty if the leader has none
	EverySeconds int64  `json:"every_seconds"` // time between scheduled backups; 0 if there is no schedule
	Read         bool   `json:"read"`          // whether this leader has read the repository; otherwise its backups are unknown

	Checked  *time.Time      `json:"checked,omitempty"`   // when the leader last saw these backups in the repository
	Backups  int             `json:"backups"`             // number of retained backups
	Bytes    int64           `json:"bytes"`               // total size of their files
	Last     *RepoBackupInfo `json:"last,omitempty"`      // the newest backup
	LastGood *RepoBackupInfo `json:"last_good,omitempty"` // the newest backup that is complete, and not known to be damaged
	Next     *time.Time      `json:"next,omitempty"`      // when the next backup is due
	Running  *RepoProgress   `json:"running,omitempty"`   // the progress of a running backup or load

	Problems []Problem `json:"problems,omitempty"` // what is wrong with the backups
}

// RepoLoadRequest selects the backup to restore.
type RepoLoadRequest struct {
	Backup string `json:"backup,omitempty"` // ID of the backup; if absent, the newest one
}

// RepoLoadAnswer is the result of a load.
type RepoLoadAnswer struct {
	RepoProgress
	Backup   RepoBackupInfo    `json:"backup"`             // the backup that was loaded
	Lost     int64             `json:"lost"`               // number of objects whose data is missing or damaged
	Notes    []string          `json:"notes,omitempty"`    // what the operator has to supply or check
	Settings map[string]string `json:"settings,omitempty"` // settings of the original store that differ here, without secrets
}
