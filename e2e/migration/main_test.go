//go:build e2e

// Package migration tests moves from and to other S3 servers: import, export, read-through from an
// origin, and the drop-in replacement for MinIO's server.
//
// The files with the build tag !e2e run nodes in the test's own process, and the others run the
// real binary. Begin reading at import_test.go (storePair) or dropin_test.go (deployment).
package migration

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
