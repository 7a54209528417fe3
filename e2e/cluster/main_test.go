//go:build e2e

// Package cluster tests clusters of real minikv processes: forming, restarts, repair, TLS between
// nodes, and the admin commands.
//
// The package has only tests. Begin reading at TestClusterForms in cluster_test.go. Package harness
// starts the processes.
package cluster

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
