package spaceplan

import (
	"math"
	"time"
)

// The room that is kept on the disks of volumes. A room is a number of bytes that can be written.

// Unlimited is the room where disk space is not the limit. It is small enough that adding to it
// does not overflow.
const Unlimited = math.MaxInt64 / 2

// garbageRoom returns the room that is kept on a disk at the cost of the deletion queue's delay.
func garbageRoom(disk int64) int64 { return min(disk/10, 4<<30) }

// historyRoom returns the room that is kept on a disk at the cost of the history: enough for two
// seconds at a rate in bytes per second, and for small differences between the disks.
func historyRoom(disk int64, rate float64) int64 {
	return min(min(disk/128, 256<<20)+int64(2*rate), disk/32)
}

const (
	// hurryFactor is the multiple of garbageRoom below which the leader hurries.
	hurryFactor = 2
	// unevenShare tells equal disks from unequal ones. No history is dropped for a volume whose room
	// is more than 1/unevenShare of its disk below that of the store, and writes do not wait for it.
	unevenShare = 20
	// codedRoomShare is the part of the capacity, as a divisor, above which the room of an
	// erasure-coded pool is not looked at.
	codedRoomShare = 10
)

// Freeing space while clients write.
const (
	// busyPeriod is how long the store counts as being written to after a write.
	busyPeriod = 10 * time.Second
	// skipDelayFor is how long the deletion queue stays without its delay: two collection steps.
	skipDelayFor = 2 * time.Second
	// catchUpFactor limits the history that one step drops to this multiple of what was written, so
	// that a disk which frees space slowly does not cost the whole history.
	catchUpFactor = 2
	// waitingBytesMin is the least that waiting writes count for in one step. A volume can lack many
	// times the size of a small write, which must not time out while the history goes row by row.
	waitingBytesMin = 256 << 10
	// historyShare is the part of the capacity, as a divisor, that is the default soft delete limit.
	historyShare = 10
)

// Freeing space while writes are refused.
const (
	// CommandWait is how long a client is expected to repeat a command that has found no room.
	CommandWait = busyPeriod
	// fullWait is how long dropped data gets to be freed, before more is dropped.
	fullWait = 3 * time.Second
	// freedShare is the part of the capacity, as a divisor, by which the room must grow in fullWait to
	// show that dropped data is still being freed.
	freedShare = 1000
)

// What gateways are told.
const (
	// largestPut is the size of the largest body of one S3 request.
	largestPut = 5 << 30
	// Smaller metadata also frees its snapshots, and a part of the reserve and the ballast.
	metadataFactor = 6
	// Deleted replicas can free room for three times as many bytes in stripes.
	replicaFactor = 3
)

// The coordinator's own disk.
const (
	// smallDatabaseMax is the size up to which one compaction can rewrite the whole database.
	smallDatabaseMax = 128 << 20
	// compactedShare is the part of a larger database, as a divisor, that one compaction may rewrite.
	compactedShare = 4
	// ballastShare is the part of the disk, as a divisor, that the ballast may take beyond that.
	ballastShare = 200

	shrinkRoom     = 4 << 20 // the room below which the database is compacted early
	shrinkBytesMin = 1 << 20 // less is not worth a compaction or a trim
	// The database is compacted once 1/shrinkShare of it has changed. A small tombstone can free a
	// large row, so once in a while, 1/shrinkShareLate is enough.
	shrinkShare, shrinkShareLate = 8, 512

	// AllowanceBytes is how much changes of policies, ACLs and identities may add to the metadata
	// while space is short, and how much deletes may. That is 200 bucket policies of the largest size,
	// and a small part of the default ballast.
	AllowanceBytes = 4 << 20
	// deleteMargin is the free space beside a compaction's, below which deletes use their allowance.
	deleteMargin = 4 * AllowanceBytes
)

// The admission of deletes by the bytes that they add.
const (
	countDeletesRoom                = 256 << 20 // the room above which deletes are not counted
	deleteRowBytes, deleteKeyCopies = 256, 4    // for each key
	// deleteCopies is how often the rows of deletes can be on the disk: flushed, being compacted, and
	// in a snapshot.
	deleteCopies = 3
	// flushRoom is the free space that the log and the flushes need.
	flushRoom = 8 << 20
	// If no compaction fits, deletes may still add 1/tightDeleteShare of the free space at a time.
	// They always get deleteAllowanceMin, because a few of them may free large objects.
	tightDeleteShare   = 8
	deleteAllowanceMin = 1 << 20
)
