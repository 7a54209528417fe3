// Package repair finds and repairs missing and damaged replicas (anti-entropy).
//
// A missing row in the metadata records that a replica lacks a blob. The [Queue] works through
// these rows, and has the blobs copied. The [Walker] checks the live blobs of the metadata against
// the volumes. It is used by the [Comparer], which looks for unnoticed losses in the background, by
// the [Verifier], which implements "minikv verify", and by the [Locator], which finds the data of a
// restored store. Begin reading at [Queue.Run] and [Walker.Walk].
//
// # Missing rows
//
// The log entry that publishes a run writes missing rows for the replicas that did not confirm the
// write. All other rows come from reports:
//
//	Reporter       Finding                                           When
//	gateway        a replica returned Corrupt or BlobMissing         immediately; once a minute for each replica
//	volume         bad records found by reads, scrub or compaction   within 2 s; again every 5 minutes
//	leader         blobs that a restarted volume lacks               at the volume's first report
//	leader         blobs missing from shards whose digests differ    every compare.interval
//	leader         blobs that the members of a restored store lack   at the end of each search
//	minikv verify  any missing or damaged replica                    on request
//
// A report may be late or wrong. Its log entry therefore writes a row only if the run is alive, the
// blob belongs to the run, and the volume is a replica at that moment.
//
// # Repair
//
// The leader sends the rows to the volume that lacks the blobs, in batches of up to 256 blobs or
// 8 MiB, or less over a slow link. At most 16 batches are in flight, and at most two for each
// volume. The volume first reads its own copy. If that is missing or damaged, it fetches an intact
// one, which is verified at its source and in transit, and prepares it under the same ID. A replica
// that a gateway is still sending is left to that gateway for 30 s (late.go). A blob without a
// source is retried every 30 s, and searched for on all volumes. With a single replica, a damaged
// record cannot be repaired. Reads of it fail, and "minikv verify" reports it.
//
// A piece of an erasure-coded blob is treated as the replica of a shard with one member. If there
// is no copy, the volume rebuilds the piece from k other pieces of its stripe. The slots of a group
// are compared like the replicas of a shard.
//
// # Restored stores
//
// The shard table of a restored store lacks the moves since its backup. The Locator counts the live
// blobs of each shard on all volumes (search.go), and assigns the shard to the volumes that have
// most of them (census.go). Moves and repairs wait for this search.
//
// # Invariants
//
//	R1 A blob is copied only if it is still alive after its missing row was read. Otherwise the row
//	   is cleared, because the copy of a deleted run could arrive after the deletion.
//	R2 A row is cleared only when the volume has confirmed that the blob is durable and intact, or
//	   when the row is obsolete. A report that arrives while an older row is being cleared has no
//	   effect, so volumes repeat their reports.
//	R3 This package never deletes a blob, even a damaged one.
//	R4 All essential state is in the missing rows. A new leader continues where the last one
//	   stopped, and two concurrent leaders at worst copy a blob twice.
//	R5 The rows in memory, the blobs and bytes in flight, and the bytes per second are bounded. An
//	   unreachable volume is retried with a growing backoff, and does not delay other volumes.
//	R6 A search copies and deletes nothing. The members that it replaces stay readable, and keep
//	   their blobs until the new members have them. A shard with live blobs is assigned to a volume
//	   without them only if an operator has retired the member's disk, or the blobs were found on a
//	   volume that cannot take the shard.
//	R7 A blob counts as lost only after every volume has denied having it, except for removed
//	   volumes and unreachable ones that an operator has declared lost.
//
// These tests in other packages exercise the invariants: TestReportMissingAddsOnlyValidNewRows,
// TestFetch, TestClusterBitRot, TestClusterLostSegments, TestClusterVerify and
// TestClusterRepairedReplicasAreGood.
package repair
