// Package object defines the core domain types of minikv, which gateways, coordinators and volumes
// share: Bucket and Key (names.go), version ids (version.go), BlobID and RunBase (blob.go), and
// erasure codes (Code, piece.go). It also has limits, format levels, and helpers for metadata rows.
// Begin with blob.go.
//
// Values are valid by construction: external input is parsed once, where it enters the process, by
// the Parse functions of this package.
//
// The package is pure: it does not depend on HTTP, gRPC, Raft or the file system.
package object
