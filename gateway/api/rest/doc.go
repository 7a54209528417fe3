// Package rest serves the REST API: keys as paths, ordered ranges, atomic batches, health checks
// and metrics. It exposes the objects of one bucket through gateway/objects, so they are the same
// objects that S3 clients see.
//
//	PUT GET HEAD DELETE  /{key}, /kv/{key}   one object; /kv/ reaches keys whose first segment is reserved
//	GET                  /range              ordered listing
//	GET                  /watch              changes as server-sent events
//	POST                 /batch              several operations, all or nothing
//	GET                  /health/live, /health/ready, /metrics, /admin/status, /debug/pprof/
//	POST                 /admin/v1/{service}/{verb}  actions of gateway/identity, which authorizes them
//	GET POST             /admin/v1/...       admin operations; see gateway/api/adminapi
//
// [Server] is the HTTP server, and [Store] is its interface to the objects. Start reading at the
// table in routes.go, and then at call.Handle in call.go.
//
// The package maintains these invariants, which the tests cite:
//
//   - R1: Every request is authenticated before its body is read. It is also authorized by then,
//     unless its keys are in the body. Only health checks are open to all clients.
//   - R2: A key is percent-decoded exactly once and never cleaned, because it is a name and not a
//     path.
//   - R3: A response is either complete or its connection is aborted, since an error cannot be
//     reported in any other way after the first byte.
//   - R4: No part of a request is silently ignored. Unknown parameters, unknown fields and
//     conditions that cannot be evaluated are errors.
//   - R5: The memory of a request is bounded. Bodies are streamed, and batches and the values in
//     ranges have size limits.
//   - R6: A page from another site cannot misuse the access of the user's browser. Cross-origin
//     writes are refused, and a server without authentication accepts only loopback host names.
package rest

// Limits of the REST API, in bytes unless noted otherwise. A memory limit lowers some of them; see
// memoryLimits.
const (
	batchBodyMax   = 32 << 20  // the JSON body of a batch, including its values
	batchFreeBytes = 64 << 10  // how much of a batch is read before memory is reserved
	batchMemoryMax = 192 << 20 // for all running batches; each is charged 3 times its body
	rowMemoryMax   = 192 << 20 // for the object rows that all running batches read
	rowBytesMax    = 24 << 10  // charged per row: 3 times a row with the longest headers
	// batchOpsMax is the most operations in a batch. A batch may reach the size limit of a Raft entry
	// first.
	batchOpsMax      = 5000
	batchGetBytesMax = 32 << 20 // the total size of the values that one batch returns
	// responseMemoryMax is the memory for all responses that contain values. Each is charged
	// responseCopies times the size of its values.
	responseMemoryMax = 320 << 20
	responseCopies    = 5        // a factor: a value exists as bytes, as base64 and as JSON
	rangeLimitDefault = 100      // keys per page of a range
	rangeLimitMax     = 1000     // keys per page of a range
	rangeValueMax     = 1 << 20  // a larger value is omitted from a range
	rangeBytesMax     = 8 << 20  // the values of one page; a page ends early to stay within it
	requestHeadMax    = 24 << 10 // request line and header section
)

// reserved holds the first path segments that /{key} does not treat as part of a key. Keys that
// begin with them are reached through /kv/{key}. Some segments are reserved for future use.
var reserved = map[string]bool{
	"kv": true, "range": true, "batch": true, "watch": true, "health": true, "metrics": true, "debug": true, "admin": true,
	"console": true, "api": true, "favicon.ico": true, "robots.txt": true,
}
