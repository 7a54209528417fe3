//go:build e2e

// Package minio tests how minikv works with MinIO and other S3 servers: import and export,
// read-through from an origin, bucket replication, MinIO's event format, and the drop-in
// replacement for MinIO's server and commands.
//
// The package has only tests. Begin reading at import_test.go (storePair), replication_test.go
// (replicatedBucket) or dropin_test.go (deployment).
package minio

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
