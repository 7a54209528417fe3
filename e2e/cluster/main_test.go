//go:build e2e

// Package cluster tests clusters: forming, restarts, changes of the leader, repair, TLS and the
// secret between nodes, and every admin operation.
//
// The files with the build tag !e2e run nodes in the test's own process, and the others run the
// real binary. Begin reading at TestEveryAdminOperation or TestClusterForms.
package cluster

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
