// Package disks lets one process use several disks, any of which may fail, hang or be unmounted.
//
// A [Set] manages the disks of one process. Each [Disk] is accessed through a [Guard], which takes
// it out of use when it fails. The coordinator's directory is a [Mirror], which writes to copies of
// the metadata on several of the disks. The file DISKS on every disk holds the [Record], which
// lists the disks and which of their copies are current. Records are written to a quorum of the
// voting disks, which are those with [Entry.Sound] set.
//
// Begin reading at [Open], [Set.Mirror] and [Set.Watch], which a server calls in that order.
//
// # Invariants
//
//	K1 A change to the Mirror returns only when every current copy has it. A copy that misses a
//	   change is first recorded as no longer current. Each current copy is therefore in a state
//	   that a crash could leave on a single disk.
//	K2 A record is committed once at least half of the voting disks of the previous record have
//	   synced it. A start needs more than half of the voting disks, so it sees every committed
//	   record. One record adds or removes at most one voting disk.
//	K3 A start first reserves a new epoch on more than half of the voting disks, and then writes
//	   its record. A record that an earlier process left on only some disks never outranks a later
//	   one.
//	K4 Only the first start and Set.Add write to a directory that is not a disk of the store.
//	K5 No call waits for a disk longer than the timeout. An abandoned read has its own buffer, and
//	   a disk is not opened again until all abandoned calls have returned.
//	K6 A start chooses among the current copies by their verified content. It never uses a copy
//	   that ends before a Raft entry that any of them has synced.
//	K7 Damage is never copied. A copy is overwritten only by a verified copy that has all its
//	   writes, and is moved aside otherwise.
//	K8 Disks are recorded as lost only after the start has found metadata to continue with.
//	K9 A start never uses a copy from before the last start or clean stop (stamp.go).
//
// The model docs/model/disks.pml checks K1 to K3.
package disks
