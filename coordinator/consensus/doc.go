// Package consensus replicates the metadata with Raft (hashicorp/raft): the log, snapshots, batched
// proposals and linearizable reads.
//
// Invariants:
//
//	C1  An entry is acknowledged only when a majority has synced it. Every stored entry carries a
//	    CRC32C that is checked whenever it is read. A mismatch halts.
//	C2  The state machine never runs ahead of its own log and never applies an entry twice: each
//	    batch records the applied index, entries at or below it are skipped.
//	C3  Entries leave the log only when a snapshot at or above them is durable and the live state
//	    machine was flushed past them.
//	C4  The live state machine is never behind the newest snapshot when Raft starts, else Raft does
//	    not start.
//	C5  "Not proposed" is said only of commands that surely never enter a log; all other failures are
//	    indeterminate.
//	C6  A read sees every command acknowledged before it began: the leader was in its term before the
//	    confirmation, has applied all earlier terms (one barrier per term), and a majority confirmed
//	    the term after the read arrived.
//	C7  Every queue is bounded, every goroutine ends with Close.
//	C8  Open changes nothing before an inspection has shown that the log and a snapshot hold every
//	    entry that was synced. No damaged table leaves the node (inspect.go, repair.go).
//	C9  Erase removes older snapshots and log entries only after it has verified the snapshot that
//	    replaces them, and never empties the log.
//
// Any failure of the log's storage is given to Options.Fatal, which in a server ends the process.
//
// # One log
//
// The store's promises need that every coordinator applies the same entry at an index, in all its
// lives, and that a snapshot holds what it says. hashicorp/raft does not ensure this in every case,
// so this package adds rules (proven.go, received.go, logstore.go, history.go, meeting.go, lost.go,
// walmeta.go, state.go). Each line names a rule, what happens otherwise, and the tests that fail
// without it: each guard was taken out of a copy to see that, except the codec's CRC and the
// transport's check of incarnations.
//
// Log and snapshots:
//
//   - A CRC for each entry; a mismatch stops the process. Otherwise a flipped bit is applied.
//     TestCodecDetectsEveryFlippedBit, TestDamageHalts, TestAMismatchWhileRunningIsFatal
//   - A later batch, SYNCED and the index of a clean stop distinguish corruption from a torn write.
//     Otherwise the log is cut there. TestTornWritesAreDistinguishedFromDamage, TestSyncedNamesTheLastBatch,
//     TestABadSectorLosesNothingUnnoticed
//   - Applied entries are skipped at the start: TestEntriesAreAppliedOnce. No snapshot is restored
//     without need: TestARestartNeedsNoRestore.
//   - A state older than the newest snapshot restores it first. Otherwise acknowledged writes are
//     missing. TestCrashDuringSnapshotRestoreLosesNothing, TestLogOlderThanSnapshotIsDropped
//   - No start with a hole: without a usable snapshot, or when the log is lost or begins too late. If
//     a log begins after its own snapshot, nothing is missing, since a snapshot covers committed
//     entries only. TestDamagedSnapshotsAreQuarantined, TestALostLogIsNoticed,
//     TestALogThatBeginsTooLateIsRefused
//   - What a coordinator acknowledged stays: it installs no snapshot of which it has every entry.
//     TestRedundantSnapshotKeepsLaterEntries
//   - What a snapshot covers is not looked up in the log, or the leader sends it for ever.
//     TestSnapshotIsNotResentAfterALostResponse
//   - A log that contradicts the leader's snapshot gives way to it, also after a power cut, or new
//     entries are refused for ever. TestSnapshotReplacesConflictingLog
//   - A snapshot that a restore overtook is dropped, and one that failed to restore covers nothing.
//     Otherwise a state claims entries that it lacks. TestSnapshotFailsAfterConcurrentRestore,
//     TestASnapshotThatIsNotRestoredCoversNothing
//   - Committed entries at the end of the log are kept. Otherwise writes that only this coordinator
//     still has disappear unnoticed. TestCommittedEntriesLostByOthersAreKept, TestCommittedEntriesAfterASnapshotAreKept
//   - A failed append ends the process, and so does one that takes 5 s (1 minute for a single voter).
//     Otherwise a stalled disk keeps the lead. TestAFailedAppendIsFatal, TestHungAppendIsFatal,
//     TestASingleVoterWaitsForItsDisk
//
// Commands:
//
//   - Unknown commands are refused before they are proposed. Otherwise one of a newer gateway stops
//     every coordinator. TestUnknownCommandsAreNotProposed
//   - Groups of commands have bounds, or memory and log grow without one. TestGroupsAreBounded,
//     TestCommandsAreBatchedWhileTwoEntriesAreInFlight
//   - Coordinators compare a hash of all rows after the same entry. Otherwise a difference stays
//     unseen. TestDigestsDetectDivergedReplicas, TestACoordinatorThatDiffersIsTold
//
// Reads:
//
//   - A new leader applies a barrier first, or it reads an old state.
//     TestANewLeaderHasAppliedAllBeforeItIsReady, TestReadsNeedTheBarrierOfTheTerm
//   - A read waits for a round that began after it arrived, of a majority of the voters, in the
//     leader's term. Otherwise a thawed leader serves old answers.
//     TestAThawedLeaderServesNothingOld, TestReadsDuringARoundWaitForTheNextRound,
//     TestAMinorityDoesNotConfirm, TestOnlyVotersCount,
//     TestATermThatEndsDuringTheRoundConfirmsNothing
//   - VerifyLeader, AppliedIndex and LastContact serve no read: they may count what was sent earlier,
//     what is queued, or a clock. TestUnsafeRaftMethodsAreNotCalled
//
// Messages and elections:
//
//   - A follower commits only what it has compared with the leader. No message, sent or received,
//     names a commit index above its own last entry. Otherwise a leader that returns applies what was
//     never committed. TestReturningLeaderDoesNotApplyUncommittedEntries,
//     TestFollowerClampsCommitIndexOfOlderLeader
//   - A coordinator votes for one candidate in a term, whose log is not older than its own. Storing a
//     vote takes two writes, and the first one forgets the candidate of an earlier term. Otherwise
//     half a vote counts for the wrong one. TestAHalfWrittenVoteIsNoVote
//   - Two leaders of one term are possible only when a coordinator was put back from a copy and
//     forgot its vote. So leaders and candidates say when each term of their log began, to the
//     nanosecond. If a term began twice, or a log lacks what is committed here, the coordinator
//     refuses its entries, snapshots and votes, and keeps its own log. TestDivergedHistoriesAreDetected,
//     TestSimulatedFolderPutBack
//   - Nodes tell the leader the newest entry of which they heard. Otherwise lost writes are noticed
//     only when a coordinator returns that still has them. TestANodeHasHeardOfMore
//   - Raft's main loop never stands still: heartbeats go through it, a request that stops in the
//     middle ends its connection, and NotifyCh is drained. TestHeartbeatsGoThroughTheMainLoop,
//     TestALeaderThatFreezesInASnapshot, TestFrequentLeadershipChangesDoNotBlockRaft
//   - The start checks that pre-vote and these guards are in force.
//     TestATransportWithoutPreVoteIsRefused
//   - A wiped coordinator is a new one without a vote, and a group is formed once. Otherwise a node
//     votes twice. TestAWipedCoordinatorHasNoVote, TestDirectoryWithoutIncarnationIsRefused,
//     TestIncarnationsAreChecked, TestAnotherIncarnationConfirmsNothing, TestAGroupIsFormedOnce
//
// Three gaps that remain in hashicorp/raft are harmless:
//
//   - After a snapshot replaced a contradicting log, the coordinator claims that log's last entry
//     until it gets the next one. The entry has an older term than the snapshot's end, so the
//     majority refuses it the vote.
//   - When its own snapshot ends just after a newer one was installed, it claims the older end until
//     the next entry. Everything in between is committed, so nobody who lacks it gets a majority.
//   - A vote names an address. Two coordinators that exchange addresses within a term could both get
//     it, but the second one must pass the pre-vote, which compares logs.
package consensus
