// Package repair finds and repairs missing and damaged replicas (anti-entropy): the queue works
// through the missing rows, and the walk compares the metadata with what volumes hold.
//
// A missing row says that a replica lacks a blob. The entry that publishes a run writes rows for
// the replicas that did not confirm, and reports write the others:
//
//	gateway                  a replica answered Corrupt or BlobMissing: at once, each replica once a minute
//	volume                   bad records, found by reads, scrub and compaction: within 2 s, again every 5 minutes
//	leader                   what a volume lacks that has started: at its first report
//	leader                   shards whose digests differ: every compare.interval
//	leader                   what the members lack in a restored store: at the end of each search
//	minikv verify            everything: when asked
//
// A report may be late or wrong. Its entry writes a row only if the run is alive, the blob belongs
// to it, and the volume is a replica at that moment.
//
// The leader gives rows to the volume that lacks the blobs, in batches of 64 blobs or 16 MiB, 8 at
// once, one for each volume. The volume reads its own copy first, then fetches a good one, verified
// at its source and on the wire, and prepares it under the same id. A blob without any source is
// tried every 30 s, and looked for on all volumes. With one replica a bad record stays where
// it is: reads of it fail, and "minikv verify" names it.
//
// A piece of an erasure-coded blob is a replica of a shard with one member. Without a copy, the
// volume rebuilds it from k siblings. The slots of a group are compared like the replicas of a
// shard.
//
// The shard table of a restored store lacks the moves since its backup. The Locator counts the
// living blobs of each shard on all volumes (search.go), and gives the shard to the volumes that
// have most of them (census.go). Moves and repairs wait meanwhile.
//
// Invariants:
//
//	R1 Only blobs that are alive are copied, as read after their missing row; a row of anything else
//	   is cleared. A copy of a dying run could arrive after the deletion.
//	R2 A row is cleared only when the volume answered that the blob is durable there and good, or
//	   when the row means nothing any more. A report that arrives while an older row is being cleared
//	   has no effect, so volumes repeat their reports.
//	R3 Nothing here drops a blob, whatever its bytes are like.
//	R4 All state that matters is rows: another leader goes on where this one ended, and two at once
//	   only copy twice.
//	R5 Everything is bounded: rows at hand, blobs and bytes on their way, bytes per second; a volume
//	   that is away is asked ever more rarely and keeps no other waiting.
//	R6 A search copies and deletes nothing. The members that it replaces stay readable, and keep their
//	   blobs until the new members have them. A shard with living blobs goes to a volume without them
//	   only if an operator has retired the member's disk, or they were found on a volume that cannot
//	   take the shard.
//	R7 A blob counts as lost only after every volume that was not removed has denied having it.
//
// Tests of other packages that try to break it: TestReportedReplicas, TestFetch, TestClusterBitRot,
// TestClusterLostSegments, TestClusterVerify, TestClusterRepairedReplicasAreGood.
package repair
