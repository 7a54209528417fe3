// Package history is a linearizability checker. It records the requests and responses of the
// clients of an S3-like store, and uses Porcupine to decide whether a single atomic store could
// have produced them (Wing and Gong's algorithm with Lowe's improvements,
// http://www.cs.ox.ac.uk/people/gavin.lowe/LinearizabiltyTesting/).
//
// A Workload sends random operations to a Store through a Recorder, which produces a History. Check
// gives the verdict. Begin reading at Check, and then at step in model.go.
//
// The model is a small bucket with a fixed set of keys, each of which is absent or holds a Value.
// Values are numbers, and each is written by at most one put, so that a value that was read
// identifies its put. The bodies and ETags in the store are derived from the number, and are
// verified when they are read.
//
// The checker follows these rules:
//
//   - H1: A check that runs out of time fails, like one that finds a violation.
//   - H2: A write that got no response or a 5xx takes effect once at any later time, or never (I3).
//     It is always recorded in the history.
//   - H3: A read that got no response reveals nothing and is ignored. So is a refusal that
//     guarantees that nothing was done.
//   - H4: A page of a listing and a batch are each atomic. Operations are therefore checked
//     together if a batch, copy or listing connects their keys, and separately otherwise.
//   - H5: A history in which nothing was acknowledged proves nothing. Callers detect that with
//     History.Stats or History.Acknowledged.
//
// H2 would make the search expensive, so the checker prunes it. If a client has read the value of
// an unanswered write, the write took effect before that read returned, and is treated as an
// ordinary operation that ends there. The other unanswered writes are called pending. A pending
// write to a single key (a put or a delete) is tried only immediately before an operation whose
// result depends on it, or after the end of the history, which is the same as never. No
// linearization is lost that way: the write can be moved later up to the first operation that would
// behave differently without it, or to the end if there is none. A pending write to several keys
// may be partly overwritten before it is observed, so it is tried at every position. The search
// first assumes that few pending writes took effect. The tests compare these optimizations with a
// checker that tries every order.
package history
