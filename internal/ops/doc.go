// Package ops declares the operations of the admin API: their names, their request and response
// types, and where each one runs. An [Op] is a typed operation, and its [Spec] describes it without
// the types. A [Dispatcher] runs operations in a node, and [Call] sends one through any [Caller].
// The command-line client, the gateway's HTTP handler and the RPC to the leader work with Specs, so
// they need no code for individual operations. Begin with ops.go and dispatcher.go; most other
// files declare the operations of one topic.
//
// A new operation has three parts:
//
//	declaration   var X = newOp[XRequest, XAnswer](Spec{Name: "topic/x", ...}) and the two types, in this package
//	handler       Handle(X, func(ctx, *XRequest, Progress) (*XAnswer, error)), which its feature adds to the Dispatcher
//	command       ops.Call(ctx, client, ops.X, &request, progress), in cmd/minikv/command
//
// It also needs a row in TestAccessControl and a call in TestEveryAdminOperation, or those tests
// fail. The comments of the request and response fields become the tables of
// docs/reference/admin-api.md.
//
// Over HTTP, an operation is POST /admin/v1/topic/x with the request as JSON. The kinds Ask and
// Bytes also accept GET, which stands for an empty request. An Ask or a Do responds with one JSON
// value. A Job responds with lines of JSON: {"event": ...} while it runs, and finally {"result":
// ...} or {"error": ...}. A Bytes operation responds with raw data, whose format must mark its own
// end. Root may call all operations. Users of root's account may call those whose Right their
// policies allow.
//
// Invariants:
//
//	A1 An operation with Place Leader runs only on the leader, whichever node received it, and fails
//	   if that node loses leadership while it runs. It is retried at the new leader only if it
//	   certainly did not begin, or if it is an Ask that has produced no output yet.
//	A2 Requests, events and responses have size limits. An unknown field in a request is an error.
//	A3 Every operation has a deadline.
package ops
