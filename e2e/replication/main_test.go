//go:build e2e

// Package replication tests standby sites, and how replication survives the loss of a node. The
// folder remotes has the tests of replication to real servers.
//
// The files with the build tag !e2e run nodes in the test's own process, and the others run the
// real binary. Begin reading at standby_test.go.
package replication

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
