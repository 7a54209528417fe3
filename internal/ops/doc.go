// Package ops declares the admin operations: their names, their request and response types, and
// where each runs. It also has the Dispatcher, which runs them in a node. The command line, the
// gateway's HTTP, the RPC to the leader and the node that does the work all speak it; none of them
// knows the operations one by one.
//
// A new operation has three parts:
//
//	declaration   var X = newOp[XRequest, XAnswer](Spec{Name: "topic/x", ...}) and the two types, in this package
//	handler       X.Handle(func(ctx, *XRequest, Progress) (*XAnswer, error)), among those that its feature gives to the Dispatcher
//	command       callOp(ctx, client, ops.X, &request, progress), in cmd/minikv/command
//
// It also needs a row in TestAccessControl and a call in TestEveryAdminOperation, or they fail.
//
// On the wire it is POST /admin/v1/topic/x with the request as JSON (GET as well, when it is an Ask
// without a request). An Ask or a Do answers one JSON value; a Job answers lines of JSON, {"event":
// ...} as it goes and at last {"result": ...} or {"error": ...}; Bytes answers the bytes
// themselves, which carry their own end. Root may call all of them, and users of root's
// account those whose Right their policies allow.
//
//	A1 An operation with Place Leader runs only on the coordinator that leads, wherever it was asked; one that loses the lead meanwhile
//	   fails. What surely did not begin is asked again at the new leader; an Ask that gave nothing yet, too; nothing else is.
//	A2 Requests, events and answers are bounded; unknown fields of a request are errors.
//	A3 Every operation has a deadline.
package ops
