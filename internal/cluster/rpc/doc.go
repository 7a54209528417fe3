// Package rpc is the transport between gateways, coordinators and volumes. It uses gRPC for calls,
// and separate data connections for large blobs. It knows only the message types and the wire
// formats, not what a coordinator or a volume does: a server is given small interfaces, and the
// clients have the same methods.
//
// A Server serves the services that RegisterCoordinator, RegisterVolumes and RegisterNode add. On
// the calling side, a Pool holds a Peer for each remote node, and CoordinatorClient and
// VolumeClient make the calls. Begin with the table of methods in methods.go, and then read
// Peer.callOnce in peer.go. data.go describes the data connections.
//
// An incarnation is the id of a coordinator's or volume's data directory. A node that was wiped has
// a new incarnation, even if it keeps its name and address.
//
// Invariants:
//
//	R1 No handler runs, and no message is read, before the caller has proved on this connection
//	   that it knows the cluster secret, and has a role that the table in methods.go allows for
//	   the method. A method that is not in the table is refused.
//	R2 Every call has a deadline: the caller's, or else the table's.
//	R3 An error keeps its errs.Kind on the wire. A failure of the transport is distinguished from
//	   a handler's error. If the handler certainly did not run, the error is errs.NotProposed for
//	   proposals and errs.Unavailable for other calls. A proposal whose handler may have run fails
//	   with errs.IndeterminateResult.
//	R4 A call on a broken connection is repeated only if the table marks its method as idempotent,
//	   and only once.
//	R5 A CRC32C protects blob data from the sender's buffer to the receiver's buffer.
//	R6 A caller's buffers are not touched after the call returns. The buffers that a handler passes
//	   to a volume are not retained after the handler returns.
//
// Small prepares, metadata reads and proposals to one peer are batched into shared calls. When a
// shared prepare or read fails, each of its members is repeated in a call of its own. Each proposal
// has its own outcome, but a lost response leaves all outcomes unknown. A read joins only a call
// that begins after the read arrived. See TestSharedCallSurvivesOneCancellation and
// TestSharedCallEndsWhenAllCallersCancel.
//
// Frequent calls reuse long-lived gRPC streams, one call at a time, if the peer announces support
// for them. See stream.go, TestRetiredStreamsLoseAndRepeatNothing,
// TestProposalOnBrokenStreamIsIndeterminate and TestPeerWithoutCallStreamsGetsOrdinaryCalls.
//
// These safeguards have tests that fail without them:
//
//   - Every gRPC method refuses callers that have no proof, another secret, another CA or the wrong
//     role: TestEveryMethodIsGuarded. For Raft's port: TestUnauthorizedPeersAreRefused.
//   - A reused stream proves the secret when it opens, and the caller's role is checked for each
//     call on it before the request is decoded: TestEveryCallOnAStreamIsGuarded.
//   - An unauthenticated caller gets little memory and little time: TestDoorLimitsCountAndTime,
//     TestUnauthenticatedConnsTimeOut, TestSilentConnsDoNotLockOutPeers,
//     TestSilentConnsDoNotLockOutCoordinators, TestStopDoesNotWaitForUnauthenticatedConns,
//     TestRefusalLogIsRateLimited.
//   - Data connections have the same checks as gRPC methods, and each request names the incarnation
//     that it is for: TestDataConnsRequireAuthentication, TestEveryDataRequestChecksRole,
//     TestDataRequestForOldIncarnationIsRefused. They close with the gRPC connection to the peer,
//     whose pings show whether the peer is alive: TestDataConnsCloseWithGRPCConn.
//   - Checksums on data connections cover the blob's id and the offset:
//     TestCorruptDataRequestIsRefused, TestReadRejectsMisplacedPieces,
//     TestBitFlipInDataResponseIsDetected.
//   - A peer that refuses data connections is called over gRPC. The client dials again after 1 s,
//     and then at growing intervals of at most 10 minutes: TestDataDialsToOldPeerBackOff,
//     TestRefusedDataConnFallsBackToGRPC.
//   - All senders share a receive budget of up to 256 MiB, so a sender that stalls within a blob is
//     disconnected after 5 s: TestStalledSenderLosesReceiveBudget.
package rpc
