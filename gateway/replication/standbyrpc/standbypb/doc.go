// Package standbypb contains the messages that are generated from proto/standby.proto. A primary
// bucket and its standby exchange them as [Request] and [Response]. Package standbyrpc describes
// the protocol.
package standbypb
