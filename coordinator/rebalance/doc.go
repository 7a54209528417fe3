// Package rebalance rebalances shards between volumes, and changes their replication factor. A pure
// planner says which replica should move where, and the leader's mover carries it out. A move is in
// the shard's row, so a new leader goes on with it. meta/move.go decides, volume/fence.go and
// volume/evict.go do the volumes' part.
//
// # A move
//
//  1. Join, an entry, raises the shard's epoch. From then on a write needs a majority of the members
//     and of the next members. A write that was placed by the old table is refused and proposed
//     again with the same blobs. If too few of the new replicas have them, the gateway first copies
//     them there (gateway/payload/follow.go), as often as shards move while the request lasts. It
//     waits 45 s for a replica that does not answer, in which a move to a volume that is down is
//     given up.
//  2. Fence: members and joining volumes refuse prepares of older shard epochs, and answer when
//     running ones have ended. All joining volumes and at least N-W+1 members must answer (N
//     members, W a majority).
//  3. Copy: the joining volumes get the union of what the members list. At most 8 shards move at
//     once, within the limit that "minikv rebalance limit" sets. After an error the move is tried
//     again; if a joining volume is down, an entry cancels the move. One that keeps failing gives
//     up its slot and counts as blocked (blocked.go).
//  4. Flip, an entry, makes the next members the members. It is refused while one of them has a
//     missing row, which a rebuild avoids (B11).
//  5. Release, an entry: volumes that left keep their blobs readable until the horizon has passed
//     the flip and no member lacks a blob. Then they forget the blobs, without tombstones, because
//     the shard may return. They also keep shards with a member that is out or removed. A volume
//     that is short of space is released early, without waiting for the horizon. It then forgets
//     the blobs that are committed or older than the horizon: no decision can count on those.
//
// Readers do not fail: a gateway with an old table asks volumes that still have the blobs. If none
// gives a blob, it reads the table again, once.
//
// # The planner
//
// Required moves take replicas off volumes that are not in, and adjust their number. While a
// rebalancing runs, optional moves empty volumes of weight 0, separate replicas that share a
// failure domain, and even out the fill: the bytes of a volume's shards, divided by its room. Each
// move of the last kind reduces the sum of bytes²/room, so they end. Moves that restore
// redundancy may fill a disk down to its reserve, and gateways keep new blobs off a disk whose
// space they need. No other move takes a disk above 90 %, and one whose target gets there anyway is
// canceled. A move that could not finish is not started. The leader plans again at every step, from
// the layout, the heartbeats and the shard sizes that it has measured (sizes.go).
//
// auto.go starts a rebalancing when the volumes stay uneven, and load.go finds slow and overloaded
// volumes. Nothing here raises the format level.
//
// # Another number of replicas
//
// "minikv pool set-replication" changes a number in the pool's row, and shards with another number
// of members move as above. To raise it, all missing replicas join at once, because a shard of two
// would need both for writes. To lower it, nobody joins: the members that stay are chosen by
// health, then by failure domain, and are verified and repaired before the others leave. Join and
// flip are refused unless the number of members comes nearer to the pool's in that very state, so a
// second change cancels moves that lead away from it.
//
// Quorums count the shard's present members, not the pool's number. Otherwise a shard going from
// three replicas to one would accept a write on one of three, and a shard going from one to three
// could accept none.
//
// # Slots of erasure-coded pools
//
// A slot is a shard with one member, and moves like one: its pieces are copied. What the member
// cannot give, the joining volume rebuilds from k siblings (rebuild.go). The planner moves one slot
// of a group at a time, gives no volume two, and keeps a zone from getting more than m (slots.go).
// Rebuilds start before other moves, and the rate limit counts for each volume that receives one.
//
// # Invariants
//
//	B1  A move flips only when each joining volume has every blob of the shard that is alive or
//	    undecided and was prepared before the move began. It has copied each since then, or read it
//	    and found it good. Apply checks what is decided since (missing rows).
//	B2  What is copied is the union of the lists of at least N-W+1 of the N members, each made after
//	    the member acknowledged the move's epoch. N is how many members the shard has, whatever its
//	    pool asks for. If some do not answer, one of the others lacks nothing, as far as missing
//	    rows tell. B10 is the only exception.
//	B3  A shard replaces one replica at a time, so that most of those who confirmed a write before it
//	    stay. A shard that has too few gets all that it lacks at once: all who confirmed stay.
//	    Members that are out and down are replaced together, since none of them confirms anything.
//	B4  A list that could not be read to its end, a copy that failed, or a volume that did not
//	    acknowledge leaves the move unfinished.
//	B5  Progress is soft state: lost with the leader.
//	B6  Memory and repeated work are bounded, whatever the shard holds: lists are merged page by page,
//	    and a move that failed goes on after the last batch that was done, unless the shard's row has
//	    changed or a joining volume has started since.
//	B7  A shard gives up replicas without others in their place only while its pool asks for fewer,
//	    and only to volumes that are in and up, have acknowledged the epoch, and have what B1 asks of
//	    joining ones.
//	B8  A slot gets the union of the lists of its group. Unless its member answers and lacks nothing,
//	    k other slots must answer, or all that were not removed. Since m is at most k, one of them
//	    lists each stripe that still has k pieces.
//	B9  A slot flips without a living piece only if that could not be rebuilt although every volume
//	    that is not out has answered. The piece then has a missing row, which holds up the release.
//	B10 A move goes by fewer or incomplete lists only if an operator has declared every member lost
//	    that does not answer. The joining volumes get missing rows for the blobs that all sources
//	    lack, before the lists are read, and for those that no source can give (lost.go).
//	B11 A move off a volume that is out or removed flips in spite of missing rows, and keeps them: one
//	    entry clears them, flips, and writes them again.
//
// # Why nothing is lost
//
// Take a blob that is alive after the flip.
//
//   - Decided before the join: W members had it, and N-W+1 members listed their blobs, so one of
//     them listed it. It was copied, or there was no flip.
//   - Decided after the join: a majority of the next members confirmed it, and the others have
//     missing rows, which the flip and the release wait for.
//   - Prepared before and decided after the flip: the decision counts the present replicas.
//   - After B10, a blob that only lost members had is on no member, and each has a missing row.
//   - A cancelled move leaves the members, which had a quorum of every write all along.
//
// The fence is not needed for this. It keeps missing rows rare, and guards the forgetting: a volume
// forgets only shards that an answer of the leader, from after the volume's start, gives to others.
//
// Tests of other packages that try to break it: TestAMove, TestAVolumeMovesBack, TestMembersChange,
// TestQuorumWhileJoining, TestSetReplication, TestMoveNeedsBothQuorums, TestMergedLists, TestFence,
// TestEvict, TestWhatMembersLackIsKept, TestWritesFollowMoves, TestWritesOutlastMoves,
// TestWritesWaitForMovesToVolumesThatAreDown, TestReadsOutlastMoves,
// TestNodesWithTheOnlyCopyAreNotRemovedUnnoticed, TestClusterGrowsAndShrinks,
// TestClusterOfOneReplicaMoves, TestClusterMovesUnderKills, TestClusterReplicationChanges,
// TestClusterZones, TestEveryLayoutRecovers, TestTheLastReplicaLacksWrites, and
// the model docs/model/move.pml.
package rebalance
