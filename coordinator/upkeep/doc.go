// Package upkeep is the leader's garbage collection and housekeeping: it advances the epoch,
// deletes the blobs of dead runs and prunes old results. Each duty is a step that reads, decides
// and proposes; a loop with an injected clock calls it.
//
// Invariants:
//
//	T1  Time decides only when something is done, never whether it is right: a step run early, late, twice or by two leaders
//	    harms nothing (a tick names the epoch it saw; queue rows are immutable and leave once).
//	T2  A run leaves the deletion queue only after every member, joining and leaving replica of every blob's shard confirmed
//	    that the blob is gone.
//	T3  Every step is bounded; what remains is the next step's, which goes on there: what waits keeps nothing from its turn.
//
// An epoch lasts epoch.interval by the monotonic clocks of the leaders. Time in which nothing runs
// does not count. The entry that raises the epoch names the old one, so two leaders raise it once.
//
// Bytes of runs without references are deleted on every replica after queue.delay (15 minutes, for
// readers on their way). When all confirmed, an entry removes the run. A volume that is away delays
// only the runs it shares. On a full disk the delay ends when no reader needs the bytes: every
// second each gateway tells the leader up to which entry none of its reads can need deleted bytes,
// and the leader frees what is older than the lowest answer. A silent gateway counts for 10
// minutes, also for the next leader. Only space depends on the delay: a reader whose blob is gone
// reads the row again and starts over, or breaks the connection in the middle of the body.
//
// While a restored store is paused, the rows that were queued before its backup stay, except on a
// full disk: the restore of an older backup would make their runs alive again.
package upkeep
