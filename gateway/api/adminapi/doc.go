// Package adminapi serves the admin API: the operations of internal/ops, under /admin/v1/ on the
// REST port. It treats all operations generically, by their ops.Spec. The caller must authenticate
// and authorize each request. Start reading at [Handler.Serve].
//
// The package maintains these invariants:
//
//   - H1: The sizes of requests and responses are bounded, and so is the number of concurrent
//     operations.
//   - H2: A client can always detect an incomplete response. A response is one JSON value, or JSON
//     lines of which the last has "result" or "error", or a byte stream that marks its own end and
//     whose connection is aborted on failure.
package adminapi
