// Package httpserver is the HTTP server layer that all HTTP ports share. It limits connections,
// rejects ambiguous requests before net/http parses them, and gives each request an ID, metrics, a
// trace span, a log line and audit records.
//
// A port wraps its listener in [Limit] and [Guard], and serves it with a [Port]. For each request,
// the port's handler creates a value that embeds a [Call], passes it to [Port.Begin] and defers
// [Port.End]. TestCustomPortGetsIDsMetricsAndLog is a complete example. Start reading at call.go
// for the life of a request, and at guard.go for the connection. In this package, the "head" of a
// request is its request line and header section.
//
// The package maintains these invariants:
//
//   - D1: A request whose framing is ambiguous never reaches a handler. It is refused and its
//     connection is closed, so that a proxy and this server never disagree on where a request
//     begins (request smuggling).
//   - D2: A request body or a response may take any time in total, but must not stall for longer
//     than the port's idle timeout.
//   - D3: A refused client can read the error response, even while it is still sending its body.
//   - D4: A request's context is canceled when its client disconnects.
//   - D5: Clients that hold many connections leave room for other clients and for health checks.
//   - D6: Every request has an ID, is counted and is logged, even if its handler panics.
//   - D7: Shutdown waits for requests, which may outlive their connections, but only for a limited
//     time.
package httpserver
