package spaceplan

import "minikv/internal/storage/space"

// Deletes enlarge the metadata before a compaction shrinks it, by tombstones and by rows of the
// history, and snapshots keep the tables that the compaction replaces. If the metadata itself has
// filled a small disk, that could leave no space for the compaction that frees it (I11). Near the
// reserve, the coordinator therefore compacts a small database early, drops history that would
// crowd out the compaction, and admits deletes only as far as their bytes leave room for it.

// workspace returns the space for the new tables of compactions. One of them can rewrite all of a
// small database, which deletes enlarge first, while snapshots keep old tables.
func workspace(database int64) int64 {
	return max(2*min(database, smallDatabaseMax), database/compactedShare)
}

// Reserve returns the default for the free space below which the coordinator refuses writes.
func Reserve(disk, database int64) int64 { return space.Reserve(disk, workspace(database)) }

// Ballast returns the size that the ballast should have; see space.Ballast for setting and current.
// Another program can take the reserve, so the ballast has the whole workspace if the disk can
// spare that.
func Ballast(disk, database, setting, current int64) int64 {
	affordable := min(workspace(database), disk/ballastShare)
	size := space.Ballast(setting, current, max(affordable, database/compactedShare))
	if database == 0 && setting == 0 { // the database is not open yet
		return max(size, current)
	}
	return size
}

// sharesTightDisk reports whether smaller metadata would probably help a volume that lacks room.
func (o Observation) sharesTightDisk() bool {
	if o.Rooms == nil || o.Rooms.tightest.room >= 0 {
		return false
	}
	return o.Disk().Room < garbageRoom(o.Rooms.tightest.size)
}

// ShrinkIsDue reports whether the database should be compacted at once.
func (o Observation) ShrinkIsDue() bool {
	return o.worthShrinking(shrinkShare) || (o.Database().Bytes <= smallDatabaseMax && o.DeletesWait())
}

// LateShrinkIsDue reports whether the database should be compacted if it has not been for a while.
func (o Observation) LateShrinkIsDue() bool { return o.worthShrinking(shrinkShareLate) }

// worthShrinking reports whether a small database near the reserve has changed by 1/share of its
// size since it was compacted.
func (o Observation) worthShrinking(share int64) bool {
	db := o.Database()
	if db.Bytes < shrinkBytesMin || db.Bytes > smallDatabaseMax {
		return false
	}
	return o.shrinksEarly() && db.Changed() >= db.Bytes/share
}

// shrinksEarly reports whether the disk is so near its reserve that deleted metadata goes at once.
func (o Observation) shrinksEarly() bool {
	if o.Database().AwaitsSnapshot { // shrinking would take its room, for tables that it replaces
		return false
	}
	return o.Disk().Room < shrinkRoom || o.sharesTightDisk()
}

// SnapshotsAreDue reports whether oversized Raft snapshots should be replaced at once.
func (o Observation) SnapshotsAreDue() bool { return o.dueSnapshotBytes() > 0 }

func (o Observation) dueSnapshotBytes() int64 {
	if !o.shrinksEarly() {
		return 0
	}
	return o.Database().OversizedSnapshots()
}

// shrinkingBytes returns the most room that a compaction and new snapshots, which are due or
// running, can make.
func (o Observation) shrinkingBytes() uint64 {
	db := o.Database()
	if db.Stalled {
		return 0
	}
	bytes := o.dueSnapshotBytes()
	if db.Compacting || o.ShrinkIsDue() {
		bytes += db.Bytes + workspace(db.Bytes)
	}
	return uint64(bytes)
}

// crowdingHistory returns the bytes of the history's metadata that must go, so that a small
// database can be compacted with space to spare.
func (o Observation) crowdingHistory() uint64 {
	disk, database := o.Disk(), o.Database().Bytes
	if !disk.Short || database > smallDatabaseMax {
		return 0
	}
	lacking := min(workspace(database)-disk.Free, int64(o.History().Metadata))
	if lacking < shrinkBytesMin {
		return 0
	}
	return uint64(lacking)
}

// DeleteBytes estimates what the delete of a key adds before a compaction: its part of a log entry,
// a tombstone, and the rows of the history or the deletion queue.
func DeleteBytes(key string) int64 { return deleteRowBytes + deleteKeyCopies*int64(len(key)) }

// CountsDeletes reports whether a disk is so full that deletes are admitted by their bytes.
func CountsDeletes(disk Disk) bool { return disk.Room < countDeletesRoom }

// DeleteAllowance returns how many bytes deletes may add until they have been digested. That takes
// a compaction of a small database, or a flush of a large one.
func (o Observation) DeleteAllowance() int64 {
	if o.crowdingHistory() > 0 {
		return deleteAllowanceMin
	}
	free, database := o.Disk().Free, o.Database().Bytes
	rewritten := max(min(database, smallDatabaseMax), database/compactedShare)
	spare := free - rewritten - flushRoom
	return max(spare/deleteCopies, free/tightDeleteShare, deleteAllowanceMin)
}

// DeletesWait reports whether deletes have used up their allowance.
func (o Observation) DeletesWait() bool {
	deletes := o.Database().Deletes
	return deletes >= deleteAllowanceMin && CountsDeletes(o.Disk()) && deletes >= o.DeleteAllowance()
}

// HasDigested reports whether earlier deletes stop counting after an attempt to digest them. If it
// has failed but left room, their rows are flushed, and the free space shows what they take.
func HasDigested(failed bool, disk Disk) bool { return !failed || disk.Free >= flushRoom }

// MetersDeletes reports whether a disk has so little more free space than a compaction needs that
// deletes may add only AllowanceBytes to a database of the given size.
func MetersDeletes(disk Disk, database int64) bool {
	needed := int64(deleteMargin)
	if database <= smallDatabaseMax { // a larger one is compacted in parts
		needed += workspace(database)
	}
	return disk.Short && disk.Free < needed
}
