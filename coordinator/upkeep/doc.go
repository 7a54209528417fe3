// Package upkeep implements the leader's garbage collection and housekeeping. It advances the epoch
// ([Tick]), deletes the blobs of unreferenced runs ([Collect]), and prunes old results
// ([PruneCompleted]). Each task is a step that reads, decides and proposes. A [Duty] repeats such a
// step, timed by a [Clock] that tests can replace. Begin with Collect in collect.go.
//
// # Invariants
//
//   - T1: Time decides only when a step runs, never whether it is correct. A step may run early,
//     late, twice or on two leaders, because a tick names the epoch that it saw, and rows of the
//     deletion queue are immutable and are removed only once.
//   - T2: A run leaves the deletion queue only after every member, joining and leaving replica of
//     the shard of each of its blobs has confirmed that the blob is deleted.
//   - T3: The work of a step is bounded. The next step continues where the last one stopped, so
//     rows that have to wait do not block the others.
//
// # Epochs
//
// An epoch lasts for epoch.interval, by the monotonic clocks of the leaders. Time during which no
// coordinator runs does not count. The command that increments the epoch names the old epoch, so
// two leaders cannot increment it twice.
//
// # The deletion queue
//
// The blobs of an unreferenced run are deleted from every replica after queue.delay, which is 15
// minutes so that reads in flight can finish. When all replicas have confirmed, a command removes
// the run's row. An unreachable volume delays only the runs of which it has blobs.
//
// When space is low, the delay ends as soon as no reader needs the data. Each gateway reports the
// data that it is sending, and the log index up to which its other reads cannot need deleted data.
// The leader frees all else up to the lowest such index. The last report of a silent gateway counts
// for 10 minutes, also under the next leader; its index counts only until writes wait for space.
// Correctness does not depend on the delay. A reader whose blob is gone reads the object's row
// again and starts over, or breaks the connection if it is in the middle of the body.
//
// While a restored store is paused, the rows that were queued before its backup stay, unless a disk
// is full. The restore of an older backup would make their runs alive again.
package upkeep
