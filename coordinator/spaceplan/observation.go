package spaceplan

import (
	"time"

	"minikv/coordinator/meta"
)

// Observation is the state of a store at one moment. Sizes are in bytes.
//
// Inputs that cost a system call, a read or an RPC are functions. A rule calls one only if its
// decision depends on it, so that idle disks sleep. Freed bytes move from the history to the
// deletion queue or the database, so a rule that adds them up reads them in that order.
type Observation struct {
	Now time.Duration // by the monotonic clock
	Status

	// Size is how much the default pool can hold, and the size of the coordinator's disk.
	Size meta.Space
	// Clustered is true if another coordinator may take over when this one's disk is full.
	Clustered bool
	// Paused is true between the restore of a backup and minikv resume. An older backup may need the
	// deleted data of such a store.
	Paused bool
	// Backlog is true while the collector is behind with the deletion queue.
	Backlog bool
	// CommandWaits is true for CommandWait after the coordinator's full disk has held up a command
	// for which the history can make room.
	CommandWaits bool
	Backup       Backup

	Disk     func() Disk
	Database func() Database
	// History returns the size of all soft delete histories.
	History func() meta.Space
	// PendingDeletes returns the bytes in the deletion queue that the collector has yet to reach.
	PendingDeletes func() uint64
	// AllVotersFull reports whether this leader's disk is full, and no other voter can take over.
	AllVotersFull func() bool
}

// Status is what a Planner has concluded. Other goroutines get copies of it.
type Status struct {
	// Rooms is nil until this coordinator has been the leader.
	Rooms *Survey
	// Hurry is true while clients write and space is getting low. Heartbeats, the trimmer and the
	// collector then run more often.
	Hurry bool
	// SkipDelayUntil is the monotonic time until which the deletion queue has no delay.
	SkipDelayUntil time.Duration
	// Untrimmable is the size of the history that was left when a trim last freed nothing.
	Untrimmable uint64
}

// Backup describes the hold that a running backup has on deleted data.
type Backup struct {
	Holding bool // the collector has left data for the backup since the hold last gave way
	Narrow  bool // the hold covers only the data that the backup has yet to copy
}

// Disk is the coordinator's own disk.
type Disk struct {
	Short bool  // writes are refused
	Free  int64 // 0 under a quota that is used up
	Room  int64 // the free bytes above the reserve
}

// Database is the coordinator's database of the metadata.
type Database struct {
	Bytes      int64 // 0 if it is not open yet
	Compacting bool
	Stalled    bool // the last compaction has failed
	// Deletes estimates the bytes that clients' deletes have added, and that are not digested yet.
	Deletes int64
	// AwaitsSnapshot is true if a snapshot from the leader is about to replace the database.
	AwaitsSnapshot bool
	// Changed returns the bytes that were written or dropped since the last compaction.
	Changed func() int64
	// OversizedSnapshots returns the size of the Raft snapshots that mostly keep deleted rows.
	OversizedSnapshots func() int64
}
