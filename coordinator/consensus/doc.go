// Package consensus replicates the metadata with Raft (hashicorp/raft). It implements the log,
// snapshots, batched proposals and linearizable reads, and it inspects and repairs a coordinator's
// files.
//
// The main type is Node, one member of the Raft group with its state machine. Begin reading at Open
// in node.go. Node.Propose leads to the write path (proposer.go, logstore.go, fsm.go), and
// Node.Read to the read path (reads.go).
//
// Invariants:
//
//	C1  An entry is acknowledged only when a majority has synced it. Every stored entry has a
//	    CRC32C that is checked whenever the entry is read. A mismatch stops the process.
//	C2  The state machine never runs ahead of its own log and never applies an entry twice. Each
//	    batch records the applied index, and entries at or below that index are skipped.
//	C3  Entries leave the log only when a snapshot at or above them is durable and the live state
//	    machine was flushed past them.
//	C4  Raft starts only if the live state machine is not behind the newest snapshot.
//	C5  errs.NotProposed is returned only for commands that certainly never enter a log. All other
//	    failures have an indeterminate result.
//	C6  A read sees every command that was acknowledged before the read began. The leader was in
//	    its term before the confirmation, it has applied all earlier terms (one barrier per term),
//	    and a majority confirmed the term after the read arrived.
//	C7  Every queue is bounded, and Close ends every goroutine.
//	C8  Open changes nothing before an inspection has shown that the log and a snapshot hold every
//	    entry that was synced. No damaged table leaves the node (inspect.go, repair.go).
//	C9  Erase removes older snapshots and log entries only after it has verified the snapshot that
//	    replaces them, and never empties the log.
//	C10 A follower answers a read only from exactly the state from which the leader would have
//	    answered it under C6 (follower_reads.go).
//	C11 Replacing the database takes room for at most one further copy, which is checked first. A
//	    failure or the next start removes the partial files (room.go, leftovers.go).
//	C12 The log secures the space of an append first, and refuses the append without it. Reads go
//	    on meanwhile (log_space.go).
//
// Any other failure of the log's storage is passed to Options.Fatal, which in a server ends the
// process.
//
// # Safety rules beyond hashicorp/raft
//
// The store's promises require that every coordinator applies the same entry at a given index,
// across all restarts, and that a snapshot contains every entry up to its index. hashicorp/raft
// does not ensure this in every case, so this package adds rules (safe_transport.go,
// safe_receive.go, logstore.go, history.go, history_exchange.go, keep_committed.go, walmeta.go,
// state.go). Each item below states a rule, what would happen without it, and the tests that fail
// without it. Those failures were confirmed by removing each guard, except for the codec's CRC and
// the transport's check of incarnations.
//
// Log and snapshots:
//
//   - Each entry has a CRC, and a mismatch stops the process. Otherwise a flipped bit is applied.
//     TestCodecDetectsEveryFlippedBit, TestDamageHalts, TestAMismatchWhileRunningIsFatal
//   - A later batch, the file SYNCED and the index recorded at a clean stop distinguish corruption
//     from a torn write. Otherwise the log is truncated at the corruption.
//     TestTornWritesAreDistinguishedFromDamage, TestSyncedNamesTheLastBatch,
//     TestABadSectorLosesNothingUnnoticed
//   - After a restart, entries that are already applied are skipped, and no snapshot is restored
//     needlessly. TestEntriesAreAppliedOnce, TestARestartNeedsNoRestore
//   - A state that is older than the newest snapshot is first restored from that snapshot.
//     Otherwise acknowledged writes are missing. TestCrashDuringSnapshotRestoreLosesNothing,
//     TestLogOlderThanSnapshotIsDropped
//   - A node does not start with a gap in its entries: without a usable snapshot, or with a log
//     that is lost or begins too late. A log that begins right after the node's snapshot has no
//     gap, since a snapshot covers only committed entries. TestDamagedSnapshotsAreQuarantined,
//     TestALostLogIsNoticed, TestALogThatBeginsTooLateIsRefused
//   - A coordinator does not install a snapshot of which it has every entry. Otherwise it loses
//     later entries that it has acknowledged. TestRedundantSnapshotKeepsLaterEntries
//   - Entries that a snapshot covers are not looked up in the log. Otherwise the leader resends the
//     snapshot forever. TestSnapshotIsNotResentAfterALostResponse
//   - The leader's snapshot replaces a log that conflicts with it, even after a power failure.
//     Otherwise new entries are refused forever. TestSnapshotReplacesConflictingLog
//   - A snapshot is dropped if a restore happens while it is being taken, and a snapshot that
//     failed to restore covers nothing. Otherwise a state claims entries that it lacks.
//     TestSnapshotFailsAfterConcurrentRestore, TestASnapshotThatIsNotRestoredCoversNothing
//   - Committed entries at the end of the log are never truncated. Otherwise writes that only this
//     coordinator still has disappear unnoticed. TestCommittedEntriesLostByOthersAreKept,
//     TestCommittedEntriesAfterASnapshotAreKept
//   - An entry states how many entries are undecided, if that is more than two. Otherwise those of
//     a deposed leader are taken for lost writes. TestCertainCommitFollowsWhatEntriesState,
//     TestEntriesStateHowManyAreUndecided, TestOverlappingEntriesOfADeposedLeaderAreReplaced
//   - An append that fails or takes 5 election timeouts (1 minute for a single voter) ends the
//     process. Otherwise a node with a stalled disk remains the leader. TestAFailedAppendIsFatal,
//     TestHungAppendIsFatal, TestASingleVoterWaitsForItsDisk
//
// Commands:
//
//   - Unknown commands are refused before they are proposed. Otherwise a command from a newer
//     gateway stops every coordinator. TestUnknownCommandsAreNotProposed
//   - Groups of commands are bounded. Otherwise memory use and the log grow without limit.
//     TestGroupsAreBounded, TestCommandsAreBatchedWhileTwoEntriesAreInFlight
//   - Coordinators compare a hash of all rows after the same entry. Otherwise diverged replicas go
//     unnoticed. TestDigestsDetectDivergedReplicas, TestStatusReportsDivergedCoordinator
//
// Reads:
//
//   - A new leader applies a barrier before it serves reads. Otherwise it reads stale state.
//     TestANewLeaderHasAppliedAllBeforeItIsReady, TestReadsNeedTheBarrierOfTheTerm
//   - A read waits until a majority of the voters has confirmed the leader's term, in a round that
//     began after the read arrived. Otherwise a leader that was suspended serves stale data.
//     TestThawedLeaderServesNoStaleReads, TestReadsDuringARoundWaitForTheNextRound,
//     TestAMinorityDoesNotConfirm, TestOnlyVotersCount,
//     TestATermThatEndsDuringTheRoundConfirmsNothing
//   - Reads do not use VerifyLeader, AppliedIndex or LastContact. The first may count responses
//     that were sent before the read, the second counts queued entries, and the third relies on a
//     clock. TestUnsafeRaftMethodsAreNotCalled
//
// Messages and elections:
//
//   - A follower commits only entries that it has compared with the leader's. No message, sent or
//     received, has a commit index above its own last entry. Otherwise a former leader that rejoins
//     applies entries that were never committed. TestReturningLeaderDoesNotApplyUncommittedEntries,
//     TestFollowerClampsCommitIndexOfOlderLeader
//   - The transport resizes appends, but Raft counts only entries that were sent, and a deposed
//     leader adds none. Otherwise an entry commits without a majority. TestOnlySentEntriesCount,
//     TestDeposedLeaderExtendsNoRequest
//   - In each term, a coordinator votes for one candidate, whose log is not older than its own.
//     Raft sets the term and the candidate of a vote separately, but they are stored with one
//     write. Otherwise a half-written vote counts for the wrong candidate.
//     TestAHalfWrittenVoteIsNoVote, TestAVoteSurvivesACrash
//   - A term can have two leaders only if a coordinator's directory was restored from a copy, so
//     that it forgot its vote. Leaders and candidates therefore send the time, in nanoseconds, at
//     which each term of their log began. If a term began twice, or the sender's log lacks entries
//     that are committed here, the coordinator refuses the sender's entries, snapshots and vote
//     requests, and keeps its own log. TestDivergedHistoriesAreDetected, TestSimulatedFolderPutBack
//   - Nodes report to the leader the newest entry that they have seen. Otherwise lost writes are
//     noticed only when a coordinator that still has them returns. TestLeaderDetectsLostEntriesFromHeartbeat
//   - Raft's main loop never stalls: heartbeats pass through it, a request that stops midway closes
//     its connection, and NotifyCh is drained. TestHeartbeatsGoThroughTheMainLoop,
//     TestStalledSnapshotDoesNotBlockFollower, TestFrequentLeadershipChangesDoNotBlockRaft
//   - A new leader fails if a stuck leadership transfer keeps it from appending entries. Otherwise
//     the group has a leader that serves nothing. TestLeaderWithStuckTransferFails
//   - Open checks that pre-vote and these guards are in force.
//     TestATransportWithoutPreVoteIsRefused
//   - A wiped coordinator joins as a new, non-voting member, and a group is formed only once.
//     Otherwise a node votes twice. TestAWipedCoordinatorHasNoVote,
//     TestDirectoryWithoutIncarnationIsRefused, TestIncarnationsAreChecked,
//     TestAnotherIncarnationConfirmsNothing, TestAGroupIsFormedOnce
//
// Three gaps that remain in hashicorp/raft are harmless:
//
//   - After a snapshot has replaced a conflicting log, the coordinator still claims that log's last
//     entry until it receives a new entry. The claimed entry has an older term than the snapshot's
//     last entry, so the majority refuses to vote for the coordinator.
//   - If a coordinator finishes its own snapshot just after a newer one was installed, it claims
//     the older snapshot's last entry until it receives a new entry. All entries between the two
//     are committed, so no candidate that lacks them gets a majority.
//   - A stored vote names an address. Two coordinators that exchange addresses within a term could
//     both get the vote, but the second must pass the pre-vote, which compares logs.
package consensus
