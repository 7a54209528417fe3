// Package metaclient is the gateways' client of the coordinator. It numbers commands within a
// session, so that a retried command takes effect at most once, and it caches the cluster layout.
//
// Client is the main type. Begin with Client.Do in do.go, which proposes commands, and Client.Read
// in client.go. Reports sends bad replicas to the leader in the background.
//
// Invariants:
//
//	S1  A command keeps its sequence number through all its attempts, so that it takes effect at
//	    most once. The number counts as outstanding while the caller waits.
//	S2  A command is proposed again in another session only if none of its attempts can have
//	    entered a log.
//	S3  errs.NotProposed is returned only if no attempt can have entered a log. Every other command
//	    whose outcome remains unknown fails with errs.IndeterminateResult.
//	S4  At most outstandingMax commands are in flight. Further commands wait.
//	S5  After a command has failed with errs.IndeterminateResult, it is not proposed again, and the
//	    coordinators are instructed to refuse its delayed attempts. Only an entry that is in a log
//	    by then can still take effect.
package metaclient
