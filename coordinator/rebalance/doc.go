// Package rebalance moves shards between volumes, to balance their data, replace lost and draining
// volumes, and change the replication factor.
//
// A planner without side effects (plan.go) decides which replicas should move, and returns each
// change as a [Move]. The leader's [Mover] carries out the moves, and reports their [Progress]. A
// running move is recorded in its shard's row, so a new leader resumes it. Begin reading at
// [Mover.Step], and then job.run. The state machine's rules are in meta/cluster_shard_move.go, and
// the volumes' part is in volume/fence.go and volume/evict.go.
//
// # The steps of a move
//
//  1. Join is a log entry that raises the shard's epoch. From then on, a write needs a majority of
//     both the current and the next members. A write that was placed by the old shard table is
//     refused, and proposed again with the same blobs. If too few of the new replicas have the
//     blobs, the gateway first copies them there (gateway/payload/follow.go), each time that a shard
//     moves during the request. The gateway waits 45 s for an unreachable replica, which is long
//     enough for a move to a volume that is down to be canceled.
//  2. Fence makes the members and the joining volumes refuse prepares of older shard epochs. Each
//     responds when such prepares in flight have ended. All joining volumes and at least N-W+1
//     members must respond, where N is the number of members and W is a majority of them.
//  3. Copy gives the joining volumes the union of the blobs that the members list. At most 8 shards
//     move concurrently, within the rate that "minikv rebalance limit" sets. A move is retried after
//     an error, and canceled by a log entry if a joining volume is down. A move that keeps failing
//     counts as blocked, and makes way for other moves (blocked.go).
//  4. Flip is a log entry that makes the next members the members. It is refused while one of them
//     has a missing row, but a rebuild works around that (B11).
//  5. Release is a log entry that lets the volumes that left drop the shard. They keep its blobs
//     readable until the horizon has passed the flip and no member lacks a blob. Then they forget
//     the blobs without writing tombstones, because the shard may return. They also keep a shard
//     while one of its members is out or removed. A volume that is short of space is released
//     without waiting for the horizon. It then forgets only the blobs that are committed or older
//     than the horizon, because no future decision can depend on those.
//
// Reads do not fail during a move, because a gateway with an old shard table asks volumes that
// still have the blobs. If none of them returns a blob, the gateway reloads the table and tries
// again.
//
// # The planner
//
// Required moves take replicas off volumes that are draining, out or removed, and adjust the number
// of replicas. Optional moves happen only while a rebalancing runs. They empty volumes of weight 0,
// separate replicas that share a failure domain, and even out the fill. A volume's fill is the size
// of its shards divided by its room, which is its effective weight. Each move of the last kind
// reduces the sum of bytes²/room, so these moves end.
//
// Moves that restore redundancy may fill a disk down to its reserve, and gateways keep new blobs
// off a disk whose space these moves need. No other move fills a disk above 90 %, and a move is
// canceled if its target gets that full anyway. A move that could not finish is not started. The
// leader plans again at every step, from the layout, the heartbeats and the shard sizes that it has
// measured (sizes.go).
//
// auto.go starts a rebalancing when the volumes stay uneven, and load.go finds slow and overloaded
// volumes.
//
// # Changing the replication factor
//
// "minikv pool set-replication" changes the factor in the pool's row, and shards with a different
// number of members then move as above. When the factor is raised, all new replicas join together,
// because a shard with two members would need both for every write. When it is lowered, no volume
// joins. The members that stay are verified and repaired before the others leave. They are those
// that the store has recorded for an outage, or else are chosen by health and then by failure
// domain (lower.go). A join or flip is refused if it leads the number of members away from the
// pool's current factor, so a second change cancels the moves that no longer fit. New nodes raise
// the factor once the replicas fit (grow.go).
//
// Quorums are based on a shard's current members, not on the pool's factor. Otherwise a shard going
// from three replicas to one would accept a write on one of three, and a shard going from one to
// three could accept no write at all.
//
// # Slots of erasure-coded pools
//
// A slot is a shard with one member, and moves in the same way, by copying its pieces. The joining
// volume rebuilds any piece that the member cannot supply from k other pieces of the stripe
// (rebuild.go). The planner moves one slot of a group at a time, never gives a volume two slots of
// a group, and keeps a zone from getting more than m (slots.go). Rebuilds start before other moves,
// and the rate limit applies separately to each volume that receives rebuilt pieces.
//
// # Invariants
//
//	B1  A move flips only when each joining volume has every blob of the shard that is alive or
//	    undecided and was prepared before the move began. The volume has copied each such blob since
//	    then, or read it and found it intact. For later writes, the flip checks the missing rows.
//	B2  A move copies the union of the lists of at least N-W+1 of the N members, each read after the
//	    member acknowledged the move's epoch. N is the shard's current number of members, whatever
//	    its pool's factor is. If some members do not respond, one of the others must have no missing
//	    rows. B10 is the only exception.
//	B3  A shard replaces one replica at a time, so that most of the volumes that confirmed an earlier
//	    write stay. A shard with too few replicas gets all new ones together, because no volume
//	    leaves. Members that are out and down are replaced together, because they confirm nothing.
//	B4  A list that could not be read to its end, a copy that failed, or a volume that did not
//	    acknowledge leaves the move unfinished.
//	B5  Progress is kept only in the leader's memory, and is lost when the leader changes.
//	B6  Memory and repeated work are bounded, however large the shard is. Lists are merged page by
//	    page. A failed move resumes after its last completed batch, unless the shard's row has
//	    changed or a joining volume has restarted.
//	B7  A shard drops replicas without replacing them only while its pool's factor is lower than its
//	    number of members. The members that stay must be in and up, have acknowledged the epoch, and
//	    have all blobs that B1 requires of joining volumes. B12 is the only exception.
//	B8  A slot gets the union of the lists of its group. Unless its member responds and lacks
//	    nothing, k other slots must respond, or all that were not removed. Since m is at most k, one
//	    of them lists each stripe that still has k pieces.
//	B9  A slot flips without a piece that is alive only if the piece could not be rebuilt although
//	    every volume that is not out has responded. The piece then has a missing row, which delays
//	    the release.
//	B10 A move relies on fewer or incomplete lists only if an operator has declared every unreachable
//	    member lost. The joining volumes get missing rows for the blobs that all sources lack, before
//	    the lists are read, and for those that no source can supply (lost.go).
//	B11 A move off a volume that is out or removed flips despite missing rows, and keeps them. One
//	    log entry clears the rows, flips, and writes them again.
//	B12 If a lowering in an outage keeps exactly half of a shard's members, one other member leaves
//	    at once, and the missing rows stay as in B11. A majority of an even number, less one, is a
//	    majority of the rest, so nothing has to be copied. If more are to leave, their move begins
//	    immediately, and no leader releases a volume of a moving shard. If one member is left, it
//	    reads all its blobs before the release (verify.go). Under a leader of 0.6.0, it is enough
//	    that the volume that has left deletes a blob only after that member has found it intact.
//
// # Why no blob is lost
//
// Consider a blob that is alive after the flip.
//
//   - If it was published before the join, W members had it. N-W+1 members listed their blobs, so
//     one of them listed it. It was copied, or there would have been no flip.
//   - If it was published after the join, a majority of the next members confirmed it. The others
//     have missing rows, which the flip and the release wait for.
//   - If it was prepared before the flip and published after it, the decision counted only the
//     confirmations of the new members.
//   - If only lost members had it (B10), it is on no member, and each member has a missing row.
//
// A canceled move keeps the old members, which had a quorum of every write all along.
//
// This argument does not depend on the fence. The fence keeps missing rows rare, and makes it safe
// to forget blobs: a volume forgets a shard only if a response from the leader, received since the
// volume started, assigns the shard to other volumes.
//
// These tests in other packages exercise the invariants: TestShardMoveSteps,
// TestShardMovesBackToFormerVolume, TestQuorumHoldsWhileShardMembersChange, TestQuorumWhileJoining,
// TestSetReplication, TestMoveNeedsBothQuorums, TestMergeReturnsEachBlobOnceInOrder, TestFence,
// TestEvictForgetsOldBlobsOfForeignShards, TestShardWithMissingBlobsIsNotEvicted,
// TestWritesFollowMoves, TestWritesSucceedWhileShardsMove,
// TestWritesWaitForMovesToVolumesThatAreDown, TestReadFollowsRepeatedMoves,
// TestRemoveNodeReportsLastCopies, TestClusterGrowsAndShrinks,
// TestClusterMovesShardsWithOneReplica, TestClusterMovesUnderKills, TestClusterReplicationChanges,
// TestClusterZones, TestEveryLayoutRecovers and TestVerifyNamesWritesMissingFromLastReplica. The
// protocol also has a model in docs/model/move.pml.
package rebalance
