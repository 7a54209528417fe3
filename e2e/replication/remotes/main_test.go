//go:build e2e

// Package remotes tests bucket replication from the real binary to minikv, MinIO and VersityGW.
// Begin reading at TestReplicateToMinikv; package replicated has the fixture.
package remotes

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
