// Package door is the HTTP server layer that all HTTP ports share.
//
//	D1 A request that can be read in two ways reaches no handler. It is refused, and the connection
//	   ends, so that a proxy in front and this server never disagree on where a request begins.
//	D2 A body or an answer may take for ever, but not stand still for longer than the port allows.
//	D3 A client that is refused reads why, even while it still sends its body.
//	D4 A request learns that its client hung up.
//	D5 Clients that hold many connections leave room for others, and for questions after health.
//	D6 Every request has an id, is counted and has a line in the log, also when its handler panics.
//	D7 Shutdown waits for requests, which may outlive their connections, and not for ever.
//
// A port is made of Limit and Guard over its listener, and of a Port, whose handler begins each
// request with Begin and defers End. TestCustomPortGetsIDsMetricsAndLog shows all of it.
package door
