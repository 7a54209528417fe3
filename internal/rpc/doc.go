// Package rpc is the RPC transport between gateways, coordinators and volumes: gRPC for calls, and
// separate connections for large blobs. It knows the nouns and the wire, nothing of what a
// coordinator or a volume does: servers get small interfaces, clients have the same methods.
//
//	R1 No handler runs, and no message is read, before the caller has proved the cluster's secret on
//	   this connection and has a role that the table in methods.go allows for the method. A method
//	   without a row is refused.
//	R2 Every call has a deadline, its own or the table's.
//	R3 Kinds of errors arrive as they left. A status that no handler made is told apart: what surely
//	   did not run is errs.NotProposed for proposals and errs.Unavailable for the rest, what may have
//	   run is errs.IndeterminateResult for proposals.
//	R4 A call is repeated only if the table says that doing it twice is doing it once, and only once.
//	R5 Blob bytes carry a CRC32C from the memory they are read from to the memory they are written to.
//	R6 What a caller lends is not touched after the call returns; what a handler lends is not kept
//	   after the handler returns.
//
// Small prepares, metadata reads and proposals to one peer share calls. When a shared prepare or
// read fails, each member is repeated alone. Each proposal has its own outcome, and a lost answer
// leaves all of them unknown. A read joins only calls that begin after it arrived.
// TestSharedCallSurvivesOneCancellation, TestSharedCallEndsWhenAllCallersCancel
//
// Frequent calls reuse long-lived gRPC streams, one call at a time, if the peer announces that it
// can; see stream.go. TestRetiredStreamsLoseAndRepeatNothing,
// TestProposalOnBrokenStreamIsIndeterminate, TestPeerWithoutCallStreamsGetsOrdinaryCalls
//
// These guards have tests that fail without them:
//
//   - Every gRPC method refuses callers without proof, with another secret or authority, or with the
//     wrong role: TestEveryMethodIsGuarded. Raft's port: TestStrangersAreRefused.
//   - A reused stream proves the secret when it opens, and each call on it is checked for the
//     caller's role before its request is decoded: TestEveryCallOnAStreamIsGuarded.
//   - A caller that proves nothing gets little memory and little time: TestADoorIsBounded,
//     TestUnauthenticatedConnsTimeOut, TestSilentConnsDoNotLockOutPeers, TestACrowdKeepsNoCoordinatorOut,
//     TestStopDoesNotWaitForUnauthenticatedConns, TestRefusalLogIsRateLimited.
//   - Connections for large blobs check the same, and each request names the incarnation that it is
//     for: TestDataConnsRequireAuthentication, TestEveryDataRequestChecksRole,
//     TestDataRequestForOldIncarnationIsRefused. They end with the peer's gRPC connection, whose pings show
//     that it lives: TestDataConnsCloseWithGRPCConn.
//   - Checksums on these connections cover the blob's id and the offset: TestCorruptDataRequestIsRefused,
//     TestReadRejectsMisplacedPieces, TestBitFlipInDataResponseIsDetected.
//   - A peer that refuses such connections is called over gRPC, and asked again after 1 s, then ever
//     more rarely, at least every 10 minutes: TestDataDialsToOldPeerBackOff, TestRefusedDataConnFallsBackToGRPC.
//   - All senders share 256 MiB, so one that stops within a blob is cut off after 5 s:
//     TestStalledSenderLosesReceiveBudget.
package rpc
